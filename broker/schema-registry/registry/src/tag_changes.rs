//! Parses the tags that a request adds to or removes from a schema.

use schemas::json_parser::Value;
use schemas::{Entity, TaggedEntity};

use crate::error::Error;
use crate::json::{Fields, text};

/// The tags that a request adds and removes.
#[derive(Clone, Debug, Default)]
pub(crate) struct TagChanges {
    pub(crate) add: Vec<TaggedEntity>,
    pub(crate) remove: Vec<TaggedEntity>,
}

impl TagChanges {
    pub(crate) fn read(fields: Fields<'_>, add_key: &str, remove_key: &str) -> Result<TagChanges, Error> {
        let read = |name| fields.list(name)?.iter().map(read_tagged).collect::<Result<_, _>>();
        Ok(TagChanges { add: read(add_key)?, remove: read(remove_key)? })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.add.is_empty() && self.remove.is_empty()
    }
}

fn read_tagged(value: &Value) -> Result<TaggedEntity, Error> {
    let fields = Fields::from_value(value, "a change of tags")?;
    let entity = fields.object("schemaEntity")?.ok_or_else(|| Error::bad_request("schemaEntity is missing"))?;
    let path = entity.text("entityPath")?.ok_or_else(|| Error::bad_request("entityPath is missing"))?;
    let unknown = || Error::bad_request("entityType must be sr_record or sr_field");
    let entity = match entity.text("entityType")? {
        Some(name) => Entity::from_name(&name).ok_or_else(unknown)?,
        None => Entity::Field,
    };
    let tags = fields.list("tags")?.iter().map(|tag| text(tag, "a tag")).collect::<Result<_, _>>()?;
    Ok(TaggedEntity { entity, path, tags })
}
