//! Collects the records that a request writes atomically.

use crate::context::IdRecord;
use crate::http::Response;
use crate::store::Store;
use crate::subject::QualifiedName;
use crate::topic_records::{self, Key};
use crate::{Outcome, Record};
use ordered::OrderBy;

/// The pending changes of one request.
#[derive(Debug, Default)]
pub(crate) struct WritePlan {
    records: Vec<Record>,
    /// The versions that the plan removes or overwrites.
    removed_versions: Vec<(String, u32)>,
    /// The context for which `records` already has an `IdRecord`, the record that preserves the highest schema ID.
    ids_scope: Option<String>,
}

impl WritePlan {
    pub(crate) fn write(&mut self, record: Record) {
        self.records.push(record);
    }

    pub(crate) fn write_ids(&mut self, scope: String, record: IdRecord) {
        self.records.insert(0, topic_records::ids(&scope, record));
        self.ids_scope = Some(scope);
    }

    /// Deletes `key` from the schemas topic. This may take several tombstones, because another registry implementation
    /// may have written the same key as different bytes.
    pub(crate) fn delete(&mut self, store: &Store, key: &Key) {
        self.records.extend(store.tombstones(key));
    }

    pub(crate) fn remove_version(&mut self, store: &Store, subject: &str, version: u32) {
        self.delete(store, &Key::Schema { subject: subject.to_owned(), version });
        self.removed_versions.push((subject.to_owned(), version));
    }

    /// Notes that a version will be overwritten.
    pub(crate) fn replace_version(&mut self, subject: &str, version: u32) {
        self.removed_versions.push((subject.to_owned(), version));
    }

    pub(crate) fn records(&self) -> &[Record] {
        &self.records
    }

    pub(crate) fn into_outcome(self, store: &Store, response: Response) -> Outcome {
        match self.records.is_empty() {
            true => Outcome::Respond(response),
            false => Outcome::Write { records: self.into_records(store), response },
        }
    }

    /// Finishes the plan. If the removed versions include the last record of a context's highest schema ID, compaction
    /// would lose that ID and it could be reused for another schema. The plan then gets an extra record that stores the
    /// ID.
    pub(crate) fn into_records(mut self, store: &Store) -> Vec<Record> {
        let mut scopes: Vec<String> =
            self.removed_versions.iter().map(|(subject, _)| QualifiedName::parse(subject).scope()).collect();
        scopes.order();
        scopes.dedup();
        scopes.retain(|scope| Some(scope) != self.ids_scope.as_ref());
        let removed_versions: Vec<(&str, u32)> =
            self.removed_versions.iter().map(|(subject, version)| (subject.as_str(), *version)).collect();
        for scope in scopes {
            let context = store.context(&scope).filter(|context| !context.remembers_last_id_without(&removed_versions));
            if let Some(context) = context {
                self.records.insert(0, topic_records::ids(&scope, context.id_record()));
            }
        }
        self.records
    }
}
