//! Prints files as Confluent Schema Registry does. The text determines a schema's ID, so not even whitespace may
//! change.

use super::escapes::{escaped, escaped_bytes};
use super::model::{
    Dialect, Enum, EnumValue, Extend, Extensions, FIELD_NUMBER_MAX, Field, File, Group, Label, Members, Message,
    Method, Oneof, ProtoOption, Reserved, Service, Syntax, Type, Value,
};
use super::numbers;
use super::option_merge::{self, OptionScope};
use super::parser::{is_map_key, is_scalar};
use super::symbol_table::{Scope, SymbolTable};
use crate::SchemaError;
use ordered::OrderBy;
use std::borrow::Cow;

/// The maximum output size. Indentation and normalization can greatly expand a small input.
const TEXT_MAX_BYTES: usize = 4 * crate::TEXT_MAX_BYTES;

type WriteResult = Result<(), SchemaError>;

/// The output style.
#[derive(Clone, Copy)]
pub(super) enum Style<'a> {
    /// All declarations, in source order.
    Canonical,
    /// Omits extensions and custom options, except Confluent's own.
    WithoutExtensions,
    /// Confluent's normalized form, which removes cosmetic differences, for example by using fully qualified type
    /// names. Names are resolved in the given symbol table, starting from the given scope.
    Normalized(&'a SymbolTable<'a>, Scope),
}

/// Prints a file.
///
/// # Errors
/// The text is too long, or normalization cannot resolve a type.
pub(super) fn print(file: &File, style: Style<'_>) -> Result<String, SchemaError> {
    let mut printer = Printer {
        text: String::new(),
        indent: 0,
        is_line_start: true,
        style,
        dialect: file.dialect,
        is_edition: file.is_edition(),
    };
    printer.file(file)?;
    printer.check_length()?;
    Ok(printer.text)
}

struct Printer<'a> {
    text: String,
    indent: usize,
    is_line_start: bool,
    style: Style<'a>,
    dialect: Dialect,
    is_edition: bool,
}

impl<'a> Printer<'a> {
    /// Appends text at the current indentation. Empty lines are indented too.
    fn put(&mut self, text: &str) {
        for line in text.split_inclusive('\n') {
            if self.is_line_start {
                self.text.extend(std::iter::repeat_n("  ", self.indent));
            }
            self.text.push_str(line);
            self.is_line_start = line.ends_with('\n');
        }
    }

    fn check_length(&self) -> WriteResult {
        if self.text.len() <= TEXT_MAX_BYTES {
            return Ok(());
        }
        Err(SchemaError(format!("the schema exceeds {TEXT_MAX_BYTES} bytes in its canonical form")))
    }

    /// Prints a section of a block, if it has items: a line break, and then each item.
    fn section<T>(&mut self, items: &[T], mut print: impl FnMut(&mut Printer<'a>, &T) -> WriteResult) -> WriteResult {
        if !items.is_empty() {
            self.put("\n");
        }
        self.indented(|printer| {
            items.iter().try_for_each(|item| {
                print(printer, item)?;
                printer.check_length()
            })
        })
    }

    fn indented(&mut self, print: impl FnOnce(&mut Printer<'a>) -> WriteResult) -> WriteResult {
        self.indent += 1;
        print(self)?;
        self.indent -= 1;
        Ok(())
    }

    fn is_normalized(&self) -> bool {
        matches!(self.style, Style::Normalized(..))
    }

    fn is_protoc_dialect(&self) -> bool {
        self.dialect == Dialect::Protoc
    }

    /// Quotes a path or reserved name. Special characters are escaped only when printing for protoc, because
    /// Confluent's Java library does not escape them.
    fn quoted_name(&self, name: &str) -> String {
        let needs_escapes = self.is_protoc_dialect() && name.contains(['"', '\\', '\n', '\0']);
        format!("\"{}\"", if needs_escapes { escaped(name, self.dialect) } else { name.to_owned() })
    }

    fn visibility(&mut self, visibility: Option<&str>) {
        if let Some(word) = visibility {
            self.put(word);
            self.put(" ");
        }
    }

    fn has_extensions(&self) -> bool {
        !matches!(self.style, Style::WithoutExtensions)
    }

    /// Returns the items, stably sorted by `key` if normalizing.
    fn sorted<'t, T, K: Ord>(&self, items: impl IntoIterator<Item = &'t T>, key: impl Fn(&'t T) -> K) -> Vec<&'t T> {
        let mut sorted: Vec<&T> = items.into_iter().collect();
        if self.is_normalized() {
            sorted.order_by_key(|item| key(item));
        }
        sorted
    }

    /// Runs `print` with names resolved in the scope of the type `name`.
    fn in_scope(&mut self, name: &str, print: impl FnOnce(&mut Printer<'a>) -> WriteResult) -> WriteResult {
        let style = self.style;
        if let Style::Normalized(symbols, scope) = style {
            self.style = Style::Normalized(symbols, symbols.lookup_child(scope, name).unwrap_or(scope));
        }
        print(self)?;
        self.style = style;
        Ok(())
    }

    /// Returns the fully qualified name with a leading dot if normalizing, and otherwise the name as written.
    fn type_name<'t>(&self, name: &'t str) -> Result<Cow<'t, str>, SchemaError> {
        let Style::Normalized(symbols, scope) = self.style else { return Ok(Cow::Borrowed(name)) };
        match symbols.resolve(scope, name) {
            Some((found, _)) => Ok(Cow::Owned(format!(".{}", symbols.full_name(found)))),
            None => Err(SchemaError(format!(
                "{name}, which is used in {}, is neither in the schema nor in its references",
                match symbols.full_name(scope).as_str() {
                    "" => "the file",
                    scope => scope,
                }
            ))),
        }
    }

    fn file(&mut self, file: &File) -> WriteResult {
        match file.syntax {
            Some(Syntax::Edition(year)) => self.put(&format!("edition = \"{year}\";\n")),
            Some(Syntax::Proto2) if self.is_normalized() => {}
            Some(syntax) => self.put(&format!("syntax = \"{}\";\n", syntax.name())),
            None => {}
        }
        if let Some(package) = &file.package {
            self.put(&format!("package {package};\n"));
        }
        let imports: [(&str, &[String]); 4] = [
            ("import", &file.imports),
            ("import public", &file.public_imports),
            ("import weak", if self.is_protoc_dialect() { &file.weak_imports } else { &[] }),
            ("import option", &file.option_imports),
        ];
        if imports.iter().any(|(_, paths)| !paths.is_empty()) {
            self.put("\n");
            imports.into_iter().for_each(|(word, paths)| self.imports(word, paths));
        }
        let options = self.options(&file.options);
        if !options.is_empty() {
            self.put("\n");
            options.iter().for_each(|option| self.option_line(option));
        }
        self.types(&file.types, 0)?;
        self.extends(&file.extends, 0)?;
        if !file.services.is_empty() {
            self.put("\n");
        }
        file.services.iter().try_for_each(|service| self.service(service))
    }

    fn imports(&mut self, word: &str, paths: &[String]) {
        let mut paths = self.sorted(paths, String::as_str);
        if self.is_normalized() {
            paths.dedup();
        }
        for path in paths {
            self.put(&format!("{word} {};\n", self.quoted_name(path)));
        }
    }

    /// Prints messages, then enums. Normalization does not sort them, because a serialized Kafka record identifies its
    /// message type by its index in the file.
    fn types(&mut self, types: &[Type], indent: usize) -> WriteResult {
        let is_entry = |item: &Type| self.is_normalized() && item.as_message().is_some_and(Message::is_map_entry);
        let types: Vec<&Type> = types.iter().filter(|item| !is_entry(item)).collect();
        if types.is_empty() {
            return Ok(());
        }
        self.put("\n");
        self.indent += indent;
        for item in &types {
            if let Type::Message(message) = item {
                self.in_scope(&message.name, |printer| printer.message(message))?;
            }
        }
        for item in &types {
            if let Type::Enum(enum_type) = item {
                self.in_scope(&enum_type.name, |printer| printer.enumeration(enum_type))?;
            }
        }
        self.indent -= indent;
        Ok(())
    }

    fn message(&mut self, message: &Message) -> WriteResult {
        self.visibility(message.visibility);
        self.put(&format!("message {} {{", message.name));
        self.message_body(message)
    }

    /// Prints what follows the opening brace of a message or group.
    fn message_body(&mut self, message: &Message) -> WriteResult {
        self.reserved(&message.reserved)?;
        let options = self.options(&message.options);
        self.section(&options, |printer, option| {
            printer.option_line(option);
            Ok(())
        })?;
        self.fields(&message.fields)?;
        self.oneofs(&message.oneofs)?;
        self.groups(&message.groups)?;
        if self.has_extensions() {
            self.extensions(&message.extensions)?;
        }
        self.extends(&message.extends, 1)?;
        self.types(&message.types, 1)?;
        self.put("}\n");
        Ok(())
    }

    fn reserved(&mut self, reserved: &[Vec<Reserved>]) -> WriteResult {
        let mut reserved = Cow::Borrowed(reserved);
        if self.is_normalized() {
            let mut values: Vec<Vec<Reserved>> = reserved.iter().flatten().map(|value| vec![value.clone()]).collect();
            values.order_by_cached_key(|values| match &values[0] {
                Reserved::Number(number) => (*number, number.to_string()),
                Reserved::Range(first, last) => (*first, format!("{first}..{last}")),
                Reserved::Name(name) => (i32::MAX, name.clone()),
            });
            reserved = Cow::Owned(values);
        }
        self.section(&reserved, |printer, values| {
            printer.put("reserved ");
            printer.numbers(values);
            printer.put(";\n");
            Ok(())
        })
    }

    fn numbers(&mut self, values: &[Reserved]) {
        for (at, value) in values.iter().enumerate() {
            if at > 0 {
                self.put(", ");
            }
            match value {
                Reserved::Number(number) => self.put(&number.to_string()),
                Reserved::Range(first, last) if first == last && self.is_normalized() => self.put(&first.to_string()),
                Reserved::Range(first, last) if *last < FIELD_NUMBER_MAX => self.put(&format!("{first} to {last}")),
                Reserved::Range(first, last)
                    if self.is_protoc_dialect() && (FIELD_NUMBER_MAX + 1..i32::MAX).contains(last) =>
                {
                    self.put(&format!("{first} to {last}"));
                }
                Reserved::Range(first, _) => self.put(&format!("{first} to max")),
                Reserved::Name(name) if self.is_edition && is_identifier(name) => self.put(name),
                Reserved::Name(name) => self.put(&self.quoted_name(name)),
            }
        }
    }

    fn extensions(&mut self, extensions: &[Extensions]) -> WriteResult {
        let mut ranges: Vec<(&[Reserved], &[ProtoOption])> = Vec::new();
        for item in extensions {
            let ranges_per_line = if self.is_normalized() { 1 } else { item.numbers.len() };
            ranges.extend(item.numbers.chunks(ranges_per_line).map(|numbers| (numbers, item.options.as_slice())));
        }
        if self.is_normalized() {
            ranges.order_by_key(|(numbers, _)| match numbers[0] {
                Reserved::Number(first) | Reserved::Range(first, _) => first,
                Reserved::Name(_) => i32::MAX,
            });
        }
        self.section(&ranges, |printer, (numbers, options)| {
            printer.put("extensions ");
            printer.numbers(numbers);
            let options = printer.options(options);
            printer.trailing_options(&options);
            Ok(())
        })
    }

    fn oneofs(&mut self, oneofs: &[Oneof]) -> WriteResult {
        if !self.is_normalized() {
            return self.section(oneofs, Printer::oneof);
        }
        let lowest_number = |oneof: &Oneof| {
            let group_min = oneof.groups.iter().map(|group| group.number).min().filter(|_| self.is_protoc_dialect());
            oneof.fields.iter().map(|field| field.number).min().or(group_min)
        };
        let mut sorted: Vec<&Oneof> = oneofs.iter().filter(|oneof| lowest_number(oneof).is_some()).collect();
        sorted.order_by_cached_key(|oneof| lowest_number(oneof));
        if sorted.is_empty() && !oneofs.is_empty() {
            self.put("\n");
        }
        self.section(&sorted, |printer, oneof| printer.oneof(oneof))
    }

    fn oneof(&mut self, oneof: &Oneof) -> WriteResult {
        self.put(&format!("oneof {} {{", oneof.name));
        let options = self.options(&oneof.options);
        self.section(&options, |printer, option| {
            printer.option_line(option);
            Ok(())
        })?;
        self.fields(&oneof.fields)?;
        self.groups(&oneof.groups)?;
        self.put("}\n");
        Ok(())
    }

    fn label(&mut self, label: Option<Label>) {
        if let Some(label) = label {
            self.put(label.name());
            self.put(" ");
        }
    }

    fn fields<'t>(&mut self, fields: impl IntoIterator<Item = &'t Field>) -> WriteResult {
        let fields = self.sorted(fields, |field| field.number);
        self.section(&fields, |printer, field| printer.field(field))
    }

    fn groups<'t>(&mut self, groups: impl IntoIterator<Item = &'t Group>) -> WriteResult {
        let groups = self.sorted(groups, |group| group.number);
        self.section(&groups, |printer, group| printer.group(group))
    }

    fn group(&mut self, group: &Group) -> WriteResult {
        let Type::Message(body) = &group.body else { return Ok(()) };
        self.label(group.label);
        self.put(&format!("group {} = {} ", body.name, group.number));
        let options = self.options(&group.options);
        if !options.is_empty() {
            self.bracketed(&options, Printer::option);
            self.put(" ");
        }
        self.put("{");
        self.in_scope(&body.name, |printer| printer.message_body(body))
    }

    /// Prints `extend` blocks. Normalization merges them into one block per extended message.
    fn extends(&mut self, extends: &[Extend], indent: usize) -> WriteResult {
        if extends.is_empty() || !self.has_extensions() {
            return Ok(());
        }
        self.put("\n");
        self.indent += indent;
        let mut blocks: Vec<(Cow<'_, str>, Vec<&Extend>)> = Vec::new();
        let mut indexes = std::collections::HashMap::new();
        for extend in extends {
            if !self.is_normalized() {
                blocks.push((Cow::Borrowed(&extend.name), vec![extend]));
            } else if !extend.fields.is_empty() || !extend.groups.is_empty() {
                let name = self.type_name(&extend.name)?;
                let index = *indexes.entry(name.clone()).or_insert(blocks.len());
                if index == blocks.len() {
                    blocks.push((name, Vec::new()));
                }
                blocks[index].1.push(extend);
            }
        }
        for (name, extends) in blocks {
            self.put(&format!("extend {name} {{"));
            self.fields(extends.iter().flat_map(|extend| &extend.fields))?;
            self.groups(extends.iter().flat_map(|extend| &extend.groups))?;
            self.put("}\n");
        }
        self.indent -= indent;
        Ok(())
    }

    fn field(&mut self, field: &Field) -> WriteResult {
        let (type_name, is_map) = self.field_type(&field.type_name)?;
        self.label(field.label.filter(|_| !is_map || !self.is_normalized()));
        self.put(&format!("{type_name} {} = {}", field.name, field.number));
        let mut options = field.options.clone();
        if let Some(default) = field.default.as_deref() {
            let value = match (type_name.rsplit('.').next(), default.as_text().map(str::to_owned)) {
                // When printing for protoc, keep the quotes around a `bytes` default. Confluent's Java library drops
                // them.
                (Some("bytes"), _) if self.is_protoc_dialect() && matches!(default, Value::Text(_)) => default.clone(),
                (_, None) => default.clone(),
                (Some("string"), Some(text)) => Value::Text(text),
                (Some(type_name), Some(text)) if is_scalar(type_name) && type_name != "bool" => Value::Number(text),
                (_, Some(text)) => Value::Identifier(text),
            };
            options.push(ProtoOption::new("default", value));
        }
        if let Some(name) = &field.json_name {
            options.push(ProtoOption::new("json_name", Value::Text(name.clone())));
        }
        let options = self.options(&options);
        self.trailing_options(&options);
        Ok(())
    }

    /// Returns a field's type and whether it is a map. Normalization uses full names and turns generated entry
    /// messages into maps.
    fn field_type<'t>(&self, type_name: &'t str) -> Result<(Cow<'t, str>, bool), SchemaError> {
        let Style::Normalized(symbols, scope) = self.style else { return Ok((Cow::Borrowed(type_name), false)) };
        if is_scalar(type_name) {
            return Ok((Cow::Borrowed(type_name), false));
        }
        let (key, value) = match type_name.strip_prefix("map<").and_then(|type_name| type_name.strip_suffix('>')) {
            Some(inner) => inner.split_once(", ").unwrap_or((inner, "")),
            None => {
                let name = self.type_name(type_name)?;
                let found = symbols.resolve(scope, &name).and_then(|(_, found)| found.definition.as_message());
                let Some(entry) = found.filter(|message| message.is_map_entry()) else { return Ok((name, false)) };
                match (entry.field("key"), entry.field("value")) {
                    (Some(key), Some(value)) if is_map_key(&key.type_name) => {
                        (key.type_name.as_str(), value.type_name.as_str())
                    }
                    _ => {
                        return Err(SchemaError(format!(
                            "{name} is a map entry, but does not have a valid key and value"
                        )));
                    }
                }
            }
        };
        let value = match symbols.resolve(scope, value) {
            Some((found, _)) => format!(".{}", symbols.full_name(found)),
            None => value.to_owned(),
        };
        Ok((Cow::Owned(format!("map<{key}, {value}>")), true))
    }

    fn enumeration(&mut self, enum_type: &Enum) -> WriteResult {
        self.visibility(enum_type.visibility);
        self.put(&format!("enum {} {{", enum_type.name));
        self.reserved(&enum_type.reserved)?;
        if enum_type.reserved.is_empty() && !(enum_type.options.is_empty() && enum_type.constants.is_empty()) {
            self.put("\n");
        }
        self.indented(|printer| {
            let options = printer.options(&enum_type.options);
            options.iter().for_each(|option| printer.option_line(option));
            // When sorting for protoc, keep the first constant first, because it is the default. Also keep aliases in
            // source order, because the first alias is the JSON name.
            let is_protoc_dialect = printer.is_protoc_dialect();
            let sorted = printer.sorted(&enum_type.constants, |constant| {
                let is_default = is_protoc_dialect && std::ptr::eq(constant, &enum_type.constants[0]);
                (!is_default, constant.number, if is_protoc_dialect { "" } else { constant.name.as_str() })
            });
            sorted.iter().for_each(|constant| printer.constant(constant));
            Ok(())
        })?;
        self.put("}\n");
        Ok(())
    }

    fn constant(&mut self, constant: &EnumValue) {
        self.put(&format!("{} = {}", constant.name, constant.number));
        let options = self.options(&constant.options);
        self.trailing_options(&options);
    }

    fn service(&mut self, service: &Service) -> WriteResult {
        self.put(&format!("service {} {{", service.name));
        let options = self.options(&service.options);
        self.section(&options, |printer, option| {
            printer.option_line(option);
            Ok(())
        })?;
        self.section(&service.methods, Printer::method)?;
        self.put("}\n");
        Ok(())
    }

    fn method(&mut self, method: &Method) -> WriteResult {
        let stream = |is_stream| if is_stream { "stream " } else { "" };
        let (request, response) = (self.type_name(&method.request)?, self.type_name(&method.response)?);
        self.put(&format!("rpc {} ({}{request})", method.name, stream(method.is_request_stream)));
        self.put(&format!(" returns ({}{response})", stream(method.is_response_stream)));
        let options = self.options(&method.options);
        if !options.is_empty() {
            self.put(" {");
            self.section(&options, |printer, option| {
                printer.option_line(option);
                Ok(())
            })?;
            self.put("}");
        }
        self.put(";\n");
        Ok(())
    }
}

/// Options and option values.
impl Printer<'_> {
    /// Returns the options as the current style prints them.
    fn options<'t>(&self, options: &'t [ProtoOption]) -> Cow<'t, [ProtoOption]> {
        match self.style {
            Style::Canonical => Cow::Borrowed(options),
            Style::WithoutExtensions => {
                let is_kept = |option: &&ProtoOption| !option.is_custom || option.name.starts_with("confluent.");
                Cow::Owned(options.iter().filter(is_kept).cloned().collect())
            }
            Style::Normalized(symbols, scope) => {
                Cow::Owned(option_merge::normalized(OptionScope { symbols, scope, dialect: self.dialect }, options))
            }
        }
    }

    fn option_line(&mut self, option: &ProtoOption) {
        self.put("option ");
        self.option(option);
        self.put(";\n");
    }

    /// Ends a declaration with its bracketed options and a semicolon.
    fn trailing_options(&mut self, options: &[ProtoOption]) {
        if !options.is_empty() {
            self.put(" ");
            self.bracketed(options, Printer::option);
        }
        self.put(";\n");
    }

    fn bracketed<T>(&mut self, items: &[T], print: impl Fn(&mut Self, &T)) {
        if let [item] = items {
            self.put("[");
            print(self, item);
            self.put("]");
            return;
        }
        self.put("[");
        self.lines(items, print);
        self.put("]");
    }

    /// Prints one item per line, separated by commas.
    fn lines<T>(&mut self, items: &[T], print: impl Fn(&mut Self, &T)) {
        self.put("\n");
        self.indent += 1;
        for (at, item) in items.iter().enumerate() {
            if self.text.len() > TEXT_MAX_BYTES {
                break;
            }
            print(self, item);
            self.put(if at + 1 < items.len() { ",\n" } else { "\n" });
        }
        self.indent -= 1;
    }

    fn option(&mut self, option: &ProtoOption) {
        if option.is_custom {
            self.put(&format!("({})", option.name));
        } else {
            self.put(&option.name);
        }
        match &option.value {
            Value::SubField(part) => {
                self.put(".");
                self.option(part);
            }
            Value::List(items) => {
                self.put(" = ");
                self.bracketed(items, Self::value);
            }
            value => {
                self.put(" = ");
                self.value(value);
            }
        }
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Text(text) => self.put(&format!("\"{}\"", escaped(text, self.dialect))),
            Value::Bytes(bytes) => self.put(&format!("\"{}\"", escaped_bytes(bytes))),
            Value::Identifier(word) => self.put(word),
            Value::Number(number) if self.is_normalized() && self.is_protoc_dialect() => {
                self.put(&numbers::normalized_exactly(number));
            }
            Value::Number(number) if self.is_normalized() => self.put(&numbers::normalized(number)),
            Value::Number(number) => self.put(number),
            Value::Map(members) => self.members(members),
            Value::List(items) if items.len() == 1 && self.is_normalized() => self.value(&items[0]),
            Value::List(items) => {
                self.put("[");
                self.lines(items, Self::value);
                self.put("]");
            }
            Value::SubField(part) => self.option(part),
        }
    }

    fn members(&mut self, members: &Members) {
        let mut entries: Vec<(Cow<'_, str>, &Value)> =
            members.entries().iter().map(|(name, value)| (Cow::Borrowed(name.as_str()), value)).collect();
        if let Style::Normalized(symbols, scope) = self.style {
            entries.retain(|(_, value)| !matches!(value, Value::List(items) if items.is_empty()));
            for (name, _) in &mut entries {
                let extension = name.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
                if let Some((found, _)) = extension.and_then(|name| symbols.resolve_extension(scope, name)) {
                    *name = Cow::Owned(format!("[{}]", symbols.full_name(found)));
                }
            }
            entries.order_by(|a, b| a.0.cmp(&b.0));
            entries.dedup_by(|next, kept| next.0 == kept.0);
        }
        self.put("{");
        self.lines(&entries, |printer, (name, value)| {
            printer.put(&format!("{name}: "));
            printer.value(value);
        });
        self.put("}");
    }
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
