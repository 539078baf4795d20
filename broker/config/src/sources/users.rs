//! Parses the accounts in `ottla.users` and `ottla.users.file`.

use std::collections::BTreeMap;
use std::path::Path;

use security::Secret;

use super::setting::strip_invisible;
use super::static_config::ConfigSource;

/// The maximum size of a users file.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Comment markers of various file formats. An account name that starts with one is rejected as a probable comment.
const COMMENT_MARKS: [&str; 9] = ["#", ";", "!", "//", "/*", "--", "<!--", "REM ", "rem "];

impl ConfigSource {
    /// Reads `ottla.users` and the file named by `ottla.users.file`.
    ///
    /// # Errors
    /// A message with the location of the problem. It never contains a password.
    pub(crate) fn read_users(&self, warnings: &mut Vec<String>) -> Result<Option<BTreeMap<String, Secret>>, String> {
        let (users_key, file_key) = ("ottla.users", "ottla.users.file");
        let is_set = |key: &str| self.get(key).filter(|setting| !setting.value.trim().is_empty());
        let mut users = BTreeMap::new();
        let with_origin =
            |key: &'static str| move |problem: String| format!("{}: {problem}", self.name_with_origin(key));
        if let Some(setting) = is_set(users_key) {
            match setting.value.contains(['\n', '\r']) {
                true => add_lines(&mut users, &setting.value).map_err(with_origin(users_key))?,
                false => add_entries(&mut users, "entry", setting.value.split(',')).map_err(with_origin(users_key))?,
            }
        }
        if let Some(setting) = is_set(file_key) {
            let added = read_users_file(&setting.value).and_then(|text| add_lines(&mut users, &text));
            added.map_err(|problem| format!("{}: {problem}", setting.value)).map_err(with_origin(file_key))?;
        }
        for (name, password) in users.iter().map(|(name, password)| (name, password.reveal())) {
            if password.trim() != password || password.contains(" #") {
                warnings.push(format!(
                    "the password of user {name} has leading or trailing whitespace, or a # after a space; both are \
                     part of the password: remove them if that is not intended"
                ));
            }
        }
        Ok((is_set(users_key).is_some() || is_set(file_key).is_some()).then_some(users))
    }
}

fn read_users_file(path: &str) -> Result<String, String> {
    let text = config_files::decode(&config_files::read_file(Path::new(path), MAX_FILE_BYTES)?)?;
    match config_files::is_blank(&text) {
        true => Err("the file is empty; write one name:password on each line".into()),
        false => Ok(text),
    }
}

/// Adds one user for each line that is not a comment.
fn add_lines(users: &mut BTreeMap<String, Secret>, text: &str) -> Result<(), String> {
    add_entries(
        users,
        "line",
        config_files::lines(text)
            .map(|line| if strip_invisible(line).trim_start().starts_with('#') { "" } else { line }),
    )
}

/// Adds entries such as `alice:secret`. Everything after the first colon is the password.
fn add_entries<'a>(
    users: &mut BTreeMap<String, Secret>,
    position_label: &str,
    entries: impl Iterator<Item = &'a str>,
) -> Result<(), String> {
    for (index, entry) in entries.enumerate().filter(|(_, entry)| !config_files::is_blank(entry)) {
        let position = format!("{position_label} {}", index + 1);
        // Never log the text of a malformed entry: it may be the rest of a password.
        let (name, password) = entry.split_once(':').ok_or_else(|| {
            format!(
                "{position} is not in the form name:password; if a password contains a comma, use ottla.users.file, with \
                 one user per line"
            )
        })?;
        let name = name.trim();
        if name.is_empty() || config_files::is_blank(password) {
            return Err(format!("{position} lacks a name or a password; write name:password"));
        }
        if let Some(problem) = invalid_account_reason(name, password) {
            return Err(format!("{position} {problem}"));
        }
        if name == "*" || name == "ANONYMOUS" {
            return Err(format!("{name} is reserved and cannot be a user name"));
        }
        if users.insert(name.to_owned(), Secret::new(password)).is_some() {
            return Err(format!("{name} is listed twice"));
        }
    }
    Ok(())
}

/// Returns a reason to reject an entry that was probably not meant as an account, such as a comment. Such an entry
/// would otherwise become an account, and accounts are super users by default.
fn invalid_account_reason(name: &str, password: &str) -> Option<&'static str> {
    let is_sentence = name.contains(' ') && password.starts_with(' ');
    if COMMENT_MARKS.iter().any(|mark| name.starts_with(mark)) || is_sentence {
        Some("looks like a comment; remove it, or put it on a separate line that starts with #")
    } else if name.starts_with(['"', '\'', '“', '‘', '{', '[']) || name.starts_with("- ") {
        Some("starts with a quote, a bracket or a list marker; write only name:password")
    } else if strip_invisible(name) != name.replace(' ', "")
        || name.contains(char::is_control)
        || password.contains('\0')
    {
        Some("contains an invisible character; retype it, and save it as UTF-8")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use crate::{ConfigInput, ConfigSource};

    fn users(set: &[String]) -> Result<Vec<(String, String)>, String> {
        let input = ConfigInput { set: set.to_vec(), ..ConfigInput::default() };
        let (source, _) = ConfigSource::load(&input).map_err(|error| error.to_string())?;
        let users = source.accounts.users.iter();
        Ok(users.map(|(name, password)| (name.clone(), password.reveal().to_owned())).collect())
    }

    fn pairs(pairs: &[(&str, &str)]) -> Result<Vec<(String, String)>, String> {
        Ok(pairs.iter().map(|(name, password)| (name.to_string(), password.to_string())).collect())
    }

    #[test]
    fn users_are_read_from_the_setting_and_the_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "# who may log in\ncarol:a,b:c \r\n\ndave:x\n").unwrap();
        let in_file = format!("ottla.users.file={}", file.path().display());
        let inline_setting = "ottla.users=alice:se:cret, bob:2 ".to_owned();
        assert_eq!(users(std::slice::from_ref(&inline_setting)), pairs(&[("alice", "se:cret"), ("bob", "2")]));
        let all = [("alice", "se:cret"), ("bob", "2"), ("carol", "a,b:c "), ("dave", "x")];
        assert_eq!(users(&[inline_setting, in_file]), pairs(&all));
    }

    #[test]
    fn errors_do_not_reveal_passwords() {
        for (text, expected) in [
            ("alice:hunter2,hunter3", "entry 2 is not in the form name:password"),
            ("alice:", "lacks a name or a password"),
            (":hunter2", "lacks a name or a password"),
            ("alice:hunter2,alice:hunter3", "alice is listed twice"),
            ("ANONYMOUS:hunter2", "cannot be a user name"),
        ] {
            let error = users(&[format!("ottla.users={text}")]).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter"), "{text}: {error}");
        }
    }

    fn users_of_file(content: &str) -> Result<Vec<(String, String)>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), content).unwrap();
        users(&[format!("ottla.users.file={}", file.path().display())])
    }

    #[test]
    fn commented_out_line_never_defines_a_user() {
        for indent in ["", " ", "\t", "\u{a0}", "\u{feff}", "\u{200b} ", "\u{3000}"] {
            for end in ["\n", "\r\n", "\r"] {
                let text = format!("alice:secret{end}{indent}#bob:old{end}{end}");
                assert_eq!(users_of_file(&text), pairs(&[("alice", "secret")]), "{text:?}");
                assert_eq!(users(&[format!("ottla.users={text}")]), pairs(&[("alice", "secret")]), "{text:?}");
            }
        }
        for line in
            ["// bob:hunter2", ";bob:hunter2", "!bob:hunter2", "Old users: hunter2", "\"bob:hunter2\"", "b\u{200b}ob:x"]
        {
            let error = users_of_file(&format!("alice:secret\n{line}\n")).unwrap_err();
            assert!(error.contains(": line 2 ") && !error.contains("hunter2"), "{line}: {error}");
        }
        assert!(users(&["ottla.users=alice:secret, #bob:old".to_owned()]).unwrap_err().contains("entry 2 looks like"));
    }
}
