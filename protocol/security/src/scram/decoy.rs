//! Decoys: fake salts and iteration counts that hide which user names have no stored credential.
//!
//! The server's first message reveals the salt and iteration count before the client has proven anything, and each
//! admin tool generates salts in its own way. A decoy therefore copies the shape (salt format and iteration count) of a
//! stored credential. A keyed hash of the user name selects the shape and generates the salt.

use std::collections::BTreeSet;

use super::ITERATIONS_MIN;
use crate::{HmacAlgorithm, Mechanism, ScramParameters, Secret};

const BASE36: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyz";
/// The alphabets of textual salts, narrowest first.
const ALPHABETS: [&[u8]; 7] = [
    b"0123456789",
    b"0123456789abcdef",
    b"0123456789ABCDEF",
    BASE36,
    b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ",
    b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+/",
    b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_",
];
/// The salt format and iteration count to use while no credential is stored. Ottla's own tools use the same, so adding
/// the first user with them does not change the decoys.
const DEFAULT_SHAPE: CredentialShape =
    CredentialShape { salt: SaltShape::Binary { bytes: 24 }, iterations: ITERATIONS_MIN, is_shared: false };

/// The distinct salt formats and iteration counts of the SCRAM credentials stored for one mechanism. The fake
/// credentials (decoys) of unknown users imitate them.
#[derive(Debug, Default)]
pub struct ScramDecoys(BTreeSet<CredentialShape>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CredentialShape {
    salt: SaltShape,
    iterations: u32,
    /// Whether the user has the same salt for both mechanisms.
    is_shared: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SaltShape {
    Binary {
        bytes: usize,
    },
    /// The salt format of Kafka's Java tools: a random number of 130 bits in base 36, without leading zeros.
    Java,
    /// Characters of one of [`ALPHABETS`], followed by `=` signs.
    Encoded {
        alphabet: usize,
        characters: usize,
        padding: usize,
    },
    Printable {
        characters: usize,
    },
}

impl ScramDecoys {
    /// Records the salt format and iteration count of a stored credential. `other_salt` is the same user's salt for the
    /// other SCRAM mechanism.
    pub fn observe(&mut self, salt: &[u8], iterations: u32, other_salt: Option<&[u8]>) {
        // Ignore a credential that clients would reject for its empty salt or too few iterations. Accounts defined in
        // the settings also copy the recorded salt formats and iteration counts, and must remain usable.
        if salt.is_empty() || iterations < ITERATIONS_MIN {
            return;
        }
        self.0.insert(CredentialShape {
            salt: SaltShape::classify(salt),
            iterations,
            is_shared: other_salt == Some(salt),
        });
    }

    /// Returns the fake salt and iteration count for `user`. They depend only on the arguments and on the set of salt
    /// formats and iteration counts recorded so far.
    pub fn parameters(&self, key: &Secret, mechanism: Mechanism, user: &str) -> ScramParameters {
        // A user name may be as long as a whole request, so hash it only once and reuse the digest.
        let name = HmacAlgorithm::Sha512.sign(key, user.as_bytes());
        let hash = |label: &[u8]| HmacAlgorithm::Sha512.sign(key, &[&name, label].concat());
        // Select a salt format and iteration count by rendezvous hashing, so that adding another changes the decoys of
        // only those user names that select the new one.
        let shape = self.0.iter().max_by_key(|shape| hash(&shape.label())).unwrap_or(&DEFAULT_SHAPE);
        let scope = if shape.is_shared { "" } else { mechanism.name() };
        let random =
            (0_u32..).flat_map(|block| hash(&[scope.as_bytes(), &shape.label(), &block.to_be_bytes()].concat()));
        ScramParameters { salt: shape.salt.generate(random), iterations: shape.iterations }
    }
}

impl CredentialShape {
    /// Returns the bytes that identify this salt format and iteration count as hash input. Changing these bytes changes
    /// every decoy.
    fn label(&self) -> Vec<u8> {
        let salt = match self.salt {
            SaltShape::Binary { bytes } => format!("binary {bytes}"),
            SaltShape::Java => "java".to_owned(),
            SaltShape::Encoded { alphabet, characters, padding } => {
                format!("encoded {alphabet} {characters} {padding}")
            }
            SaltShape::Printable { characters } => format!("printable {characters}"),
        };
        format!("{salt} {} {}", self.iterations, self.is_shared).into_bytes()
    }
}

impl SaltShape {
    fn classify(salt: &[u8]) -> SaltShape {
        let padding = salt.iter().rev().take(2).take_while(|byte| **byte == b'=').count();
        let text = &salt[..salt.len() - padding];
        let alphabet = ALPHABETS.iter().position(|alphabet| text.iter().all(|byte| alphabet.contains(byte)));
        let has_java_length = matches!((salt.len(), salt.first()), (22..=25, Some(b'1'..)) | (26, Some(b'1')));
        match alphabet {
            Some(alphabet) if ALPHABETS[alphabet] == BASE36 && padding == 0 && has_java_length => SaltShape::Java,
            Some(alphabet) => SaltShape::Encoded { alphabet, characters: text.len(), padding },
            None if salt.iter().all(|byte| (b' '..=b'~').contains(byte)) => {
                SaltShape::Printable { characters: salt.len() }
            }
            None => SaltShape::Binary { bytes: salt.len() },
        }
    }

    /// Generates a salt in this format. `random` must be infinite.
    fn generate(self, random: impl Iterator<Item = u8>) -> Vec<u8> {
        match self {
            SaltShape::Binary { bytes } => random.take(bytes).collect(),
            SaltShape::Java => java_salt(random),
            SaltShape::Encoded { alphabet, characters, padding } => {
                let mut salt = draw(random, ALPHABETS[alphabet], characters);
                salt.resize(characters + padding, b'=');
                salt
            }
            SaltShape::Printable { characters } => draw(random, &Vec::from_iter(b' '..=b'~'), characters),
        }
    }
}

/// Draws `count` characters uniformly from `alphabet`, skipping the random bytes that would cause modulo bias.
fn draw(random: impl Iterator<Item = u8>, alphabet: &[u8], count: usize) -> Vec<u8> {
    let unbiased = random.map(usize::from).filter(|byte| *byte < 256 - 256 % alphabet.len());
    unbiased.map(|byte| alphabet[byte % alphabet.len()]).take(count).collect()
}

fn java_salt(random: impl Iterator<Item = u8>) -> Vec<u8> {
    let mut number: Vec<u8> = random.take(17).collect();
    number[0] &= 0b11;
    let mut digits = Vec::new();
    while number.iter().any(|byte| *byte != 0) {
        let mut remainder = 0;
        for byte in &mut number {
            let value = remainder << 8 | usize::from(*byte);
            (*byte, remainder) = ((value / BASE36.len()) as u8, value % BASE36.len());
        }
        digits.push(BASE36[remainder]);
    }
    digits.reverse();
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    const JAVA: &[u8] = b"1f3kq9zr0w7m2xa8c5vt6hy4bn";

    fn decoys(stored: &ScramDecoys, mechanism: Mechanism) -> Vec<ScramParameters> {
        (0..200).map(|user| stored.parameters(&Secret::new("key"), mechanism, &format!("user-{user}"))).collect()
    }

    #[test]
    fn decoys_match_the_salt_format_of_each_tool() {
        let binary: Vec<u8> = (100..200).collect();
        for (salt, iterations) in
            [(JAVA, 8192), (&binary[10..34], 4096), (&binary[..], 16384), (b"00112233445566778899aabbccddeeff", 4096)]
        {
            let mut stored = ScramDecoys::default();
            stored.observe(salt, iterations, None);
            let decoys = decoys(&stored, Mechanism::ScramSha512);
            for decoy in &decoys {
                assert_eq!(
                    (SaltShape::classify(&decoy.salt), decoy.iterations),
                    (SaltShape::classify(salt), iterations)
                );
            }
            assert_eq!(decoys.iter().map(|decoy| &decoy.salt).collect::<BTreeSet<_>>().len(), decoys.len());
        }
        let base64 = SaltShape::classify(b"q83vEjRWeJC+7w/N7xI0Vg==").generate((0..=255).cycle());
        assert!(base64.len() == 24 && base64.ends_with(b"=="));
    }

    #[test]
    fn java_decoys_vary_in_length_as_java_salts_do() {
        let mut stored = ScramDecoys::default();
        stored.observe(JAVA, 4096, None);
        // The expected fraction of salts with 26 characters is 1 - 36^25 / 2^130, or 41%.
        let long = decoys(&stored, Mechanism::ScramSha256).iter().filter(|decoy| decoy.salt.len() == 26).count();
        assert!((60..105).contains(&long), "{long}");
    }

    #[test]
    fn mechanisms_share_a_salt_only_where_real_users_do() {
        for other_salt in [Some(JAVA), None] {
            let mut stored = ScramDecoys::default();
            stored.observe(JAVA, 4096, other_salt);
            let is_shared = decoys(&stored, Mechanism::ScramSha256) == decoys(&stored, Mechanism::ScramSha512);
            assert_eq!(is_shared, other_salt.is_some());
        }
    }

    #[test]
    fn new_salt_shape_changes_only_the_decoys_assigned_to_it() {
        let mut stored = ScramDecoys::default();
        let before = decoys(&stored, Mechanism::ScramSha512);
        stored.observe(&[200; 24], 4096, None);
        stored.observe(&[201; 24], 4096, None);
        stored.observe(&[], 4096, None);
        assert_eq!(decoys(&stored, Mechanism::ScramSha512), before);
        stored.observe(JAVA, 8192, None);
        let after = decoys(&stored, Mechanism::ScramSha512);
        let changed: Vec<_> = after.iter().zip(&before).filter(|(after, before)| after != before).collect();
        assert!((70..130).contains(&changed.len()) && changed.iter().all(|(after, _)| after.iterations == 8192));
    }
}
