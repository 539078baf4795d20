//! Parses `.proto` files. Accepts protoc's grammar and anything else that Java's library accepts.

use super::limits::{DEPTH_MAX, EXTENSION_OPTIONS_MAX};
use super::model::{
    Dialect, EDITIONS, Enum, EnumValue, Extend, Extensions, FIELD_NUMBER_MAX, Field, File, Group, Label, Message,
    Method, Oneof, ProtoOption, Reserved, Service, Syntax, Type, Value,
};
use super::options;
use super::tokenizer::{ParseResult, Tokenizer};
use crate::{Budget, SchemaError};
use std::collections::HashSet;

/// The memory overhead of the names in a declaration, in addition to their length.
const NAMES_BYTES: usize = 32;
/// The memory to charge for each reserved or extension range. It allows for normalization, which turns each range into
/// its own declaration.
const RANGE_BYTES: usize = 128;

/// Parses a `.proto` file, and charges the memory of the parsed result to `budget`.
pub(super) fn parse(text: &str, dialect: Dialect, budget: &Budget) -> Result<File, SchemaError> {
    let file = File { dialect, ..File::default() };
    let mut parser = Parser { tokenizer: Tokenizer::new(text, dialect, budget), file, declarations: 0, depth: 0 };
    parser.file()?;
    Ok(parser.file)
}

struct Parser<'a> {
    tokenizer: Tokenizer<'a>,
    file: File,
    /// The number of declarations so far, including nested ones.
    declarations: usize,
    depth: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BlockKind {
    File,
    Message,
    Enum,
    Method,
    Extend,
    Service,
}

enum Declaration {
    /// Nothing for the caller to add: an empty statement, or a declaration that the parser has already stored in its
    /// `File`.
    Done,
    Option(ProtoOption),
    Reserved(Vec<Reserved>),
    Type(Type),
    Service(Service),
    Extend(Extend),
    Method(Method),
    Oneof(Oneof),
    Extensions(Extensions),
    Field(Field),
    Group(Group),
    Constant(EnumValue),
}

impl Parser<'_> {
    /// Charges the memory budget for a declaration of type `T`.
    fn spend<T>(&self) -> ParseResult<()> {
        self.tokenizer.spend(size_of::<T>() + NAMES_BYTES)
    }

    fn file(&mut self) -> ParseResult<()> {
        let mut names = HashSet::new();
        while !self.tokenizer.is_at_end()? {
            let at = self.tokenizer.position();
            let declaration = self.declaration(BlockKind::File)?;
            let name = match &declaration {
                Declaration::Type(item) => item.name().to_owned(),
                Declaration::Service(item) => format!("service {}", item.name),
                _ => String::new(),
            };
            if !name.is_empty() && !names.insert(name.clone()) {
                return self.tokenizer.error_at(at, &format!("{name} is already defined"));
            }
            match declaration {
                Declaration::Type(item) => self.file.types.push(item),
                Declaration::Service(item) => self.file.services.push(item),
                Declaration::Option(item) => self.file.options.push(item),
                Declaration::Extend(item) => self.file.extends.push(item),
                _ => {}
            }
        }
        Ok(())
    }

    fn declaration(&mut self, block_kind: BlockKind) -> ParseResult<Declaration> {
        let index = self.declarations;
        self.declarations += 1;
        if self.tokenizer.take_if(b';')? {
            return Ok(Declaration::Done);
        }
        let at = self.tokenizer.position();
        let word = self.tokenizer.word()?;
        let is_nesting = matches!(block_kind, BlockKind::File | BlockKind::Message);
        match word {
            "export" | "local"
                if is_nesting && self.tokenizer.is_at_word(&["message", "enum"]) && self.file.is_edition() =>
            {
                self.type_with_visibility(if word == "export" { "export" } else { "local" })
            }
            "package" | "import" | "syntax" | "edition" if block_kind == BlockKind::File => {
                self.header_statement(word, at, index)
            }
            "option" => {
                let option = options::option(&mut self.tokenizer, b'=')?;
                self.tokenizer.expect_byte(b';')?;
                Ok(Declaration::Option(option))
            }
            "reserved" => Ok(Declaration::Reserved(self.reserved()?)),
            "message" if is_nesting => Ok(Declaration::Type(Type::Message(self.message()?))),
            "enum" if is_nesting => Ok(Declaration::Type(Type::Enum(self.enumeration()?))),
            "extend" if is_nesting => Ok(Declaration::Extend(self.extend()?)),
            "service" if block_kind == BlockKind::File => Ok(Declaration::Service(self.service()?)),
            "rpc" if block_kind == BlockKind::Service => Ok(Declaration::Method(self.method()?)),
            "oneof" if block_kind == BlockKind::Message => Ok(Declaration::Oneof(self.oneof()?)),
            "extensions" if block_kind == BlockKind::Message => Ok(Declaration::Extensions(self.extensions()?)),
            _ if matches!(block_kind, BlockKind::Message | BlockKind::Extend) => self.field(word, at),
            _ if block_kind == BlockKind::Enum => Ok(Declaration::Constant(self.constant(word, at)?)),
            _ => self.tokenizer.error_at(at, &format!("{word} is not expected here")),
        }
    }

    fn type_with_visibility(&mut self, visibility: &'static str) -> ParseResult<Declaration> {
        let visibility = Some(visibility);
        Ok(Declaration::Type(match self.tokenizer.word()? {
            "message" => Type::Message(Message { visibility, ..self.message()? }),
            _ => Type::Enum(Enum { visibility, ..self.enumeration()? }),
        }))
    }

    /// Parses a `package`, `import`, `syntax` or `edition` statement.
    fn header_statement(&mut self, word: &str, at: usize, index: usize) -> ParseResult<Declaration> {
        match word {
            "package" => {
                let first = self.tokenizer.name()?;
                let package = self.tokenizer.dotted_name(&first)?;
                self.tokenizer.scope_bytes = package.len();
                self.file.package = Some(package);
            }
            "import" => self.import(at)?,
            _ => {
                if self.file.syntax.is_some() || index > 0 {
                    return self.tokenizer.error_at(at, &format!("{word} must be the first declaration in the file"));
                }
                self.tokenizer.expect_byte(b'=')?;
                let name = self.tokenizer.quoted()?;
                self.file.syntax = match (word, name.as_str()) {
                    ("syntax", "proto2") => Some(Syntax::Proto2),
                    ("syntax", "proto3") => Some(Syntax::Proto3),
                    ("syntax", other) => {
                        return self
                            .tokenizer
                            .error_at(at, &format!("the syntax must be proto2 or proto3, not {other}"));
                    }
                    (_, year) => Syntax::edition(year),
                };
                if self.file.syntax.is_none() {
                    return self
                        .tokenizer
                        .error_at(at, &format!("the edition must be one of {EDITIONS:?}, not {name}"));
                }
            }
        }
        self.tokenizer.expect_byte(b';')?;
        Ok(Declaration::Done)
    }

    fn import(&mut self, at: usize) -> ParseResult<()> {
        self.spend::<String>()?;
        let kind = if self.tokenizer.is_at_quote()? { "" } else { self.tokenizer.word()? };
        let path = import_path(&self.tokenizer.quoted()?);
        match kind {
            "" => self.file.imports.push(path),
            "public" => self.file.public_imports.push(path),
            "weak" => self.file.weak_imports.push(path),
            "option" => self.file.option_imports.push(path),
            _ => return self.tokenizer.error_at(at, "expected a quoted path"),
        }
        Ok(())
    }

    /// Reads declarations up to the closing brace.
    fn block(&mut self, block_kind: BlockKind, mut on_declaration: impl FnMut(Declaration)) -> ParseResult<()> {
        self.tokenizer.expect_byte(b'{')?;
        while !self.tokenizer.take_if(b'}')? {
            on_declaration(self.declaration(block_kind)?);
        }
        Ok(())
    }

    fn message(&mut self) -> ParseResult<Message> {
        let name = self.tokenizer.name()?;
        self.message_body(name)
    }

    /// Parses the body of a message or a group. All recursion of the parser passes through here.
    fn message_body(&mut self, name: String) -> ParseResult<Message> {
        if self.depth == DEPTH_MAX {
            return self.tokenizer.error(&format!("messages are nested more than {DEPTH_MAX} levels deep"));
        }
        self.depth += 1;
        self.tokenizer.scope_bytes += name.len() + 1;
        // Charge the budget for the full name twice, because the message's layout (`message_layout.rs`) stores it twice.
        self.tokenizer.spend(size_of::<Group>() + NAMES_BYTES + 2 * self.tokenizer.scope_bytes)?;
        let mut message = Message { name, ..Message::default() };
        self.block(BlockKind::Message, |declaration| match declaration {
            Declaration::Field(item) => message.fields.push(item),
            Declaration::Oneof(item) => message.oneofs.push(item),
            Declaration::Group(item) => message.groups.push(item),
            Declaration::Type(item) => message.types.push(item),
            Declaration::Extensions(item) => message.extensions.push(item),
            Declaration::Option(item) => message.options.push(item),
            Declaration::Extend(item) => message.extends.push(item),
            Declaration::Reserved(item) => message.reserved.push(item),
            _ => {}
        })?;
        self.depth -= 1;
        self.tokenizer.scope_bytes -= message.name.len() + 1;
        message.shrink_to_fit();
        Ok(message)
    }

    fn extend(&mut self) -> ParseResult<Extend> {
        self.spend::<Extend>()?;
        let first = self.tokenizer.name()?;
        let mut extend = Extend { name: self.tokenizer.dotted_name(&first)?, fields: Vec::new(), groups: Vec::new() };
        let keeps_groups = self.file.dialect == Dialect::Protoc;
        self.block(BlockKind::Extend, |declaration| match declaration {
            Declaration::Field(item) => extend.fields.push(item),
            Declaration::Group(item) if keeps_groups => extend.groups.push(item),
            _ => {}
        })?;
        extend.fields.shrink_to_fit();
        extend.groups.shrink_to_fit();
        Ok(extend)
    }

    fn service(&mut self) -> ParseResult<Service> {
        self.spend::<Service>()?;
        let name = self.tokenizer.name()?;
        let mut service = Service { name, methods: Vec::new(), options: Vec::new() };
        self.block(BlockKind::Service, |declaration| match declaration {
            Declaration::Method(item) => service.methods.push(item),
            Declaration::Option(item) => service.options.push(item),
            _ => {}
        })?;
        service.methods.shrink_to_fit();
        service.options.shrink_to_fit();
        Ok(service)
    }

    fn enumeration(&mut self) -> ParseResult<Enum> {
        self.spend::<Type>()?;
        let name = self.tokenizer.name()?;
        let mut enum_type =
            Enum { visibility: None, name, options: Vec::new(), constants: Vec::new(), reserved: Vec::new() };
        self.block(BlockKind::Enum, |declaration| match declaration {
            Declaration::Constant(item) => enum_type.constants.push(item),
            Declaration::Option(item) => enum_type.options.push(item),
            Declaration::Reserved(item) => enum_type.reserved.push(item),
            _ => {}
        })?;
        enum_type.constants.shrink_to_fit();
        enum_type.options.shrink_to_fit();
        Ok(enum_type)
    }

    fn constant(&mut self, name: &str, at: usize) -> ParseResult<EnumValue> {
        self.spend::<EnumValue>()?;
        self.reject_leading_digit(name, at)?;
        self.tokenizer.expect_byte(b'=')?;
        let number = self.tokenizer.number()?;
        let options = options::list(&mut self.tokenizer)?;
        self.tokenizer.expect_byte(b';')?;
        Ok(EnumValue { name: name.to_owned(), number, options })
    }

    fn reject_leading_digit(&self, name: &str, at: usize) -> ParseResult<()> {
        if name.starts_with(|first: char| first.is_ascii_digit()) {
            return self.tokenizer.error_at(at, "names cannot start with a digit");
        }
        Ok(())
    }

    fn method(&mut self) -> ParseResult<Method> {
        self.spend::<Method>()?;
        let name = self.tokenizer.name()?;
        let (request, is_request_stream) = self.method_type()?;
        let at = self.tokenizer.position();
        if self.tokenizer.word()? != "returns" {
            return self.tokenizer.error_at(at, "expected the keyword returns");
        }
        let (response, is_response_stream) = self.method_type()?;
        let mut options = Vec::new();
        if self.tokenizer.peek()? == b'{' {
            self.block(BlockKind::Method, |declaration| {
                if let Declaration::Option(item) = declaration {
                    options.push(item);
                }
            })?;
        } else {
            self.tokenizer.expect_byte(b';')?;
        }
        options.shrink_to_fit();
        Ok(Method { name, request, response, is_request_stream, is_response_stream, options })
    }

    fn method_type(&mut self) -> ParseResult<(String, bool)> {
        self.tokenizer.expect_byte(b'(')?;
        let word = self.tokenizer.word()?;
        let is_stream = word == "stream";
        let word = if is_stream { self.tokenizer.word()? } else { word };
        let type_name = self.data_type(word, 0)?;
        self.tokenizer.expect_byte(b')')?;
        Ok((type_name, is_stream))
    }

    /// Parses a scalar, named or map type, whose first word is already consumed.
    fn data_type(&mut self, word: &str, depth: usize) -> ParseResult<String> {
        if word != "map" || self.tokenizer.peek()? != b'<' {
            return self.tokenizer.dotted_name(word);
        }
        let at = self.tokenizer.position();
        if depth == DEPTH_MAX {
            return self.tokenizer.error("maps are nested too deeply");
        }
        self.tokenizer.expect_byte(b'<')?;
        let word = self.tokenizer.word()?;
        let key = self.data_type(word, depth + 1)?;
        if !is_map_key(&key) {
            return self.tokenizer.error_at(at, &format!("{key} is not a valid map key type"));
        }
        self.tokenizer.expect_byte(b',')?;
        let word = self.tokenizer.word()?;
        let value = self.data_type(word, depth + 1)?;
        self.tokenizer.expect_byte(b'>')?;
        Ok(format!("map<{key}, {value}>"))
    }

    fn field(&mut self, word: &str, at: usize) -> ParseResult<Declaration> {
        let label = match word {
            "required" if self.file.syntax == Some(Syntax::Proto3) => {
                return self.tokenizer.error_at(at, "proto3 does not allow required fields");
            }
            "required" => Some(Label::Required),
            "optional" => Some(Label::Optional),
            "repeated" => Some(Label::Repeated),
            _ => None,
        };
        let is_map = word == "map" && self.tokenizer.peek()? == b'<';
        if label.is_none() && matches!(self.file.syntax, None | Some(Syntax::Proto2)) && !is_map {
            let reason = format!(
                "{word} must be preceded by optional, required or repeated, unless the file declares syntax = \
                     \"proto3\""
            );
            return self.tokenizer.error_at(at, &reason);
        }
        let word = if label.is_some() { self.tokenizer.word()? } else { word };
        let type_name = self.data_type(word, 0)?;
        if label.is_some() && type_name.starts_with("map<") {
            return self.tokenizer.error_at(at, "a map field cannot have a label");
        }
        if type_name == "group" {
            return Ok(Declaration::Group(self.group(label)?));
        }
        Ok(Declaration::Field(self.field_after_type(label, type_name)?))
    }

    fn field_after_type(&mut self, label: Option<Label>, type_name: String) -> ParseResult<Field> {
        let at = self.tokenizer.position();
        self.spend::<Field>()?;
        if type_name.starts_with("map<") {
            // Charge the memory budget extra for a map field, because descriptors and payload layouts later expand it
            // to a message with two fields and an option.
            self.spend::<[Field; 5]>()?;
        }
        let name = self.tokenizer.name()?;
        self.reject_leading_digit(&name, at)?;
        self.tokenizer.expect_byte(b'=')?;
        let number = self.tokenizer.number()?;
        let at = self.tokenizer.position();
        let mut options = options::list(&mut self.tokenizer)?;
        let takes_custom = self.file.dialect == Dialect::Confluent;
        let mut take_pseudo_option = |name: &str| -> ParseResult<Option<Value>> {
            let mut found = None;
            for option in options.extract_if(.., |option| option.name == name && (takes_custom || !option.is_custom)) {
                if option.value.as_bytes().is_none() {
                    return self.tokenizer.error_at(at, &format!("{name} must have a single scalar value"));
                }
                found = Some(option.value);
            }
            Ok(found)
        };
        let default = take_pseudo_option("default")?.map(Box::new);
        let json_name = take_pseudo_option("json_name")?;
        let json_name =
            json_name.as_ref().and_then(Value::as_bytes).map(|name| String::from_utf8_lossy(name).into_owned());
        self.tokenizer.expect_byte(b';')?;
        Ok(Field { label, type_name, name, number, default, json_name, options })
    }

    fn group(&mut self, label: Option<Label>) -> ParseResult<Group> {
        let name = self.tokenizer.word()?.to_owned();
        self.tokenizer.expect_byte(b'=')?;
        let number = self.tokenizer.number()?;
        let options = options::list(&mut self.tokenizer)?;
        Ok(Group { label, number, options, body: Type::Message(self.message_body(name)?) })
    }

    fn oneof(&mut self) -> ParseResult<Oneof> {
        self.spend::<Oneof>()?;
        let name = self.tokenizer.name()?;
        let mut oneof = Oneof { name, fields: Vec::new(), groups: Vec::new(), options: Vec::new() };
        self.tokenizer.expect_byte(b'{')?;
        while !self.tokenizer.take_if(b'}')? {
            let word = self.tokenizer.word()?;
            match self.data_type(word, 0)?.as_str() {
                "group" => oneof.groups.push(self.group(None)?),
                "option" => {
                    oneof.options.push(options::option(&mut self.tokenizer, b'=')?);
                    self.tokenizer.expect_byte(b';')?;
                }
                type_name => oneof.fields.push(self.field_after_type(None, type_name.to_owned())?),
            }
        }
        oneof.fields.shrink_to_fit();
        oneof.groups.shrink_to_fit();
        oneof.options.shrink_to_fit();
        Ok(oneof)
    }

    fn reserved(&mut self) -> ParseResult<Vec<Reserved>> {
        let mut values = Vec::new();
        loop {
            self.tokenizer.spend(RANGE_BYTES)?;
            if self.tokenizer.is_at_quote()? {
                values.push(Reserved::Name(self.tokenizer.quoted()?));
            } else if self.file.is_edition() && !matches!(self.tokenizer.peek()?, b'-' | b'0'..=b'9') {
                values.push(Reserved::Name(self.tokenizer.word()?.to_owned()));
            } else {
                values.push(self.range(b";")?);
            }
            if !self.tokenizer.take_if(b',')? {
                self.tokenizer.expect_byte(b';')?;
                values.shrink_to_fit();
                return Ok(values);
            }
        }
    }

    fn extensions(&mut self) -> ParseResult<Extensions> {
        let mut numbers = Vec::new();
        loop {
            self.tokenizer.spend(RANGE_BYTES)?;
            numbers.push(self.range(b";[")?);
            if !self.tokenizer.take_if(b',')? {
                let (at, spent_bytes) = (self.tokenizer.position(), self.tokenizer.spent_bytes());
                let options = options::list(&mut self.tokenizer)?;
                if numbers.len() > 1 && numbers.len() * options.len() > EXTENSION_OPTIONS_MAX {
                    return self.tokenizer.error_at(at, "these extensions have too many options");
                }
                // Charge for the options once per range, because normalized texts and descriptors repeat them for each
                // range.
                let options_bytes = self.tokenizer.position() - at + self.tokenizer.spent_bytes() - spent_bytes;
                self.tokenizer.spend(options_bytes.saturating_mul(numbers.len() - 1))?;
                numbers.shrink_to_fit();
                self.tokenizer.expect_byte(b';')?;
                return Ok(Extensions { numbers, options });
            }
        }
    }

    /// Parses a number or a range.
    fn range(&mut self, ends: &[u8]) -> ParseResult<Reserved> {
        let first = self.tokenizer.number()?;
        let next = self.tokenizer.peek()?;
        if next == b',' || ends.contains(&next) {
            return Ok(Reserved::Number(first));
        }
        let at = self.tokenizer.position();
        if self.tokenizer.word()? != "to" {
            return self.tokenizer.error_at(at, "expected a comma, a semicolon or the keyword to");
        }
        let last = if self.tokenizer.is_at_word(&["max"]) {
            self.tokenizer.word().map(|_| FIELD_NUMBER_MAX)?
        } else {
            self.tokenizer.number()?
        };
        Ok(Reserved::Range(first, last))
    }
}

/// Whether Java's library accepts the type as a map key.
pub(super) fn is_map_key(type_name: &str) -> bool {
    is_scalar(type_name) && !matches!(type_name, "bytes" | "double" | "float")
}

/// Whether the type is a built-in scalar.
pub(super) fn is_scalar(type_name: &str) -> bool {
    matches!(
        type_name,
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

/// Removes empty and `.` segments from an import path, to match how the Java Protobuf parser normalizes the path.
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
