//! Parses `.proto` files. Accepts protoc's grammar and anything else that Java's library accepts.

use super::limits::{EXTENSION_OPTIONS_MAX, NESTED_MAX};
use super::model::{
    Constant, Dialect, EDITIONS, Enum, Extend, Extensions, Field, File, Group, Label, Message, Method, NUMBER_MAX,
    Oneof, Reserved, Service, Setting, Syntax, Type, Value,
};
use super::options;
use super::reader::{Read, Reader};
use crate::{Budget, Invalid};
use std::collections::HashSet;

/// The memory of the names in a declaration, beyond their length.
const NAMES_BYTES: usize = 32;
/// The memory of a reserved or extension range. Normalizing makes a declaration of each.
const RANGE_BYTES: usize = 128;

/// Reads a file, and charges its model to a budget.
pub(super) fn parse(text: &str, dialect: Dialect, budget: &Budget) -> Result<File, Invalid> {
    let file = File { dialect, ..File::default() };
    let mut parser = Parser { reader: Reader::new(text, dialect, budget), file, declarations: 0, depth: 0 };
    parser.file()?;
    Ok(parser.file)
}

struct Parser<'a> {
    reader: Reader<'a>,
    file: File,
    /// The number of declarations so far, including nested ones.
    declarations: usize,
    depth: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    File,
    Message,
    Enum,
    Method,
    Extend,
    Service,
}

enum Declaration {
    /// An empty statement, or a declaration that is already recorded in the file.
    Done,
    Option(Setting),
    Reserved(Vec<Reserved>),
    Type(Type),
    Service(Service),
    Extend(Extend),
    Method(Method),
    Oneof(Oneof),
    Extensions(Extensions),
    Field(Field),
    Group(Group),
    Constant(Constant),
}

impl Parser<'_> {
    /// Charges a declaration of this type.
    fn spend<T>(&self) -> Read<()> {
        self.reader.spend(size_of::<T>() + NAMES_BYTES)
    }

    fn file(&mut self) -> Read<()> {
        let mut names = HashSet::new();
        while !self.reader.is_at_end()? {
            let at = self.reader.at();
            let declaration = self.declaration(Place::File)?;
            let name = match &declaration {
                Declaration::Type(one) => one.name().to_owned(),
                Declaration::Service(one) => format!("service {}", one.name),
                _ => String::new(),
            };
            if !name.is_empty() && !names.insert(name.clone()) {
                return self.reader.wrong_at(at, &format!("{name} is already defined"));
            }
            match declaration {
                Declaration::Type(one) => self.file.types.push(one),
                Declaration::Service(one) => self.file.services.push(one),
                Declaration::Option(one) => self.file.options.push(one),
                Declaration::Extend(one) => self.file.extends.push(one),
                _ => {}
            }
        }
        Ok(())
    }

    fn declaration(&mut self, place: Place) -> Read<Declaration> {
        let index = self.declarations;
        self.declarations += 1;
        if self.reader.take_if(b';')? {
            return Ok(Declaration::Done);
        }
        let at = self.reader.at();
        let word = self.reader.word()?;
        let is_nesting = matches!(place, Place::File | Place::Message);
        match word {
            "export" | "local"
                if is_nesting && self.reader.is_at_word(&["message", "enum"]) && self.file.is_edition() =>
            {
                self.type_with_visibility(if word == "export" { "export" } else { "local" })
            }
            "package" | "import" | "syntax" | "edition" if place == Place::File => self.head(word, at, index),
            "option" => {
                let option = options::option(&mut self.reader, b'=')?;
                self.reader.require(b';')?;
                Ok(Declaration::Option(option))
            }
            "reserved" => Ok(Declaration::Reserved(self.reserved()?)),
            "message" if is_nesting => Ok(Declaration::Type(Type::Message(self.message()?))),
            "enum" if is_nesting => Ok(Declaration::Type(Type::Enum(self.enumeration()?))),
            "extend" if is_nesting => Ok(Declaration::Extend(self.extend()?)),
            "service" if place == Place::File => Ok(Declaration::Service(self.service()?)),
            "rpc" if place == Place::Service => Ok(Declaration::Method(self.method()?)),
            "oneof" if place == Place::Message => Ok(Declaration::Oneof(self.oneof()?)),
            "extensions" if place == Place::Message => Ok(Declaration::Extensions(self.extensions()?)),
            _ if matches!(place, Place::Message | Place::Extend) => self.field(word, at),
            _ if place == Place::Enum => Ok(Declaration::Constant(self.constant(word, at)?)),
            _ => self.reader.wrong_at(at, &format!("{word} is not expected here")),
        }
    }

    fn type_with_visibility(&mut self, visibility: &'static str) -> Read<Declaration> {
        let visibility = Some(visibility);
        Ok(Declaration::Type(match self.reader.word()? {
            "message" => Type::Message(Message { visibility, ..self.message()? }),
            _ => Type::Enum(Enum { visibility, ..self.enumeration()? }),
        }))
    }

    /// Parses a `package`, `import`, `syntax` or `edition` statement.
    fn head(&mut self, word: &str, at: usize, index: usize) -> Read<Declaration> {
        match word {
            "package" => {
                let first = self.reader.name()?;
                let package = self.reader.rest_of_dotted(&first)?;
                self.reader.scope_bytes = package.len();
                self.file.package = Some(package);
            }
            "import" => self.import(at)?,
            _ => {
                if self.file.syntax.is_some() || index > 0 {
                    return self.reader.wrong_at(at, &format!("{word} must be the first declaration in the file"));
                }
                self.reader.require(b'=')?;
                let name = self.reader.quoted()?;
                self.file.syntax = match (word, name.as_str()) {
                    ("syntax", "proto2") => Some(Syntax::Proto2),
                    ("syntax", "proto3") => Some(Syntax::Proto3),
                    ("syntax", other) => {
                        return self.reader.wrong_at(at, &format!("the syntax must be proto2 or proto3, not {other}"));
                    }
                    (_, year) => Syntax::edition(year),
                };
                if self.file.syntax.is_none() {
                    return self.reader.wrong_at(at, &format!("the edition must be one of {EDITIONS:?}, not {name}"));
                }
            }
        }
        self.reader.require(b';')?;
        Ok(Declaration::Done)
    }

    fn import(&mut self, at: usize) -> Read<()> {
        self.spend::<String>()?;
        let kind = if self.reader.is_at_quote()? { "" } else { self.reader.word()? };
        let path = import_path(&self.reader.quoted()?);
        match kind {
            "" => self.file.imports.push(path),
            "public" => self.file.public_imports.push(path),
            "weak" => self.file.weak_imports.push(path),
            "option" => self.file.option_imports.push(path),
            _ => return self.reader.wrong_at(at, "expected a quoted path"),
        }
        Ok(())
    }

    /// Reads declarations up to the closing brace.
    fn block(&mut self, place: Place, mut keep: impl FnMut(Declaration)) -> Read<()> {
        self.reader.require(b'{')?;
        while !self.reader.take_if(b'}')? {
            keep(self.declaration(place)?);
        }
        Ok(())
    }

    fn message(&mut self) -> Read<Message> {
        let name = self.reader.name()?;
        self.message_body(name)
    }

    /// The body of a message or of a group. All recursion of the parser passes through here.
    fn message_body(&mut self, name: String) -> Read<Message> {
        if self.depth == NESTED_MAX {
            return self.reader.wrong(&format!("messages are nested more than {NESTED_MAX} levels deep"));
        }
        self.depth += 1;
        self.reader.scope_bytes += name.len() + 1;
        // The message's layout stores the full name twice.
        self.reader.spend(size_of::<Group>() + NAMES_BYTES + 2 * self.reader.scope_bytes)?;
        let mut message = Message { name, ..Message::default() };
        self.block(Place::Message, |declaration| match declaration {
            Declaration::Field(one) => message.fields.push(one),
            Declaration::Oneof(one) => message.oneofs.push(one),
            Declaration::Group(one) => message.groups.push(one),
            Declaration::Type(one) => message.types.push(one),
            Declaration::Extensions(one) => message.extensions.push(one),
            Declaration::Option(one) => message.options.push(one),
            Declaration::Extend(one) => message.extends.push(one),
            Declaration::Reserved(one) => message.reserved.push(one),
            _ => {}
        })?;
        self.depth -= 1;
        self.reader.scope_bytes -= message.name.len() + 1;
        message.shrink_to_fit();
        Ok(message)
    }

    fn extend(&mut self) -> Read<Extend> {
        self.spend::<Extend>()?;
        let first = self.reader.name()?;
        let mut extend = Extend { name: self.reader.rest_of_dotted(&first)?, fields: Vec::new(), groups: Vec::new() };
        let keeps_groups = self.file.dialect == Dialect::Protoc;
        self.block(Place::Extend, |declaration| match declaration {
            Declaration::Field(one) => extend.fields.push(one),
            Declaration::Group(one) if keeps_groups => extend.groups.push(one),
            _ => {}
        })?;
        extend.fields.shrink_to_fit();
        extend.groups.shrink_to_fit();
        Ok(extend)
    }

    fn service(&mut self) -> Read<Service> {
        self.spend::<Service>()?;
        let name = self.reader.name()?;
        let mut service = Service { name, methods: Vec::new(), options: Vec::new() };
        self.block(Place::Service, |declaration| match declaration {
            Declaration::Method(one) => service.methods.push(one),
            Declaration::Option(one) => service.options.push(one),
            _ => {}
        })?;
        service.methods.shrink_to_fit();
        service.options.shrink_to_fit();
        Ok(service)
    }

    fn enumeration(&mut self) -> Read<Enum> {
        self.spend::<Type>()?;
        let name = self.reader.name()?;
        let mut found =
            Enum { visibility: None, name, options: Vec::new(), constants: Vec::new(), reserved: Vec::new() };
        self.block(Place::Enum, |declaration| match declaration {
            Declaration::Constant(one) => found.constants.push(one),
            Declaration::Option(one) => found.options.push(one),
            Declaration::Reserved(one) => found.reserved.push(one),
            _ => {}
        })?;
        found.constants.shrink_to_fit();
        found.options.shrink_to_fit();
        Ok(found)
    }

    fn constant(&mut self, name: &str, at: usize) -> Read<Constant> {
        self.spend::<Constant>()?;
        self.refuse_digit(name, at)?;
        self.reader.require(b'=')?;
        let number = self.reader.number()?;
        let options = options::list(&mut self.reader)?;
        self.reader.require(b';')?;
        Ok(Constant { name: name.to_owned(), number, options })
    }

    fn refuse_digit(&self, name: &str, at: usize) -> Read<()> {
        if name.starts_with(|first: char| first.is_ascii_digit()) {
            return self.reader.wrong_at(at, "names cannot start with a digit");
        }
        Ok(())
    }

    fn method(&mut self) -> Read<Method> {
        self.spend::<Method>()?;
        let name = self.reader.name()?;
        let (request, is_request_stream) = self.method_type()?;
        let at = self.reader.at();
        if self.reader.word()? != "returns" {
            return self.reader.wrong_at(at, "expected the keyword returns");
        }
        let (response, is_response_stream) = self.method_type()?;
        let mut options = Vec::new();
        if self.reader.peek()? == b'{' {
            self.block(Place::Method, |declaration| {
                if let Declaration::Option(one) = declaration {
                    options.push(one);
                }
            })?;
        } else {
            self.reader.require(b';')?;
        }
        options.shrink_to_fit();
        Ok(Method { name, request, response, is_request_stream, is_response_stream, options })
    }

    fn method_type(&mut self) -> Read<(String, bool)> {
        self.reader.require(b'(')?;
        let word = self.reader.word()?;
        let is_stream = word == "stream";
        let word = if is_stream { self.reader.word()? } else { word };
        let kind = self.data_type(word, 0)?;
        self.reader.require(b')')?;
        Ok((kind, is_stream))
    }

    /// Parses a scalar, named or map type, whose first word is already consumed.
    fn data_type(&mut self, word: &str, depth: usize) -> Read<String> {
        if word != "map" || self.reader.peek()? != b'<' {
            return self.reader.rest_of_dotted(word);
        }
        let at = self.reader.at();
        if depth == NESTED_MAX {
            return self.reader.wrong("maps are nested too deeply");
        }
        self.reader.require(b'<')?;
        let word = self.reader.word()?;
        let key = self.data_type(word, depth + 1)?;
        if !is_map_key(&key) {
            return self.reader.wrong_at(at, &format!("{key} is not a valid map key type"));
        }
        self.reader.require(b',')?;
        let word = self.reader.word()?;
        let value = self.data_type(word, depth + 1)?;
        self.reader.require(b'>')?;
        Ok(format!("map<{key}, {value}>"))
    }

    fn field(&mut self, word: &str, at: usize) -> Read<Declaration> {
        let label = match word {
            "required" if self.file.syntax == Some(Syntax::Proto3) => {
                return self.reader.wrong_at(at, "proto3 does not allow required fields");
            }
            "required" => Some(Label::Required),
            "optional" => Some(Label::Optional),
            "repeated" => Some(Label::Repeated),
            _ => None,
        };
        let is_map = word == "map" && self.reader.peek()? == b'<';
        if label.is_none() && matches!(self.file.syntax, None | Some(Syntax::Proto2)) && !is_map {
            let why = format!(
                "{word} must be preceded by optional, required or repeated, unless the file declares syntax = \
                     \"proto3\""
            );
            return self.reader.wrong_at(at, &why);
        }
        let word = if label.is_some() { self.reader.word()? } else { word };
        let kind = self.data_type(word, 0)?;
        if label.is_some() && kind.starts_with("map<") {
            return self.reader.wrong_at(at, "a map field cannot have a label");
        }
        if kind == "group" {
            return Ok(Declaration::Group(self.group(label)?));
        }
        Ok(Declaration::Field(self.rest_of_field(label, kind)?))
    }

    fn rest_of_field(&mut self, label: Option<Label>, kind: String) -> Read<Field> {
        let at = self.reader.at();
        self.spend::<Field>()?;
        if kind.starts_with("map<") {
            // Descriptors and layouts expand a map to a message with two fields and an option.
            self.spend::<[Field; 5]>()?;
        }
        let name = self.reader.name()?;
        self.refuse_digit(&name, at)?;
        self.reader.require(b'=')?;
        let number = self.reader.number()?;
        let at = self.reader.at();
        let mut options = options::list(&mut self.reader)?;
        let takes_custom = self.file.dialect == Dialect::Confluent;
        let mut special = |name: &str| -> Read<Option<Value>> {
            let mut found = None;
            for option in options.extract_if(.., |option| option.name == name && (takes_custom || !option.is_custom)) {
                if option.value.as_bytes().is_none() {
                    return self.reader.wrong_at(at, &format!("{name} must have a single scalar value"));
                }
                found = Some(option.value);
            }
            Ok(found)
        };
        let default = special("default")?.map(Box::new);
        let json_name = special("json_name")?;
        let json_name =
            json_name.as_ref().and_then(Value::as_bytes).map(|name| String::from_utf8_lossy(name).into_owned());
        self.reader.require(b';')?;
        Ok(Field { label, kind, name, number, default, json_name, options })
    }

    fn group(&mut self, label: Option<Label>) -> Read<Group> {
        let name = self.reader.word()?.to_owned();
        self.reader.require(b'=')?;
        let number = self.reader.number()?;
        let options = options::list(&mut self.reader)?;
        Ok(Group { label, number, options, body: Type::Message(self.message_body(name)?) })
    }

    fn oneof(&mut self) -> Read<Oneof> {
        self.spend::<Oneof>()?;
        let name = self.reader.name()?;
        let mut oneof = Oneof { name, fields: Vec::new(), groups: Vec::new(), options: Vec::new() };
        self.reader.require(b'{')?;
        while !self.reader.take_if(b'}')? {
            let word = self.reader.word()?;
            match self.data_type(word, 0)?.as_str() {
                "group" => oneof.groups.push(self.group(None)?),
                "option" => {
                    oneof.options.push(options::option(&mut self.reader, b'=')?);
                    self.reader.require(b';')?;
                }
                kind => oneof.fields.push(self.rest_of_field(None, kind.to_owned())?),
            }
        }
        oneof.fields.shrink_to_fit();
        oneof.groups.shrink_to_fit();
        oneof.options.shrink_to_fit();
        Ok(oneof)
    }

    fn reserved(&mut self) -> Read<Vec<Reserved>> {
        let mut values = Vec::new();
        loop {
            self.reader.spend(RANGE_BYTES)?;
            if self.reader.is_at_quote()? {
                values.push(Reserved::Name(self.reader.quoted()?));
            } else if self.file.is_edition() && !matches!(self.reader.peek()?, b'-' | b'0'..=b'9') {
                values.push(Reserved::Name(self.reader.word()?.to_owned()));
            } else {
                values.push(self.numbers(b";")?);
            }
            if !self.reader.take_if(b',')? {
                self.reader.require(b';')?;
                values.shrink_to_fit();
                return Ok(values);
            }
        }
    }

    fn extensions(&mut self) -> Read<Extensions> {
        let mut numbers = Vec::new();
        loop {
            self.reader.spend(RANGE_BYTES)?;
            numbers.push(self.numbers(b";[")?);
            if !self.reader.take_if(b',')? {
                let (at, spent_bytes) = (self.reader.at(), self.reader.spent_bytes());
                let options = options::list(&mut self.reader)?;
                if numbers.len() > 1 && numbers.len() * options.len() > EXTENSION_OPTIONS_MAX {
                    return self.reader.wrong_at(at, "these extensions have too many options");
                }
                // Normalized texts and descriptors repeat the options for each range.
                let options_bytes = self.reader.at() - at + self.reader.spent_bytes() - spent_bytes;
                self.reader.spend(options_bytes.saturating_mul(numbers.len() - 1))?;
                numbers.shrink_to_fit();
                self.reader.require(b';')?;
                return Ok(Extensions { numbers, options });
            }
        }
    }

    /// Parses a number or a range.
    fn numbers(&mut self, ends: &[u8]) -> Read<Reserved> {
        let first = self.reader.number()?;
        let next = self.reader.peek()?;
        if next == b',' || ends.contains(&next) {
            return Ok(Reserved::Number(first));
        }
        let at = self.reader.at();
        if self.reader.word()? != "to" {
            return self.reader.wrong_at(at, "expected a comma, a semicolon or the keyword to");
        }
        let last = if self.reader.is_at_word(&["max"]) {
            self.reader.word().map(|_| NUMBER_MAX)?
        } else {
            self.reader.number()?
        };
        Ok(Reserved::Range(first, last))
    }
}

/// Whether Java's library accepts the type as a map key.
pub(super) fn is_map_key(kind: &str) -> bool {
    is_scalar(kind) && !matches!(kind, "bytes" | "double" | "float")
}

/// Whether the type is a built-in scalar.
pub(super) fn is_scalar(kind: &str) -> bool {
    matches!(
        kind,
        "bool"
            | "bytes"
            | "double"
            | "float"
            | "fixed32"
            | "fixed64"
            | "int32"
            | "int64"
            | "sfixed32"
            | "sfixed64"
            | "sint32"
            | "sint64"
            | "string"
            | "uint32"
            | "uint64"
    )
}

/// Removes empty and `.` segments from an import path, as the path library on the Java side does.
fn import_path(path: &str) -> String {
    let root = if path.starts_with(['/', '\\']) { "/" } else { "" };
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split(['/', '\\']) {
        let is_above_root = part == ".." && parts.is_empty() && !root.is_empty();
        if !part.is_empty() && part != "." && !is_above_root {
            parts.push(part);
        }
    }
    let path = root.to_owned() + &parts.join("/");
    if path.is_empty() { ".".to_owned() } else { path }
}
