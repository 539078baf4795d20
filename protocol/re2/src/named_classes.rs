//! Named character classes.
//!
//! The classes are exact for ASCII, which covers all topic names. Every non-ASCII character counts as a letter of
//! every script, because the Unicode tables would be larger than the rest of the crate.

use super::char_set::CharSet;

/// The scripts known to RE2/J that contain no ASCII characters.
const SCRIPTS: &str = "Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid \
    Canadian_Aboriginal Carian Cham Cherokee Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari Egyptian_Hieroglyphs \
    Ethiopic Georgian Glagolitic Gothic Greek Gujarati Gurmukhi Han Hangul Hanunoo Hebrew Hiragana Imperial_Aramaic \
    Inherited Inscriptional_Pahlavi Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer \
    Lao Lepcha Limbu Linear_B Lisu Lycian Lydian Malayalam Mandaic Meetei_Mayek Mongolian Myanmar New_Tai_Lue Nko Ogham \
    Ol_Chiki Old_Italic Old_Persian Old_South_Arabian Old_Turkic Oriya Osmanya Phags_Pa Phoenician Rejang Runic \
    Samaritan Saurashtra Shavian Sinhala Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Tamil \
    Telugu Thaana Thai Tibetan Tifinagh Ugaritic Unknown Vai Yi";

const SYMBOLS: &[u8] = b"$+<=>^`|~";

/// Looks up the Perl class `\d`, `\s` or `\w` by its letter.
pub(super) fn perl(letter: char) -> Option<CharSet> {
    Some(match letter {
        'd' => CharSet::new(|byte| byte.is_ascii_digit(), false),
        's' => CharSet::new(|byte| b"\t\n\x0c\r ".contains(&byte), false),
        'w' => CharSet::new(is_word, false),
        _ => return None,
    })
}

/// Looks up a POSIX class by the name between `[:` and `:]`.
pub(super) fn posix(name: &str) -> Option<CharSet> {
    let contains: fn(u8) -> bool = match name {
        "alnum" => |byte| byte.is_ascii_alphanumeric(),
        "alpha" => |byte| byte.is_ascii_alphabetic(),
        "ascii" => |_| true,
        "blank" => |byte| matches!(byte, b'\t' | b' '),
        "cntrl" => |byte| byte.is_ascii_control(),
        "digit" => |byte| byte.is_ascii_digit(),
        "graph" => |byte| byte.is_ascii_graphic(),
        "lower" => |byte| byte.is_ascii_lowercase(),
        "print" => |byte| matches!(byte, b' '..=b'~'),
        "punct" => |byte| byte.is_ascii_punctuation(),
        "space" => |byte| matches!(byte, b'\t'..=b'\r' | b' '),
        "upper" => |byte| byte.is_ascii_uppercase(),
        "word" => is_word,
        "xdigit" => |byte| byte.is_ascii_hexdigit(),
        _ => return None,
    };
    Some(CharSet::new(contains, false))
}

/// Looks up a Unicode general category or script.
pub(super) fn unicode(name: &str) -> Option<CharSet> {
    let is_punctuation = |byte: u8| byte.is_ascii_punctuation() && !SYMBOLS.contains(&byte);
    let set_of = |bytes: &'static [u8]| CharSet::new(|byte| bytes.contains(&byte), false);
    Some(match name {
        "Any" => CharSet::new(|_| true, true),
        "L" | "Latin" => CharSet::new(|byte| byte.is_ascii_alphabetic(), true),
        "Lu" => CharSet::new(|byte| byte.is_ascii_uppercase(), true),
        "Ll" => CharSet::new(|byte| byte.is_ascii_lowercase(), true),
        "Lm" | "Lo" | "Lt" => CharSet::new(|_| false, true),
        "C" | "Cc" => CharSet::new(|byte| byte.is_ascii_control(), false),
        "N" | "Nd" => CharSet::new(|byte| byte.is_ascii_digit(), false),
        "P" => CharSet::new(is_punctuation, false),
        "Pc" => set_of(b"_"),
        "Pd" => set_of(b"-"),
        "Ps" => set_of(b"([{"),
        "Pe" => set_of(b")]}"),
        "Po" => CharSet::new(|byte| is_punctuation(byte) && !b"_-([{)]}".contains(&byte), false),
        "S" => set_of(SYMBOLS),
        "Sc" => set_of(b"$"),
        "Sk" => set_of(b"^`"),
        "Sm" => set_of(b"+<=>|~"),
        "Z" | "Zs" => set_of(b" "),
        "Cf" | "Co" | "Cs" | "M" | "Mc" | "Me" | "Mn" | "Nl" | "No" | "Pf" | "Pi" | "So" | "Zl" | "Zp" => set_of(b""),
        "Common" => CharSet::new(|byte| !byte.is_ascii_alphabetic(), false),
        _ if SCRIPTS.split(' ').any(|script| script == name) => CharSet::new(|_| false, true),
        _ => return None,
    })
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
