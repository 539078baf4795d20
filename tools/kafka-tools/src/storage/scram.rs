//! `kafka-storage format --add-scram`: parses a new cluster's initial users, such as
//! `SCRAM-SHA-512=[name=alice,password=secret]`. Errors do not echo the argument, because it may contain a password.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use raft::InitialUser;
use security::{ScramCredential, Secret, base64};
use toolkit::admin::scram::{ITERATIONS, parse_mechanism};
use toolkit::error::Failure;

/// The iteration counts that Kafka accepts.
const ITERATIONS_RANGE: RangeInclusive<u32> = 4096..=16_384;
const SALT_BYTES: usize = 24;

/// Parses one `--add-scram` argument. Errors use Kafka's wording.
pub(super) fn parse_user(argument: &str) -> Result<InitialUser, Failure> {
    let input = |text: String| Failure::Input(text);
    let (name, text) = argument
        .trim()
        .split_once('=')
        .ok_or_else(|| input("Failed to find equals sign in SCRAM argument".to_owned()))?;
    let mechanism =
        parse_mechanism(name).ok_or_else(|| input(format!("The add-scram mechanism {name} is not supported.")))?;
    let text = text.strip_prefix('[').ok_or_else(|| input("Expected configuration string to start with [".into()))?;
    let text = text.strip_suffix(']').ok_or_else(|| input("Expected configuration string to end with ]".into()))?;
    let mut parts = BTreeMap::new();
    for part in text.split(',') {
        let (key, value) = part.split_once('=').ok_or_else(|| {
            input(
                "No equals sign found in SCRAM component; commas separate components and cannot be part of a \
                 password"
                    .into(),
            )
        })?;
        let unquoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
        parts.insert(key, unquoted.unwrap_or(value));
    }
    let name = parts.remove("name").ok_or_else(|| input("You must supply 'name' to add-scram".into()))?;
    let undecodable = |field: &str| input(format!("Failed to decode given {field}"));
    let given_salt = parts.remove("salt").map(|text| base64::decode(text).ok_or_else(|| undecodable("salt")));
    let given_salt = given_salt.transpose()?;
    let iterations = match parts.remove("iterations") {
        Some(text) => text.parse().map_err(|_| input(format!("Failed to parse iterations count: {text}")))?,
        None => ITERATIONS,
    };
    if !ITERATIONS_RANGE.contains(&iterations) {
        let (sign, limit) =
            if iterations < ITERATIONS { (">=", ITERATIONS_RANGE.start()) } else { ("<=", ITERATIONS_RANGE.end()) };
        return Err(input(format!("The 'iterations' value must be {sign} {limit} for add-scram using {mechanism}")));
    }
    let credential = match (parts.remove("password"), parts.remove("saltedpassword")) {
        (Some(password), _) => {
            let salt = given_salt.map_or_else(random_salt, Ok)?;
            ScramCredential::from_password(mechanism, &Secret::new(password), salt, iterations)
        }
        (None, Some(salted)) => {
            let missing = || input("You must supply 'salt' with 'saltedpassword' to add-scram".into());
            let salt = given_salt.ok_or_else(missing)?;
            let salted = base64::decode(salted).ok_or_else(|| undecodable("saltedPassword"))?;
            ScramCredential::from_salted_password(mechanism, &salted, salt, iterations)
        }
        (None, None) => {
            return Err(input("You must supply one of 'password' or 'saltedpassword' to add-scram".into()));
        }
    };
    if !parts.is_empty() {
        // Do not echo the unknown keys, which may be part of a password that contains a comma.
        let known = "the valid keys are name, password, saltedpassword, salt and iterations, and a password cannot \
             contain commas";
        return Err(input(format!("Unknown SCRAM configurations: {known}")));
    }
    Ok(InitialUser { name: name.into(), mechanism, credential })
}

fn random_salt() -> Result<Vec<u8>, Failure> {
    let mut salt = vec![0; SALT_BYTES];
    getrandom::fill(&mut salt).map_err(|error| Failure::Input(format!("failed to generate a random salt: {error}")))?;
    Ok(salt)
}

#[cfg(test)]
mod tests {
    use security::{Mechanism, salted_password};

    use super::*;

    #[test]
    fn user_is_defined_by_password_or_salted_password() {
        let parsed = parse_user("SCRAM-SHA-512=[name=alice,iterations=8192,password=\"se=cret\"]").unwrap();
        assert_eq!(
            (parsed.name.as_str(), parsed.mechanism, parsed.credential.iterations),
            ("alice", Mechanism::ScramSha512, 8192)
        );
        assert!(parsed.credential.matches_password(Mechanism::ScramSha512, &Secret::new("se=cret")));
        let (salt, secret) = (b"some salt", Secret::new("secret"));
        let salted = base64::encode(&salted_password(Mechanism::ScramSha256, &secret, salt, 4096));
        let salt = base64::encode(salt);
        let parsed = parse_user(&format!("SCRAM-SHA-256=[name=bob,salt={salt},saltedpassword={salted}]")).unwrap();
        assert!(parsed.credential.matches_password(Mechanism::ScramSha256, &secret));
    }

    #[test]
    fn errors_do_not_contain_the_password() {
        for (argument, reason) in [
            ("hunter2", "equals sign"),
            ("PLAIN=[name=a,password=hunter2]", "mechanism PLAIN is not supported"),
            ("SCRAM-SHA-256=name=a,password=hunter2", "start with ["),
            ("SCRAM-SHA-256=[name=a,password=hunter2", "end with ]"),
            ("SCRAM-SHA-256=[name=a,password=x,hunter2]", "cannot be part of a password"),
            ("SCRAM-SHA-256=[password=hunter2]", "'name'"),
            ("SCRAM-SHA-256=[name=a]", "one of 'password'"),
            ("SCRAM-SHA-256=[name=a,saltedpassword=hunter2]", "You must supply 'salt'"),
            ("SCRAM-SHA-256=[name=a,password=hunter2,iterations=1]", "must be >= 4096"),
            ("SCRAM-SHA-256=[name=a,password=hunter2,iterations=99999]", "must be <= 16384"),
            ("SCRAM-SHA-256=[name=a,password=x,hunter2=c]", "Unknown SCRAM configurations"),
        ] {
            let error = parse_user(argument).err().unwrap().to_string();
            assert!(error.contains(reason) && !error.contains("hunter2"), "{argument}: {error}");
        }
    }
}
