//! The four SCRAM messages. Parsed messages keep the raw text where the signatures cover it.

use crate::base64;

/// `n,[a=…],n=<user>,r=<nonce>[,key=value…]`
pub(super) struct ClientFirst<'a> {
    /// The GS2 header, which the client's final message repeats.
    pub(super) header: &'a str,
    /// The message without the GS2 header.
    pub(super) bare: &'a str,
    /// The requested authorization id.
    pub(super) authorization_id: Option<String>,
    pub(super) user: String,
    pub(super) nonce: &'a str,
    /// Whether `user` is a delegation token id.
    pub(super) is_token: bool,
}

impl<'a> ClientFirst<'a> {
    pub(super) fn read(message: &'a [u8]) -> Result<ClientFirst<'a>, &'static str> {
        let text = text(message)?;
        let (flag, rest) = text.split_once(',').ok_or("it has no comma")?;
        match flag {
            // "y" means that the client supports channel binding but assumes that the server does not, which is
            // correct.
            "n" | "y" => {}
            _ if flag.starts_with("p=") => return Err("it requires channel binding, which is not supported"),
            _ => return Err("it does not start with n or y"),
        }
        let (authorization_id, bare) = rest.split_once(',').ok_or("its GS2 header is incomplete")?;
        let authorization_id = match authorization_id {
            "" => None,
            name => Some(name.strip_prefix("a=").and_then(read_name).ok_or("its authorization ID (a=) is invalid")?),
        };
        let mut attributes = bare.split(',');
        let user =
            attributes.next().and_then(|name| name.strip_prefix("n=")).and_then(read_name).ok_or("it has no n=")?;
        let nonce = attributes.next().and_then(read_nonce).ok_or("it has no r=")?;
        let extensions = attributes
            .map(read_extension)
            .collect::<Option<Vec<_>>>()
            .ok_or("an extension is not in the form key=value")?;
        let is_token = extensions.iter().any(|(key, value)| *key == "tokenauth" && value.eq_ignore_ascii_case("true"));
        let header = &text[..text.len() - bare.len()];
        Ok(ClientFirst { header, bare, authorization_id, user, nonce, is_token })
    }
}

/// `r=<both nonces>,s=<salt>,i=<iterations>[,key=value…]`
pub(super) struct ServerFirst<'a> {
    pub(super) nonce: &'a str,
    pub(super) salt: Vec<u8>,
    pub(super) iterations: u32,
}

impl<'a> ServerFirst<'a> {
    pub(super) fn read(message: &'a [u8]) -> Result<ServerFirst<'a>, &'static str> {
        let mut attributes = text(message)?.split(',');
        let nonce = attributes.next().and_then(read_nonce).ok_or("it has no r=")?;
        let salt = attributes.next().and_then(|salt| base64::decode(salt.strip_prefix("s=")?)).ok_or("it has no s=")?;
        let iterations =
            attributes.next().and_then(|count| count.strip_prefix("i=")?.parse().ok()).ok_or("it has no i=")?;
        Ok(ServerFirst { nonce, salt, iterations })
    }
}

/// `c=<header of the first message>,r=<both nonces>[,key=value…],p=<proof>`
pub(super) struct ClientFinal<'a> {
    pub(super) header: Vec<u8>,
    pub(super) nonce: &'a str,
    pub(super) without_proof: &'a str,
    pub(super) proof: Vec<u8>,
}

impl<'a> ClientFinal<'a> {
    pub(super) fn read(message: &'a [u8]) -> Result<ClientFinal<'a>, &'static str> {
        let (without_proof, proof) = text(message)?.rsplit_once(",p=").ok_or("it has no p=")?;
        let proof = base64::decode(proof).ok_or("its proof is not valid base64")?;
        let mut attributes = without_proof.split(',');
        let header =
            attributes.next().and_then(|header| base64::decode(header.strip_prefix("c=")?)).ok_or("it has no c=")?;
        let nonce = attributes.next().and_then(read_nonce).ok_or("it has no r=")?;
        if !attributes.all(|extension| read_extension(extension).is_some()) {
            return Err("an extension is not in the form key=value");
        }
        Ok(ClientFinal { header, nonce, without_proof, proof })
    }
}

/// Parses `v=<signature>`, or `e=<error>` from servers that report errors that way.
pub(super) fn read_server_final(message: &[u8]) -> Result<Vec<u8>, String> {
    let text = text(message)?;
    let first = text.split(',').next().unwrap_or_default();
    if let Some(error) = first.strip_prefix("e=") {
        return Err(format!("the server reported: {}", error.escape_debug()));
    }
    first.strip_prefix("v=").and_then(base64::decode).ok_or_else(|| "it has no v=".into())
}

/// Escapes the commas and equals signs in a user name.
pub(super) fn write_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// Unescapes a user name. Returns `None` if it is empty or has an invalid escape.
fn read_name(escaped: &str) -> Option<String> {
    let mut parts = escaped.split('=');
    let mut name = parts.next()?.to_owned();
    for part in parts {
        let (character, rest) =
            if let Some(rest) = part.strip_prefix("2C") { (',', rest) } else { ('=', part.strip_prefix("3D")?) };
        name.push(character);
        name.push_str(rest);
    }
    (!name.is_empty()).then_some(name)
}

fn read_nonce(attribute: &str) -> Option<&str> {
    attribute.strip_prefix("r=").filter(|nonce| !nonce.is_empty() && nonce.bytes().all(|byte| byte.is_ascii_graphic()))
}

fn read_extension(attribute: &str) -> Option<(&str, &str)> {
    let (key, value) = attribute.split_once('=')?;
    (!key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic()) && !value.is_empty()).then_some((key, value))
}

fn text(message: &[u8]) -> Result<&str, &'static str> {
    std::str::from_utf8(message).ok().filter(|text| !text.contains('\0')).ok_or("it is not valid text")
}
