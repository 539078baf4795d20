//! Lists and edits the tags on messages and fields, which are stored in Confluent's `Meta` options.

use std::collections::HashMap;

use super::model::{Field, File, Members, Message, ProtoOption, Type, Value};
use super::option_merge;
use crate::SchemaError;
use crate::tags::{Entity, TagChange, TagCollector, TagPathNode, TaggedEntity, dedup};

const TAGS: &str = "tags";

fn meta_option_name(entity: Entity) -> &'static str {
    match entity {
        Entity::Record => "confluent.message_meta",
        Entity::Field => "confluent.field_meta",
    }
}

/// Lists the tagged messages and fields.
pub(super) fn list(file: &File) -> Result<Vec<TaggedEntity>, SchemaError> {
    let mut collector = TagCollector::default();
    visit(&file.types, None, &mut collector)?;
    Ok(collector.into_list())
}

fn visit(types: &[Type], parent: Option<&TagPathNode<'_>>, collector: &mut TagCollector) -> Result<(), SchemaError> {
    for message in types.iter().filter_map(Type::as_message) {
        let path = TagPathNode { parent, name: &message.name };
        collector.add(Entity::Record, &path, tags(Entity::Record, &message.options))?;
        for field in message.oneofs.iter().flat_map(|oneof| &oneof.fields).chain(&message.fields) {
            let path = TagPathNode { parent: Some(&path), name: &field.name };
            collector.add(Entity::Field, &path, tags(Entity::Field, &field.options))?;
        }
        visit(&message.types, Some(&path), collector)?;
    }
    Ok(())
}

fn tags(entity: Entity, options: &[ProtoOption]) -> Vec<String> {
    if options.is_empty() {
        return Vec::new();
    }
    match option_merge::by_name(options).get(meta_option_name(entity)) {
        Some(Value::Map(members)) => dedup(texts(members.get(TAGS))),
        _ => Vec::new(),
    }
}

fn texts(tags: Option<&Value>) -> impl Iterator<Item = String> {
    let tags = match tags {
        Some(Value::List(tags)) => tags.as_slice(),
        Some(item) => std::slice::from_ref(item),
        None => &[],
    };
    tags.iter().filter_map(|tag| match tag {
        Value::Text(tag) | Value::Identifier(tag) | Value::Number(tag) => Some(tag.clone()),
        _ => None,
    })
}

/// The tag changes that are not applied yet, by path. The first map is for messages (`Entity::Record`), the second for
/// fields.
type PendingChanges<'a> = [HashMap<&'a str, Vec<&'a TagChange>>; 2];

/// Changes the tags of messages and fields.
pub(super) fn change(file: &mut File, changes: &[TagChange]) -> Result<(), SchemaError> {
    let mut pending = PendingChanges::default();
    for change in changes {
        pending[change.entity as usize].entry(relative_path(change)).or_default().push(change);
    }
    find_and_change(&mut file.types, "", &mut pending);
    // The remaining paths did not match. Follow each one separately to report where it fails.
    for change in changes {
        if pending[change.entity as usize].contains_key(relative_path(change)) {
            let path: Vec<&str> = relative_path(change).split('.').collect();
            let options = match change.entity {
                Entity::Record => &mut message(&mut file.types, &path)?.options,
                Entity::Field => &mut field(&mut file.types, &path)?.options,
            };
            apply_change(options, change);
        }
    }
    Ok(())
}

fn relative_path(change: &TagChange) -> &str {
    change.path.strip_prefix('.').unwrap_or(&change.path)
}

/// Applies the changes whose path matches, and removes them from `pending`.
fn find_and_change(types: &mut [Type], parent: &str, pending: &mut PendingChanges<'_>) {
    let mut change = |entity: Entity, path: &str, options: &mut Vec<ProtoOption>| {
        let changes = pending[entity as usize].remove(path).unwrap_or_default();
        changes.into_iter().for_each(|change| apply_change(options, change));
    };
    let mut inner = Vec::new();
    for item in types {
        let Type::Message(message) = item else { continue };
        let path = format!("{parent}{}", message.name);
        change(Entity::Record, &path, &mut message.options);
        for field in &mut message.fields {
            change(Entity::Field, &format!("{path}.{}", field.name), &mut field.options);
        }
        for oneof in &mut message.oneofs {
            // The path of a oneof field may include or omit the oneof's name.
            for field in &mut oneof.fields {
                change(Entity::Field, &format!("{path}.{}", field.name), &mut field.options);
                change(Entity::Field, &format!("{path}.{}.{}", oneof.name, field.name), &mut field.options);
            }
        }
        inner.push((&mut message.types, path + "."));
    }
    for (types, path) in inner {
        find_and_change(types, &path, pending);
    }
}

/// Applies one change. As a side effect, the options are deduplicated and reordered.
fn apply_change(options: &mut Vec<ProtoOption>, change: &TagChange) {
    let tags = change.apply(tags(change.entity, options).into_iter());
    let name = meta_option_name(change.entity);
    let is_meta_option = |option: &ProtoOption| option_merge::plain_name(option) == name;
    if !tags.is_empty() && !options.iter().any(is_meta_option) {
        options.push(ProtoOption { name: name.to_owned(), is_custom: true, value: Value::Map(Members::default()) });
    }
    *options = option_merge::dedup(options, name);
    let Some(index) = options.iter().position(is_meta_option) else { return };
    if let Value::Map(members) = &mut options[index].value {
        let has_tags = !tags.is_empty();
        members.set(TAGS.to_owned(), Value::List(tags.into_iter().map(Value::Text).collect()));
        if !has_tags {
            *members = std::mem::take(members).into_entries().into_iter().filter(|(name, _)| name != TAGS).collect();
        }
        if members.entries().is_empty() {
            options.remove(index);
        }
    }
}

fn not_found(kind: &str, name: &str) -> SchemaError {
    SchemaError(format!("No matching {kind} with name '{name}' found in the schema"))
}

fn message<'a>(types: &'a mut [Type], path: &[&str]) -> Result<&'a mut Message, SchemaError> {
    let (name, inner) = path.split_first().ok_or_else(|| not_found("Message", ""))?;
    let found = types.iter_mut().find_map(|item| match item {
        Type::Message(message) if message.name == *name => Some(message),
        _ => None,
    });
    let matched = found.ok_or_else(|| not_found("Message", name))?;
    if inner.is_empty() { Ok(matched) } else { message(&mut matched.types, inner) }
}

fn field<'a>(types: &'a mut [Type], path: &[&str]) -> Result<&'a mut Field, SchemaError> {
    let (name, parent) = path.split_last().ok_or_else(|| not_found("Field", ""))?;
    let no_field = || not_found("Field", name);
    let is_message = message(types, parent).is_ok();
    let (parent, oneof) = match parent.split_last() {
        None => return Err(no_field()),
        Some((oneof, parent)) if !is_message => (parent, Some(oneof)),
        Some(_) => (parent, None),
    };
    if parent.is_empty() {
        return Err(no_field());
    }
    let Message { fields, oneofs, .. } = message(types, parent)?;
    let fields = fields.iter_mut().filter(|_| oneof.is_none());
    let oneofs = oneofs.iter_mut().filter(|item| oneof.is_none_or(|oneof| item.name == *oneof));
    fields.chain(oneofs.flat_map(|oneof| &mut oneof.fields)).find(|field| field.name == *name).ok_or_else(no_field)
}
