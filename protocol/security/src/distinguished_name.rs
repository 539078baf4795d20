//! Formats distinguished names as Java does, because ACLs and `super.users` use that format.

use std::fmt::Write;

use crate::der::{self, OID, Reader, SEQUENCE, SET, element};

/// The attribute types that have RFC 2253 keywords. Java writes all others as dotted OIDs.
const KEYWORDS: [(&[u8], &str); 9] = [
    (&[0x55, 4, 3], "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
];
const COMMON_NAME: &[u8] = KEYWORDS[0].0;

/// Formats the contents of a `Name` as `CN=a,OU=b,O=c`, most specific part first.
pub(crate) fn format_name(name: &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    let mut names = Reader::new(name);
    while !names.is_empty() {
        let mut part = String::new();
        let mut assertions = names.enter(SET)?;
        while !assertions.is_empty() {
            let mut assertion = assertions.enter(SEQUENCE)?;
            if !part.is_empty() {
                part.push('+');
            }
            write_assertion(&mut part, assertion.take(OID)?, assertion.next_element()?);
        }
        parts.push(part);
    }
    parts.reverse();
    Some(parts.join(","))
}

/// Returns the last common name, unescaped.
pub(crate) fn common_name(name: &[u8]) -> Option<String> {
    let (mut names, mut found) = (Reader::new(name), None);
    while let Some(mut assertions) = names.enter(SET) {
        while let Some(mut assertion) = assertions.enter(SEQUENCE) {
            if assertion.take(OID)? == COMMON_NAME {
                found = Some(String::from_utf8_lossy(assertion.next_element()?.content).into_owned());
            }
        }
    }
    found
}

/// Encodes a `Name` that has only a common name.
pub(crate) fn encode_common_name(name: &str) -> Vec<u8> {
    let assertion = der::sequence(&[&element(OID, &[COMMON_NAME]), &element(der::UTF8_STRING, &[name.as_bytes()])]);
    der::sequence(&[&element(SET, &[&assertion])])
}

fn write_assertion(out: &mut String, oid: &[u8], value: der::Element<'_>) {
    // The string types that Java recognizes: UTF8, Printable, Teletex, IA5, General and BMP. Java decodes them all as
    // UTF-8, so this code does too.
    let is_text = matches!(value.tag, 0x0c | 0x13 | 0x14 | 0x16 | 0x1b | 0x1e);
    match KEYWORDS.iter().find(|(known, _)| *known == oid) {
        Some((_, keyword)) if is_text => {
            out.push_str(keyword);
            out.push('=');
            write_escaped(out, &String::from_utf8_lossy(value.content));
        }
        keyword => {
            out.push_str(&keyword.map_or_else(|| dotted(oid), |(_, keyword)| (*keyword).into()));
            out.push_str("=#");
            for byte in value.der {
                let _ = write!(out, "{byte:02x}");
            }
        }
    }
}

fn write_escaped(out: &mut String, value: &str) {
    let is_space = |character: char| matches!(character, ' ' | '\r');
    let start = value.len() - value.trim_start_matches(is_space).len();
    let end = value.trim_end_matches(is_space).len();
    for (at, character) in value.char_indices() {
        match character {
            '\0' => out.push_str("\\00"),
            ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' => out.extend(['\\', character]),
            _ if at < start || at >= end => out.extend(['\\', character]),
            _ => out.push(character),
        }
    }
}

/// Formats an object identifier in dotted form, such as `1.2.840.113549.1.9.1`.
pub(crate) fn dotted(oid: &[u8]) -> String {
    let mut text = String::new();
    let mut number = 0u64;
    for byte in oid {
        number = number.wrapping_shl(7) | u64::from(byte & 0x7f);
        if byte & 0x80 != 0 {
            continue;
        }
        if text.is_empty() {
            let first = (number / 40).min(2);
            let _ = write!(text, "{first}.{}", number - first * 40);
        } else {
            let _ = write!(text, ".{number}");
        }
        number = 0;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One attribute of a name: its type OID, the DER tag of its value, and the value.
    type Assertion<'a> = (&'a [u8], u8, &'a [u8]);

    fn name(parts: &[&[Assertion<'_>]]) -> Vec<u8> {
        let part = |assertions: &&[Assertion<'_>]| {
            let all = assertions
                .iter()
                .map(|(kind, tag, value)| der::sequence(&[&element(OID, &[kind]), &element(*tag, &[value])]));
            element(SET, &[&all.collect::<Vec<_>>().concat()])
        };
        parts.iter().map(part).collect::<Vec<_>>().concat()
    }

    /// The expected values come from `new X500Principal(der).getName()`.
    #[test]
    fn names_are_formatted_like_java() {
        const CN: &[u8] = COMMON_NAME;
        const O: &[u8] = &[0x55, 4, 10];
        const ST: &[u8] = &[0x55, 4, 8];
        const EMAIL: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];
        const TITLE: &[u8] = &[0x55, 4, 12];
        let cases: &[(&[&[Assertion<'_>]], &str)] = &[
            (&[], ""),
            (
                &[&[(O, 0x0c, b"a, b")], &[(CN, 0x0c, b" x=y+\"z\"\\<>;#q ")]],
                r#"CN=\ x\=y\+\"z\"\\\<\>\;\#q\ ,O=a\, b"#,
            ),
            (&[&[(EMAIL, 0x16, b"a@b.c")]], "1.2.840.113549.1.9.1=#16056140622e63"),
            (&[&[(TITLE, 0x0c, b"T")], &[(ST, 0x1a, b"vis")]], "ST=#1a03766973,2.5.4.12=#0c0154"),
            (&[&[(CN, 0x0c, b"b"), (O, 0x0c, b"a")]], "CN=b+O=a"),
            (&[&[(CN, 0x0c, b"")], &[(CN, 0x0c, b"  ")], &[(CN, 0x0c, b"a\0b")]], r"CN=a\00b,CN=\ \ ,CN="),
            (&[&[(CN, 0x0c, "aß☃".as_bytes())], &[(CN, 0x02, &[5])]], "CN=#020105,CN=aß☃"),
        ];
        for (parts, expected) in cases {
            assert_eq!(format_name(&name(parts)).as_deref(), Some(*expected));
        }
        assert_eq!(format_name(&encode_common_name("kafka")[2..]).as_deref(), Some("CN=kafka"));
        assert_eq!(common_name(&name(cases[4].0)).as_deref(), Some("b"));
        assert_eq!(format_name(&[SET, 2, SEQUENCE]), None);
    }
}
