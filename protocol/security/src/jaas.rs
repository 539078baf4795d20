//! Parses JAAS configuration: `sasl.jaas.config` values and JAAS files.
//!
//! The text is treated purely as data. A class name only identifies a mechanism; no class is loaded, and no variable
//! is expanded from the environment.

use crate::{Mechanism, Secret};
use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// The class of a login module, and its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JaasModule {
    /// The class name, such as `org.apache.kafka.common.security.plain.PlainLoginModule`.
    pub class: String,
    /// The options, such as `username`. All are treated as secrets, because any of them may be one.
    pub options: BTreeMap<String, Secret>,
}

impl JaasModule {
    /// Returns an option's value, unless it is missing or empty.
    pub fn option(&self, key: &str) -> Option<&Secret> {
        self.options.get(key).filter(|value| !value.reveal().is_empty())
    }

    /// The accounts of a PLAIN listener: `user_alice="secret"`.
    pub fn users(&self) -> BTreeMap<String, Secret> {
        let accounts = self.options.iter().filter_map(|(key, password)| Some((key.strip_prefix("user_")?, password)));
        accounts.map(|(user, password)| (user.to_owned(), password.clone())).collect_map()
    }

    /// Returns Kafka's login module class for a mechanism.
    pub fn login_module_class(mechanism: Mechanism) -> &'static str {
        match mechanism {
            Mechanism::Plain => "org.apache.kafka.common.security.plain.PlainLoginModule",
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => {
                "org.apache.kafka.common.security.scram.ScramLoginModule"
            }
            Mechanism::OAuthBearer => "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
        }
    }

    /// Checks that the class is the login module for `mechanism`. The error names the correct class.
    pub fn check(&self, mechanism: Mechanism) -> Result<(), String> {
        let class = JaasModule::login_module_class(mechanism);
        // Products that shade Kafka's client prefix the class with their own package.
        if self.class == class || self.class.ends_with(&format!(".{class}")) {
            return Ok(());
        }
        Err(format!("{} is not a login module for {mechanism}; use {class}", self.class))
    }
}

/// Parses a `sasl.jaas.config` value, which must contain exactly one module.
///
/// # Errors
/// The line, the column and what was expected there. Option values are never included.
pub fn parse_jaas(text: &str) -> Result<JaasModule, String> {
    let mut parser = Parser::new(text);
    if let Some((entry, _)) = text.split_once('{')
        && entry.trim().chars().all(is_word_char)
    {
        return Err(format!(
            "{}: the value uses JAAS file syntax: remove the leading '{} {{' and the trailing '}};'",
            parser.skip_whitespace()?,
            entry.trim()
        ));
    }
    parser.reject_fully_quoted()?;
    let module = parser.module()?;
    let position = parser.skip_whitespace()?;
    match parser.next()? {
        None => Ok(module),
        Some(_) => Err(format!("{position}: unexpected text after ';': only one login module is allowed")),
    }
}

/// Parses a JAAS file (`java.security.auth.login.config`) with entries such as `KafkaServer { … };`.
///
/// # Errors
/// The line, the column and what was expected there. Option values are never included.
pub fn parse_jaas_file(text: &str) -> Result<BTreeMap<String, Vec<JaasModule>>, String> {
    let mut parser = Parser::new(text);
    let mut entries = BTreeMap::new();
    loop {
        let position = parser.skip_whitespace()?;
        let name = match parser.next()? {
            None => return Ok(entries),
            Some(Token::Word(name) | Token::Quoted(name)) => name,
            Some(Token::Symbol(_)) => {
                return Err(format!("{position}: expected an entry name, such as KafkaServer"));
            }
        };
        parser.expect('{', "after the entry name")?;
        let mut modules = Vec::new();
        loop {
            parser.skip_whitespace()?;
            match parser.characters.peek() {
                None | Some('}') => break,
                Some(_) => modules.push(parser.module()?),
            }
        }
        parser.expect('}', "after the last login module")?;
        parser.expect(';', "after '}'")?;
        if modules.iter().flat_map(|module| module.options.values()).any(|value| value.reveal().contains("${")) {
            return Err(format!(
                "{position}: a value in {name} refers to a JVM ${{property}}, which is not expanded; replace it with \
                 the value"
            ));
        }
        if entries.insert(name.clone(), modules).is_some() {
            return Err(format!("{position}: {name} is defined twice"));
        }
    }
}

enum Token {
    Word(String),
    Quoted(String),
    Symbol(char),
}

struct Parser<'a> {
    characters: Peekable<Chars<'a>>,
    line: usize,
    column: usize,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str) -> Parser<'a> {
        Parser { characters: text.chars().peekable(), line: 1, column: 1 }
    }

    /// Parses one module, including its semicolon.
    fn module(&mut self) -> Result<JaasModule, String> {
        let position = self.skip_whitespace()?;
        let class = match self.next()? {
            Some(Token::Word(class) | Token::Quoted(class)) => class,
            _ => return Err(format!("{position}: expected a login module class")),
        };
        let position = self.skip_whitespace()?;
        let flag = match self.next()? {
            Some(Token::Word(flag) | Token::Quoted(flag)) => flag.to_ascii_lowercase(),
            _ => String::new(),
        };
        if !["required", "requisite", "sufficient", "optional"].contains(&flag.as_str()) {
            return Err(format!("{position}: expected 'required' after the class"));
        }
        let mut options = BTreeMap::new();
        // Describes the last item parsed. Error messages name it, because the usual mistake is a value that ends too
        // early.
        let mut last = String::from("the class and 'required'");
        loop {
            let position = self.skip_whitespace()?;
            let key = match self.next()? {
                Some(Token::Symbol(';')) => return Ok(JaasModule { class, options }),
                Some(Token::Word(key) | Token::Quoted(key)) => key,
                None => return Err(format!("{position}: expected ';' at the end")),
                Some(Token::Symbol(_)) => {
                    return Err(format!(
                        "{position}: expected key=\"value\" or ';' after {last}; quote values that contain characters \
                         other than letters, digits, '.', '-', '_' and '$'"
                    ));
                }
            };
            self.expect('=', &format!("after the key that follows {last}"))?;
            let position = self.skip_whitespace()?;
            let Some(Token::Word(value) | Token::Quoted(value)) = self.next()? else {
                return Err(format!(
                    "{position}: expected a value for {key}; quote values that do not start with a letter"
                ));
            };
            last = format!("the value of {key}");
            options.insert(key, Secret::new(value));
        }
    }

    /// Rejects a value that is entirely in quotes, typically left over from shell or YAML syntax.
    fn reject_fully_quoted(&mut self) -> Result<(), String> {
        let position = self.skip_whitespace()?;
        let mut ahead = self.characters.clone();
        let Some(quote @ ('"' | '\'')) = ahead.next() else { return Ok(()) };
        let is_fully_quoted = ahead.take_while(|character| *character != quote).any(char::is_whitespace);
        if is_fully_quoted {
            return Err(format!("{position}: expected a login module class; remove the quotes around the whole value"));
        }
        Ok(())
    }

    fn expect(&mut self, symbol: char, context: &str) -> Result<(), String> {
        let position = self.skip_whitespace()?;
        match self.next()? {
            Some(Token::Symbol(found)) if found == symbol => Ok(()),
            _ => Err(format!("{position}: expected '{symbol}' {context}")),
        }
    }

    /// Skips white space and comments, and returns the resulting position.
    fn skip_whitespace(&mut self) -> Result<String, String> {
        while let Some(character) = self.characters.peek().copied() {
            match character {
                '\0'..=' ' => drop(self.advance()),
                '/' => self.comment()?,
                _ => break,
            }
        }
        Ok(self.position())
    }

    /// Skips a comment. In Java's parser, a single slash starts a line comment.
    fn comment(&mut self) -> Result<(), String> {
        let position = self.position();
        self.advance();
        if self.characters.peek() != Some(&'*') {
            while self.characters.peek().is_some_and(|character| !matches!(character, '\n' | '\r')) {
                self.advance();
            }
            return Ok(());
        }
        self.advance();
        let mut last = ' ';
        while let Some(character) = self.advance() {
            if last == '*' && character == '/' {
                return Ok(());
            }
            last = character;
        }
        Err(format!("{position}: unterminated comment"))
    }

    fn next(&mut self) -> Result<Option<Token>, String> {
        let position = self.skip_whitespace()?;
        let Some(first) = self.advance() else { return Ok(None) };
        if matches!(first, '"' | '\'') {
            return self.quoted(first, &position).map(Some);
        }
        if !is_word_start(first) {
            return Ok(Some(Token::Symbol(first)));
        }
        let mut word = String::from(first);
        while let Some(character) = self.characters.peek().copied().filter(|character| is_word_char(*character)) {
            word.push(character);
            self.advance();
        }
        Ok(Some(Token::Word(word)))
    }

    fn quoted(&mut self, quote: char, position: &str) -> Result<Token, String> {
        let mut text = String::new();
        loop {
            match self.advance() {
                Some(character) if character == quote => return Ok(Token::Quoted(text)),
                None | Some('\n' | '\r') => {
                    return Err(format!("{position}: unterminated quote; close it on the same line"));
                }
                Some('\\') => text.extend(self.escaped()),
                Some(character) => text.push(character),
            }
        }
    }

    /// Parses a backslash escape, as in Java.
    fn escaped(&mut self) -> Option<char> {
        let character = self.advance()?;
        Some(match character {
            'n' => '\n',
            't' => '\t',
            'r' => '\r',
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'v' => '\u{b}',
            '0'..='7' => self.octal(character),
            other => other,
        })
    }

    /// Parses up to three octal digits, or two if the first is above 3, so that the value is at most 255.
    fn octal(&mut self, first: char) -> char {
        let mut value = first.to_digit(8).unwrap_or_default();
        for _ in 0..if first <= '3' { 2 } else { 1 } {
            let Some(digit) = self.characters.peek().and_then(|character| character.to_digit(8)) else { break };
            value = value * 8 + digit;
            self.advance();
        }
        char::from(value as u8)
    }

    fn advance(&mut self) -> Option<char> {
        let character = self.characters.next()?;
        (self.line, self.column) = if character == '\n' { (self.line + 1, 1) } else { (self.line, self.column + 1) };
        Some(character)
    }

    fn position(&self) -> String {
        format!("line {}, column {}", self.line, self.column)
    }
}

/// Whether a word may start with this character. Digits may not, because Java parses a token that starts with a digit
/// as a number.
fn is_word_start(character: char) -> bool {
    character.is_ascii_alphabetic() || matches!(character, '_' | '$') || character >= '\u{a0}'
}

fn is_word_char(character: char) -> bool {
    is_word_start(character) || character.is_ascii_digit() || matches!(character, '.' | '-')
}

#[cfg(test)]
mod tests;
