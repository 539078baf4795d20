//! The symbol table: resolves type and extension names relative to the scope in which they are used.

use super::model::{Extend, Field, File, Message, Type};
use super::well_known_files;
use std::collections::HashMap;
use std::sync::LazyLock;

/// A node in the symbol table: a package, message, enum, field or extension.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Scope(usize);

/// A type and the file that declares it.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResolvedType<'a> {
    pub(super) definition: &'a Type,
    pub(super) file: &'a File,
}

#[derive(Clone)]
struct SymbolEntry<'a> {
    parent: Option<Scope>,
    name: &'a str,
    resolved_type: Option<ResolvedType<'a>>,
    extension: Option<&'a Field>,
    field: Option<&'a Field>,
}

/// All names visible to a file. Well-known types are visible without an import.
#[derive(Clone)]
pub(super) struct SymbolTable<'a> {
    entries: Vec<SymbolEntry<'a>>,
    children: HashMap<(Scope, &'a str), Scope>,
}

static WELL_KNOWN: LazyLock<SymbolTable<'static>> = LazyLock::new(|| SymbolTable::well_known(|_| true));

impl<'a> SymbolTable<'a> {
    /// Builds the table for `file` and its imports.
    pub(super) fn new(file: &'a File, imports: &'a [(String, File)]) -> SymbolTable<'a> {
        let is_replaced = |path: &str| imports.iter().any(|(name, _)| name == path);
        let mut symbols = if well_known_files::files().iter().any(|(path, _)| is_replaced(path)) {
            SymbolTable::well_known(|path| !is_replaced(path))
        } else {
            WELL_KNOWN.clone()
        };
        for (_, file) in imports {
            symbols.add_file(file);
        }
        symbols.add_file(file);
        symbols
    }

    fn well_known(is_wanted: impl Fn(&str) -> bool) -> SymbolTable<'static> {
        let root = SymbolEntry { parent: None, name: "", resolved_type: None, extension: None, field: None };
        let mut symbols = SymbolTable { entries: vec![root], children: HashMap::new() };
        well_known_files::files()
            .iter()
            .filter(|(path, _)| is_wanted(path))
            .for_each(|(_, file)| symbols.add_file(file));
        symbols
    }

    fn add_file(&mut self, file: &'a File) {
        let package = self.add(Scope(0), file.package.as_deref().unwrap_or_default());
        self.add_extensions(package, &file.extends);
        self.add_types(package, &file.types, file);
        for group in file.extends.iter().flat_map(|extend| &extend.groups) {
            self.add_types(package, std::slice::from_ref(&group.body), file);
        }
    }

    fn add_types(&mut self, parent: Scope, types: &'a [Type], file: &'a File) {
        for definition in types {
            let scope = self.add(parent, definition.name());
            self.entries[scope.0].resolved_type = Some(ResolvedType { definition, file });
            if let Type::Message(message) = definition {
                for field in message.all_fields() {
                    let field_scope = self.add(scope, &field.name);
                    self.entries[field_scope.0].field.get_or_insert(field);
                }
                self.add_extensions(scope, &message.extends);
                self.add_types(scope, &message.types, file);
                message.all_groups().for_each(|group| self.add_types(scope, std::slice::from_ref(&group.body), file));
            }
        }
    }

    fn add_extensions(&mut self, parent: Scope, extends: &'a [Extend]) {
        for field in extends.iter().flat_map(|extend| &extend.fields) {
            let scope = self.add(parent, &field.name);
            self.entries[scope.0].extension = Some(field);
        }
    }

    fn add(&mut self, parent: Scope, name: &'a str) -> Scope {
        if name.is_empty() {
            return parent;
        }
        name.split('.').fold(parent, |parent, part| {
            *self.children.entry((parent, part)).or_insert_with(|| {
                self.entries.push(SymbolEntry {
                    parent: Some(parent),
                    name: part,
                    resolved_type: None,
                    extension: None,
                    field: None,
                });
                Scope(self.entries.len() - 1)
            })
        })
    }

    /// Returns the scope of a file's package.
    pub(super) fn package(&self, file: &File) -> Scope {
        let package = file.package.as_deref().filter(|package| !package.is_empty());
        package.and_then(|package| self.lookup_child(Scope(0), package)).unwrap_or(Scope(0))
    }

    /// Looks up a name in `parent`, without searching enclosing scopes.
    pub(super) fn lookup_child(&self, parent: Scope, name: &str) -> Option<Scope> {
        name.split('.').try_fold(parent, |parent, part| self.children.get(&(parent, part)).copied())
    }

    fn find(&self, from: Scope, name: &str, is_wanted: impl Fn(&SymbolEntry<'a>) -> bool) -> Option<Scope> {
        let (mut next, name) = match name.strip_prefix('.') {
            Some(name) => (Some(Scope(0)), name),
            None => (Some(from), name),
        };
        while let Some(parent) = next {
            if let Some(scope) = self.lookup_child(parent, name).filter(|scope| is_wanted(&self.entries[scope.0])) {
                return Some(scope);
            }
            next = self.entries[parent.0].parent;
        }
        None
    }

    /// Resolves a type name, searching outward from `from`.
    pub(super) fn resolve(&self, from: Scope, name: &str) -> Option<(Scope, ResolvedType<'a>)> {
        let scope = self.find(from, name, |entry| entry.resolved_type.is_some())?;
        Some((scope, self.entries[scope.0].resolved_type?))
    }

    /// Resolves an extension name, searching outward from `from`.
    pub(super) fn resolve_extension(&self, from: Scope, name: &str) -> Option<(Scope, &'a Field)> {
        let scope = self.find(from, name, |entry| entry.extension.is_some())?;
        Some((scope, self.entries[scope.0].extension?))
    }

    /// Looks up a field of a message.
    pub(super) fn field(&self, message: Scope, name: &str) -> Option<&'a Field> {
        self.lookup_child(message, name).and_then(|scope| self.entries[scope.0].field)
    }

    /// The package or message that declares a name.
    pub(super) fn parent(&self, scope: Scope) -> Scope {
        self.entries[scope.0].parent.unwrap_or(scope)
    }

    /// Returns the message that a scope represents, if any.
    pub(super) fn message(&self, scope: Scope) -> Option<&'a Message> {
        self.entries[scope.0].resolved_type?.definition.as_message()
    }

    /// Whether `full_name`, written in the scope `from` without a leading dot, would be misresolved by protoc because
    /// an inner declaration shadows its first component.
    pub(super) fn is_shadowed(&self, from: Scope, full_name: &str) -> bool {
        let first = full_name.split('.').next().unwrap_or_default();
        let scopes = std::iter::successors(Some(from), |scope| self.entries[scope.0].parent);
        scopes.filter(|scope| *scope != Scope(0)).filter_map(|scope| self.lookup_child(scope, first)).any(|child| {
            let entry = &self.entries[child.0];
            first == full_name || entry.field.is_none() && entry.extension.is_none()
        })
    }

    /// Returns the full name, without a leading dot.
    pub(super) fn full_name(&self, scope: Scope) -> String {
        let mut parts = Vec::new();
        let mut next = Some(scope);
        while let Some(scope) = next {
            let entry = &self.entries[scope.0];
            parts.push(entry.name);
            next = entry.parent;
        }
        parts.pop();
        parts.reverse();
        parts.join(".")
    }
}
