//! Lists and edits the tags on messages and fields, which are stored in Confluent's `Meta` options.

use std::collections::HashMap;

use super::merge;
use super::model::{Field, File, Members, Message, Setting, Type, Value};
use crate::Invalid;
use crate::tags::{Change, Entity, Found, Path, Tagged, distinct};

const TAGS: &str = "tags";

fn option_of(entity: Entity) -> &'static str {
    match entity {
        Entity::Record => "confluent.message_meta",
        Entity::Field => "confluent.field_meta",
    }
}

/// Lists the tagged messages and fields.
pub(super) fn list(file: &File) -> Result<Vec<Tagged>, Invalid> {
    let mut found = Found::default();
    visit(&file.types, None, &mut found)?;
    Ok(found.into_list())
}

fn visit(types: &[Type], around: Option<&Path<'_>>, found: &mut Found) -> Result<(), Invalid> {
    for message in types.iter().filter_map(Type::as_message) {
        let path = Path { before: around, name: &message.name };
        found.add(Entity::Record, &path, tags(Entity::Record, &message.options))?;
        for field in message.oneofs.iter().flat_map(|oneof| &oneof.fields).chain(&message.fields) {
            let path = Path { before: Some(&path), name: &field.name };
            found.add(Entity::Field, &path, tags(Entity::Field, &field.options))?;
        }
        visit(&message.types, Some(&path), found)?;
    }
    Ok(())
}

fn tags(entity: Entity, options: &[Setting]) -> Vec<String> {
    if options.is_empty() {
        return Vec::new();
    }
    match merge::by_name(options).get(option_of(entity)) {
        Some(Value::Map(members)) => distinct(texts(members.get(TAGS))),
        _ => Vec::new(),
    }
}

fn texts(tags: Option<&Value>) -> impl Iterator<Item = String> {
    let tags = match tags {
        Some(Value::List(tags)) => tags.as_slice(),
        Some(one) => std::slice::from_ref(one),
        None => &[],
    };
    tags.iter().filter_map(|tag| match tag {
        Value::Text(tag) | Value::Word(tag) | Value::Number(tag) => Some(tag.clone()),
        _ => None,
    })
}

/// Pending changes by path: one map for records and one for fields.
type Wanted<'a> = [HashMap<&'a str, Vec<&'a Change>>; 2];

/// Changes the tags of messages and fields.
pub(super) fn change(file: &mut File, changes: &[Change]) -> Result<(), Invalid> {
    let mut wanted = Wanted::default();
    for change in changes {
        wanted[change.entity as usize].entry(way(change)).or_default().push(change);
    }
    find_and_change(&mut file.types, "", &mut wanted);
    // The remaining paths did not match. Follow each one separately to report where it fails.
    for change in changes {
        if wanted[change.entity as usize].contains_key(way(change)) {
            let path: Vec<&str> = way(change).split('.').collect();
            let options = match change.entity {
                Entity::Record => &mut message(&mut file.types, &path)?.options,
                Entity::Field => &mut field(&mut file.types, &path)?.options,
            };
            change_one(options, change);
        }
    }
    Ok(())
}

fn way(change: &Change) -> &str {
    change.path.strip_prefix('.').unwrap_or(&change.path)
}

/// Applies the changes whose path matches, and removes them from `wanted`.
fn find_and_change(types: &mut [Type], around: &str, wanted: &mut Wanted<'_>) {
    let mut change = |entity: Entity, path: &str, options: &mut Vec<Setting>| {
        let changes = wanted[entity as usize].remove(path).unwrap_or_default();
        changes.into_iter().for_each(|change| change_one(options, change));
    };
    let mut inner = Vec::new();
    for one in types {
        let Type::Message(message) = one else { continue };
        let path = format!("{around}{}", message.name);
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
        find_and_change(types, &path, wanted);
    }
}

/// Applies one change. As a side effect, the options are deduplicated and reordered.
fn change_one(options: &mut Vec<Setting>, change: &Change) {
    let tags = change.apply(tags(change.entity, options).into_iter());
    let name = option_of(change.entity);
    let is_ours = |option: &Setting| merge::plain_name(option) == name;
    if !tags.is_empty() && !options.iter().any(is_ours) {
        options.push(Setting { name: name.to_owned(), is_custom: true, value: Value::Map(Members::default()) });
    }
    *options = merge::distinct(options, name);
    let Some(place) = options.iter().position(is_ours) else { return };
    if let Value::Map(members) = &mut options[place].value {
        let has_tags = !tags.is_empty();
        members.set(TAGS.to_owned(), Value::List(tags.into_iter().map(Value::Text).collect()));
        if !has_tags {
            *members = std::mem::take(members).into_entries().into_iter().filter(|(name, _)| name != TAGS).collect();
        }
        if members.entries().is_empty() {
            options.remove(place);
        }
    }
}

fn nowhere(what: &str, name: &str) -> Invalid {
    Invalid(format!("No matching {what} with name '{name}' found in the schema"))
}

fn message<'a>(types: &'a mut [Type], path: &[&str]) -> Result<&'a mut Message, Invalid> {
    let (name, inner) = path.split_first().ok_or_else(|| nowhere("Message", ""))?;
    let found = types.iter_mut().find_map(|one| match one {
        Type::Message(message) if message.name == *name => Some(message),
        _ => None,
    });
    let message_here = found.ok_or_else(|| nowhere("Message", name))?;
    if inner.is_empty() { Ok(message_here) } else { message(&mut message_here.types, inner) }
}

fn field<'a>(types: &'a mut [Type], path: &[&str]) -> Result<&'a mut Field, Invalid> {
    let (name, around) = path.split_last().ok_or_else(|| nowhere("Field", ""))?;
    let no_field = || nowhere("Field", name);
    let is_message = message(types, around).is_ok();
    let (around, oneof) = match around.split_last() {
        None => return Err(no_field()),
        Some((oneof, around)) if !is_message => (around, Some(oneof)),
        Some(_) => (around, None),
    };
    if around.is_empty() {
        return Err(no_field());
    }
    let Message { fields, oneofs, .. } = message(types, around)?;
    let fields = fields.iter_mut().filter(|_| oneof.is_none());
    let oneofs = oneofs.iter_mut().filter(|one| oneof.is_none_or(|oneof| one.name == *oneof));
    fields.chain(oneofs.flat_map(|oneof| &mut oneof.fields)).find(|field| field.name == *name).ok_or_else(no_field)
}
