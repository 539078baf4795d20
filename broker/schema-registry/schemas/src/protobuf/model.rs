//! The model of a `.proto` file. As in Java's library, declarations are grouped by kind and kept in source order.

use std::collections::HashMap;

/// The highest field number, which `max` stands for in a range.
pub(super) const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;
pub(super) const EDITIONS: [u16; 2] = [2023, 2024];
/// The members of a message literal (an option value in braces) are indexed by name only when there are more than this
/// many.
const LINEAR_SEARCH_MAX: usize = 8;

/// The rules used to parse and print a file: protoc's or Confluent's. They differ only where Confluent prints text that
/// is invalid or changes the file's meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Dialect {
    /// The printed text has the same meaning to protoc as the source.
    #[default]
    Protoc,
    /// Reproduces the text that Confluent's registry and earlier releases of Ottla store, defects included. Used only
    /// to find the ID that one of those registries gave to a schema.
    Confluent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    Proto2,
    Proto3,
    /// An edition, by year.
    Edition(u16),
}

impl Syntax {
    pub(super) fn name(self) -> &'static str {
        match self {
            Syntax::Proto2 => "proto2",
            Syntax::Proto3 => "proto3",
            Syntax::Edition(_) => "editions",
        }
    }

    pub(super) fn edition(year: &str) -> Option<Syntax> {
        year.parse().ok().filter(|year| EDITIONS.contains(year)).map(Syntax::Edition)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct File {
    pub(super) dialect: Dialect,
    pub(super) syntax: Option<Syntax>,
    pub(super) package: Option<String>,
    pub(super) imports: Vec<String>,
    pub(super) public_imports: Vec<String>,
    pub(super) weak_imports: Vec<String>,
    pub(super) option_imports: Vec<String>,
    pub(super) types: Vec<Type>,
    pub(super) services: Vec<Service>,
    pub(super) extends: Vec<Extend>,
    pub(super) options: Vec<ProtoOption>,
}

impl File {
    pub(super) fn is_edition(&self) -> bool {
        matches!(self.syntax, Some(Syntax::Edition(_)))
    }
}

#[derive(Clone, Debug)]
pub(super) enum Type {
    Message(Message),
    Enum(Enum),
}

impl Type {
    pub(super) fn name(&self) -> &str {
        match self {
            Type::Message(message) => &message.name,
            Type::Enum(enum_type) => &enum_type.name,
        }
    }

    pub(super) fn as_message(&self) -> Option<&Message> {
        if let Type::Message(message) = self { Some(message) } else { None }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Message {
    /// The `export` or `local` keyword before the declaration, if there is one.
    pub(super) visibility: Option<&'static str>,
    pub(super) name: String,
    pub(super) types: Vec<Type>,
    pub(super) options: Vec<ProtoOption>,
    pub(super) reserved: Vec<Vec<Reserved>>,
    pub(super) fields: Vec<Field>,
    pub(super) oneofs: Vec<Oneof>,
    pub(super) extensions: Vec<Extensions>,
    pub(super) groups: Vec<Group>,
    pub(super) extends: Vec<Extend>,
}

impl Message {
    /// All fields, including those in oneofs.
    pub(super) fn all_fields(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().chain(self.oneofs.iter().flat_map(|oneof| &oneof.fields))
    }

    /// All proto2 `group` fields, including those in oneofs and `extend` blocks.
    pub(super) fn all_groups(&self) -> impl Iterator<Item = &Group> {
        let in_oneofs = self.oneofs.iter().flat_map(|oneof| &oneof.groups);
        self.groups.iter().chain(in_oneofs).chain(self.extends.iter().flat_map(|extend| &extend.groups))
    }

    /// Whether the message has the `map_entry` option, which marks the key-value message that protoc generates for a
    /// map field.
    pub(super) fn is_map_entry(&self) -> bool {
        let map_entry_option = self.options.iter().rfind(|option| option.name.trim_start_matches('.') == "map_entry");
        matches!(map_entry_option.map(|option| &option.value), Some(Value::Identifier(word) | Value::Text(word)) if word.eq_ignore_ascii_case("true"))
    }

    /// Frees spare capacity. A `Vec` initially reserves four items, and most of a message's lists hold one or two.
    pub(super) fn shrink_to_fit(&mut self) {
        self.types.shrink_to_fit();
        self.options.shrink_to_fit();
        self.reserved.shrink_to_fit();
        self.fields.shrink_to_fit();
        self.oneofs.shrink_to_fit();
        self.extensions.shrink_to_fit();
        self.groups.shrink_to_fit();
        self.extends.shrink_to_fit();
    }

    pub(super) fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name == name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Label {
    Optional,
    Required,
    Repeated,
}

impl Label {
    pub(super) fn name(self) -> &'static str {
        match self {
            Label::Optional => "optional",
            Label::Required => "required",
            Label::Repeated => "repeated",
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Field {
    pub(super) label: Option<Label>,
    /// The field's type as written: a scalar, a type name, or `map<key, value>`.
    pub(super) type_name: String,
    pub(super) name: String,
    pub(super) number: i32,
    /// The field's default value, which is never a list or a message.
    pub(super) default: Option<Box<Value>>,
    pub(super) json_name: Option<String>,
    pub(super) options: Vec<ProtoOption>,
}

impl Field {
    pub(super) fn is_required(&self) -> bool {
        self.label == Some(Label::Required) || feature(&self.options, "field_presence") == Some("LEGACY_REQUIRED")
    }
}

/// Returns the value that the options set for a Protobuf Editions feature, whichever option syntax they use.
pub(super) fn feature<'a>(options: &'a [ProtoOption], name: &str) -> Option<&'a str> {
    options.iter().filter(|option| !option.is_custom).find_map(|option| {
        match (option.name.strip_prefix("features")?, &option.value) {
            ("", Value::Map(members)) => members.get(name)?.as_text(),
            ("", Value::SubField(part)) if part.name == name => part.value.as_text(),
            (rest, value) if rest.strip_prefix('.') == Some(name) => value.as_text(),
            _ => None,
        }
    })
}

#[derive(Clone, Debug)]
pub(super) struct Oneof {
    pub(super) name: String,
    pub(super) fields: Vec<Field>,
    pub(super) groups: Vec<Group>,
    pub(super) options: Vec<ProtoOption>,
}

#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) label: Option<Label>,
    pub(super) number: i32,
    pub(super) options: Vec<ProtoOption>,
    /// The message that the group declares, with the group's name.
    pub(super) body: Type,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reserved {
    Number(i32),
    /// An inclusive range.
    Range(i32, i32),
    Name(String),
}

#[derive(Clone, Debug)]
pub(super) struct Extensions {
    pub(super) numbers: Vec<Reserved>,
    pub(super) options: Vec<ProtoOption>,
}

/// An `extend` block, which adds fields to another message.
#[derive(Clone, Debug)]
pub(super) struct Extend {
    pub(super) name: String,
    pub(super) fields: Vec<Field>,
    pub(super) groups: Vec<Group>,
}

#[derive(Clone, Debug)]
pub(super) struct Enum {
    /// The `export` or `local` keyword before the declaration, if there is one.
    pub(super) visibility: Option<&'static str>,
    pub(super) name: String,
    pub(super) options: Vec<ProtoOption>,
    pub(super) constants: Vec<EnumValue>,
    pub(super) reserved: Vec<Vec<Reserved>>,
}

#[derive(Clone, Debug)]
pub(super) struct EnumValue {
    pub(super) name: String,
    pub(super) number: i32,
    pub(super) options: Vec<ProtoOption>,
}

#[derive(Clone, Debug)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) methods: Vec<Method>,
    pub(super) options: Vec<ProtoOption>,
}

#[derive(Clone, Debug)]
pub(super) struct Method {
    pub(super) name: String,
    pub(super) request: String,
    pub(super) response: String,
    pub(super) is_request_stream: bool,
    pub(super) is_response_stream: bool,
    pub(super) options: Vec<ProtoOption>,
}

/// An option and its value.
#[derive(Clone, Debug)]
pub(super) struct ProtoOption {
    /// The name, without parentheses.
    pub(super) name: String,
    /// Whether the option is an extension, written in parentheses.
    pub(super) is_custom: bool,
    pub(super) value: Value,
}

impl ProtoOption {
    pub(super) fn new(name: &str, value: Value) -> ProtoOption {
        ProtoOption { name: name.to_owned(), is_custom: false, value }
    }
}

#[derive(Clone, Debug)]
pub(super) enum Value {
    /// A string literal.
    Text(String),
    /// A string literal that is not valid UTF-8 after unescaping.
    Bytes(Vec<u8>),
    Number(String),
    /// A boolean or an enum constant.
    Identifier(String),
    Map(Members),
    List(Vec<Value>),
    /// A sub-field assignment, as in `(name).part = value`.
    SubField(Box<ProtoOption>),
}

impl Value {
    pub(super) fn from_literal(bytes: Vec<u8>) -> Value {
        String::from_utf8(bytes).map_or_else(|error| Value::Bytes(error.into_bytes()), Value::Text)
    }

    /// Returns the text of a string, number or identifier, without quotes.
    pub(super) fn as_text(&self) -> Option<&str> {
        if let Value::Text(text) | Value::Number(text) | Value::Identifier(text) = self { Some(text) } else { None }
    }

    pub(super) fn as_bytes(&self) -> Option<&[u8]> {
        if let Value::Bytes(bytes) = self { Some(bytes) } else { self.as_text().map(str::as_bytes) }
    }
}

/// The members of a message literal, in source order.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    entries: Vec<(String, Value)>,
    index: Option<Box<MemberIndex>>,
}

/// The positions of a message literal's members, by name. It is stored in a `Box`, to keep [`Value`] small.
#[derive(Clone, Debug)]
struct MemberIndex(HashMap<String, usize>);

impl Members {
    fn position(&self, name: &str) -> Option<usize> {
        match &self.index {
            Some(index) => index.0.get(name).copied(),
            None => self.entries.iter().position(|(other, _)| other == name),
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.position(name).map(|at| &self.entries[at].1)
    }

    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut Value> {
        self.position(name).map(|at| &mut self.entries[at].1)
    }

    pub(super) fn set(&mut self, name: String, value: Value) {
        if let Some(earlier) = self.get_mut(&name) {
            *earlier = value;
            return;
        }
        if self.entries.len() < LINEAR_SEARCH_MAX {
            self.entries.reserve_exact(1);
        } else {
            let names = self.entries.iter().map(|(name, _)| name.clone());
            let index = self.index.get_or_insert_with(|| Box::new(MemberIndex(names.zip(0..).collect())));
            index.0.insert(name.clone(), self.entries.len());
        }
        self.entries.push((name, value));
    }

    pub(super) fn entries(&self) -> &[(String, Value)] {
        &self.entries
    }

    pub(super) fn into_entries(self) -> Vec<(String, Value)> {
        self.entries
    }
}

impl FromIterator<(String, Value)> for Members {
    fn from_iter<I: IntoIterator<Item = (String, Value)>>(entries: I) -> Members {
        let mut members = Members::default();
        for (name, value) in entries {
            members.set(name, value);
        }
        members
    }
}
