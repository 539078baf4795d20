//! The type graph of a schema. Types refer to each other by index, so cycles are possible.

use super::names::Name;
use crate::json_parser::{Value, members_heap_bytes};
use crate::memory_budget::{allocation_bytes, vec_bytes};
use ordered::OrderBy;
use std::ops::{Index, IndexMut};

/// An index into [`Types`].
pub(super) type TypeId = usize;

/// All types of a schema and its imports.
#[derive(Clone, Debug, Default)]
pub(super) struct Types(Vec<Type>);

/// A type and its custom properties.
#[derive(Clone, Debug)]
pub(super) struct Type {
    pub(super) kind: TypeKind,
    /// Custom properties in source order, including logical types.
    pub(super) properties: Vec<(String, Value)>,
}

#[derive(Clone, Debug)]
pub(super) enum TypeKind {
    Primitive(Primitive),
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Box<Record>),
    Enum(Box<Enum>),
    Fixed(Box<Fixed>),
    /// A forward reference to a named type. No such reference is reachable once parsing has finished.
    Reference(Box<Reference>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Primitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

/// The attributes common to records, enums and fixed types.
#[derive(Clone, Debug)]
pub(super) struct NamedAttributes {
    pub(super) name: Name,
    pub(super) doc: Option<String>,
    pub(super) aliases: Vec<Name>,
}

#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) named: NamedAttributes,
    /// Whether the record is declared as `error`, as in Avro protocols.
    pub(super) is_error: bool,
    pub(super) fields: Vec<Field>,
    /// The id of the first type that is defined inside the record. The nested types have the ids from here up to the
    /// record's own id.
    pub(super) first_nested: TypeId,
    /// How many fields have no default.
    pub(super) required: usize,
    /// Field indexes, sorted by field name.
    by_name: Vec<u32>,
}

#[derive(Clone, Debug)]
pub(super) struct Enum {
    pub(super) named: NamedAttributes,
    pub(super) symbols: Vec<String>,
    pub(super) default: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Fixed {
    pub(super) named: NamedAttributes,
    pub(super) size: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Reference {
    pub(super) full_name: String,
    /// The location of the reference, for error messages.
    pub(super) location: String,
}

#[derive(Clone, Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) type_id: TypeId,
    pub(super) doc: Option<String>,
    pub(super) default: Option<Value>,
    pub(super) order: Order,
    pub(super) aliases: Vec<String>,
    pub(super) properties: Vec<(String, Value)>,
}

/// The sort order of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Ascending,
    Descending,
    Ignore,
}

impl Types {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn add(&mut self, kind: TypeKind, properties: Vec<(String, Value)>) -> TypeId {
        self.0.push(Type { kind, properties });
        self.0.len() - 1
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.0.shrink_to_fit();
    }

    pub(super) fn heap_bytes(&self) -> usize {
        vec_bytes(&self.0) + self.0.iter().map(Type::heap_bytes).sum::<usize>()
    }
}

fn texts_bytes<'a>(texts: impl IntoIterator<Item = &'a String>) -> usize {
    texts.into_iter().map(|text| allocation_bytes(text.capacity())).sum()
}

impl NamedAttributes {
    fn heap_bytes(&self) -> usize {
        let names = std::iter::once(&self.name).chain(&self.aliases).map(|name| allocation_bytes(name.full().len()));
        names.sum::<usize>() + vec_bytes(&self.aliases) + texts_bytes(&self.doc)
    }
}

impl Field {
    fn heap_bytes(&self) -> usize {
        let texts = texts_bytes(std::iter::once(&self.name).chain(&self.doc).chain(&self.aliases));
        let default = self.default.as_ref().map_or(0, Value::heap_bytes);
        texts + vec_bytes(&self.aliases) + default + members_heap_bytes(&self.properties)
    }
}

impl Index<TypeId> for Types {
    type Output = Type;

    fn index(&self, id: TypeId) -> &Type {
        &self.0[id]
    }
}

impl IndexMut<TypeId> for Types {
    fn index_mut(&mut self, id: TypeId) -> &mut Type {
        &mut self.0[id]
    }
}

impl Type {
    /// The heap memory of the type, without the other types that it contains.
    pub(super) fn heap_bytes(&self) -> usize {
        let kind_bytes = match &self.kind {
            TypeKind::Primitive(_) | TypeKind::Array(_) | TypeKind::Map(_) => 0,
            TypeKind::Union(branches) => vec_bytes(branches),
            TypeKind::Record(record) => {
                let fields: usize = record.fields.iter().map(Field::heap_bytes).sum();
                allocation_bytes(size_of::<Record>()) + vec_bytes(&record.fields) + vec_bytes(&record.by_name) + fields
            }
            TypeKind::Enum(enum_type) => {
                let texts = texts_bytes(enum_type.symbols.iter().chain(&enum_type.default));
                allocation_bytes(size_of::<Enum>()) + vec_bytes(&enum_type.symbols) + texts
            }
            TypeKind::Fixed(_) => allocation_bytes(size_of::<Fixed>()),
            TypeKind::Reference(reference) => {
                allocation_bytes(size_of::<Reference>()) + texts_bytes([&reference.full_name, &reference.location])
            }
        };
        kind_bytes + self.named().map_or(0, NamedAttributes::heap_bytes) + members_heap_bytes(&self.properties)
    }

    /// The type's name and related attributes, if it is a record, an enum or a fixed.
    pub(super) fn named(&self) -> Option<&NamedAttributes> {
        match &self.kind {
            TypeKind::Record(record) => Some(&record.named),
            TypeKind::Enum(enum_type) => Some(&enum_type.named),
            TypeKind::Fixed(fixed) => Some(&fixed.named),
            _ => None,
        }
    }

    /// The name that identifies the type within a union.
    pub(super) fn full_name(&self) -> &str {
        self.named().map_or_else(|| self.keyword(), |named| named.name.full())
    }

    /// The Avro type keyword, such as `record` or `int`.
    pub(super) fn keyword(&self) -> &'static str {
        match &self.kind {
            TypeKind::Primitive(primitive) => primitive.name(),
            TypeKind::Array(_) => "array",
            TypeKind::Map(_) => "map",
            TypeKind::Union(_) => "union",
            TypeKind::Record(_) | TypeKind::Reference(_) => "record",
            TypeKind::Enum(_) => "enum",
            TypeKind::Fixed(_) => "fixed",
        }
    }

    /// Returns a property if its value is a string.
    pub(super) fn text_property(&self, name: &str) -> Option<&str> {
        self.property(name)?.as_str()
    }

    pub(super) fn property(&self, name: &str) -> Option<&Value> {
        self.properties.iter().find(|(other, _)| other == name).map(|(_, value)| value)
    }
}

impl Record {
    pub(super) fn new(named: NamedAttributes, is_error: bool, fields: Vec<Field>, first_nested: TypeId) -> Record {
        let required = fields.iter().filter(|field| field.default.is_none()).count();
        let mut by_name: Vec<u32> = (0..).take(fields.len()).collect();
        by_name.order_by(|&a, &b| fields[a as usize].name.cmp(&fields[b as usize].name));
        Record { named, is_error, fields, first_nested, required, by_name }
    }

    pub(super) fn field(&self, name: &str) -> Option<&Field> {
        let at = self.by_name.binary_search_by(|&at| self.fields[at as usize].name.as_str().cmp(name)).ok()?;
        self.fields.get(self.by_name[at] as usize)
    }
}

impl Primitive {
    const ALL: [Primitive; 8] = [
        Primitive::Null,
        Primitive::Boolean,
        Primitive::Int,
        Primitive::Long,
        Primitive::Float,
        Primitive::Double,
        Primitive::Bytes,
        Primitive::String,
    ];

    pub(super) fn from_name(name: &str) -> Option<Primitive> {
        Primitive::ALL.into_iter().find(|primitive| primitive.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Primitive::Null => "null",
            Primitive::Boolean => "boolean",
            Primitive::Int => "int",
            Primitive::Long => "long",
            Primitive::Float => "float",
            Primitive::Double => "double",
            Primitive::Bytes => "bytes",
            Primitive::String => "string",
        }
    }
}

impl Order {
    pub(super) fn from_name(name: &str) -> Option<Order> {
        [Order::Ascending, Order::Descending, Order::Ignore]
            .into_iter()
            .find(|order| order.name().eq_ignore_ascii_case(name))
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Order::Ascending => "ascending",
            Order::Descending => "descending",
            Order::Ignore => "ignore",
        }
    }
}
