//! Records that are going to be written together.

use crate::context::IdRecord;
use crate::http::Response;
use crate::records::{self, Key};
use crate::store::Store;
use crate::subject::Name;
use crate::{Outcome, Record};

/// What a request changes.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    records: Vec<Record>,
    /// Versions that are no longer there afterwards, at least not as they are.
    gone: Vec<(String, u32)>,
    /// The scope whose record of ids is already among the records.
    ids_scope: Option<String>,
}

impl Plan {
    pub(crate) fn write(&mut self, record: Record) {
        self.records.push(record);
    }

    pub(crate) fn write_ids(&mut self, scope: String, record: IdRecord) {
        self.records.insert(0, records::ids(&scope, record));
        self.ids_scope = Some(scope);
    }

    /// Deletes a key in all its forms.
    pub(crate) fn delete(&mut self, store: &Store, key: &Key) {
        self.records.extend(store.tombstones(key));
    }

    pub(crate) fn remove_version(&mut self, store: &Store, subject: &str, version: u32) {
        self.delete(store, &Key::Schema { subject: subject.to_owned(), version });
        self.gone.push((subject.to_owned(), version));
    }

    /// A version is going to be written over.
    pub(crate) fn replace_version(&mut self, subject: &str, version: u32) {
        self.gone.push((subject.to_owned(), version));
    }

    /// With a record of the highest id wherever it would be forgotten after compaction, which would give it to another schema.
    pub(crate) fn outcome(mut self, store: &Store, answer: Response) -> Outcome {
        if self.records.is_empty() {
            return Outcome::Answer(answer);
        }
        let mut scopes: Vec<String> = self.gone.iter().map(|(subject, _)| Name::parse(subject).scope()).collect();
        scopes.sort_unstable();
        scopes.dedup();
        scopes.retain(|scope| Some(scope) != self.ids_scope.as_ref());
        let gone: Vec<(&str, u32)> = self.gone.iter().map(|(subject, version)| (subject.as_str(), *version)).collect();
        for scope in scopes {
            let context = store.context(&scope).filter(|context| !context.remembers_last_id_without(&gone));
            if let Some(context) = context {
                self.records.insert(0, records::ids(&scope, context.id_record()));
            }
        }
        Outcome::Write { records: self.records, answer }
    }
}
