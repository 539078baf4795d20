//! Soft and permanent deletion of versions, subjects and contexts.

use std::collections::BTreeSet;

use crate::error::Error;
use crate::http::Response;
use crate::json::list;
use crate::query::Query;
use crate::store::{Deletion, Version};
use crate::subject::QualifiedName;
use crate::topic_records::{self, Key};
use crate::version_param::VersionId;
use crate::write_plan::WritePlan;
use crate::{Outcome, Registry};

impl Registry {
    pub(crate) fn check_writable(&self, subject: &str) -> Result<(), Error> {
        if !self.effective_mode(subject).is_read_only() {
            return Ok(());
        }
        let shown = if subject.is_empty() { "null" } else { subject };
        let scope = QualifiedName::parse(subject).scope();
        Err(Error::not_permitted(format!("Subject {shown} in context {scope} is in read-only mode")))
    }

    /// `DELETE /subjects/{subject}/versions/{version}`
    pub(crate) fn delete_version(&self, subject: &str, version: &str, query: &Query) -> Result<Outcome, Error> {
        let (wanted, is_permanent) = (VersionId::parse(version)?, query.is_true("permanent"));
        let version = match wanted {
            VersionId::Latest => self.store.latest(subject),
            VersionId::Number(number) => self.store.version(subject, number),
        };
        let Some(version) = version else {
            let is_known = self.store.has_subject(subject, true);
            return Err(if is_known {
                Error::version_not_found(wanted.number())
            } else {
                Error::subject_not_found(subject)
            });
        };
        if !version.is_live() && !is_permanent {
            return Err(Error::version_soft_deleted(subject, wanted.number()));
        }
        self.check_writable(subject)?;
        if self.store.associations().has_subject(subject) {
            if is_permanent {
                return Err(Error::subject_has_association(subject));
            }
            if !self.store.versions(subject).iter().any(|other| other.is_live() && other.number != version.number) {
                return Err(Error::no_live_version(subject));
            }
        }
        if self.store.referrers(subject, version.number, is_permanent).next().is_some() {
            return Err(Error::referenced(subject, version.number));
        }
        let mut plan = WritePlan::default();
        if !is_permanent {
            plan.write(topic_records::schema(subject, version.number, version.id, &version.definition, true));
        } else if version.is_live() {
            return Err(Error::version_not_soft_deleted(subject, version.number));
        } else {
            plan.remove_version(&self.store, subject, version.number);
            if self.store.versions(subject).len() == 1 {
                self.delete_settings(subject, &mut plan);
            }
        }
        Ok(plan.into_outcome(&self.store, Response::json(version.number.to_string())))
    }

    /// `DELETE /subjects/{subject}`
    pub(crate) fn delete_subject(&self, subject: &str, query: &Query) -> Result<Outcome, Error> {
        let is_permanent = query.is_true("permanent");
        if !self.store.has_subject(subject, true) {
            return Err(Error::subject_not_found(subject));
        }
        if !is_permanent && !self.store.has_subject(subject, false) {
            return Err(Error::subject_soft_deleted(subject));
        }
        self.check_writable(subject)?;
        if self.store.associations().has_subject(subject) {
            return Err(Error::subject_has_association(subject));
        }
        let all = self.store.versions(subject);
        let versions: Vec<&Version> = all.iter().filter(|version| is_permanent || version.is_live()).collect();
        for version in &versions {
            // References from within the subject do not block its deletion.
            if self.store.referrers(subject, version.number, is_permanent).any(|(referrer, _)| referrer != subject) {
                return Err(Error::referenced(subject, version.number));
            }
            if is_permanent && version.is_live() {
                return Err(Error::subject_not_soft_deleted(subject));
            }
        }
        let mut plan = WritePlan::default();
        if is_permanent {
            versions.iter().rev().for_each(|version| plan.remove_version(&self.store, subject, version.number));
            self.delete_settings(subject, &mut plan);
        } else {
            // Compaction keeps only the subject's latest DELETE_SUBJECT record, so the new record must also cover the
            // versions that the previous one deleted.
            let covered = all.iter().rev().find(|version| version.deletion != Deletion::ByVersion);
            covered.into_iter().for_each(|last| plan.write(topic_records::delete_subject(subject, last.number)));
        }
        let numbers = list(versions.iter().map(|version| version.number));
        Ok(plan.into_outcome(&self.store, Response::json(numbers)))
    }

    /// Permanently deletes subjects, whether or not they are soft-deleted. They may refer to each other.
    pub(crate) fn purge_subjects(&self, subjects: &[&str], plan: &mut WritePlan) -> Result<(), Error> {
        for subject in subjects {
            let versions = self.store.versions(subject);
            // Other registries expect a soft deletion first.
            versions
                .last()
                .into_iter()
                .for_each(|last| plan.write(topic_records::delete_subject(subject, last.number)));
            for version in versions.iter().rev() {
                if self.store.referrers(subject, version.number, true).any(|(other, _)| !subjects.contains(&other)) {
                    return Err(Error::referenced(subject, version.number));
                }
                plan.remove_version(&self.store, subject, version.number);
            }
            self.delete_settings(subject, plan);
        }
        Ok(())
    }

    /// Deletes a subject's mode and config. Called when its last version is removed.
    fn delete_settings(&self, subject: &str, plan: &mut WritePlan) {
        if QualifiedName::parse(subject).subject.is_empty() {
            return;
        }
        let scope = subject.to_owned();
        if self.store.mode(subject).is_some() {
            plan.delete(&self.store, &Key::Mode { scope: scope.clone() });
        }
        if self.store.config(subject).is_some() {
            plan.delete(&self.store, &Key::Config { scope });
        }
    }

    /// `DELETE /contexts/{context}`
    pub(crate) fn delete_context(&self, scope: &str) -> Result<Outcome, Error> {
        if self.store.has_subject(scope, true) {
            return Err(Error::context_not_empty(scope));
        }
        let context = QualifiedName::parse(scope).context;
        let mut plan = WritePlan::default();
        if self.store.is_named_context(context) {
            plan.delete(&self.store, &Key::Context { context: context.to_owned() });
        }
        Ok(plan.into_outcome(&self.store, Response::empty()))
    }

    /// Permanently removes the soft-deleted versions of a subject or context, so that imported schemas can keep their
    /// IDs and version numbers.
    pub(crate) fn purge_soft_deleted(&self, scope: &str, plan: &mut WritePlan) -> Result<(), Error> {
        let effective_scope = if scope.is_empty() { crate::subject::GLOBAL_SCOPE } else { scope };
        if self.store.has_subject(effective_scope, false) {
            return Err(Error::not_permitted("Cannot import since found existing subjects".to_owned()));
        }
        let mut deleted = BTreeSet::new();
        for (subject, versions) in self.store.subjects_within(effective_scope) {
            for version in versions {
                if self.store.referrers(subject, version.number, true).next().is_some() {
                    return Err(Error::referenced(subject, version.number));
                }
                deleted.insert((subject, version.number));
            }
        }
        deleted.iter().for_each(|(subject, version)| plan.remove_version(&self.store, subject, *version));
        plan.write(topic_records::clear_subject(scope));
        Ok(())
    }
}
