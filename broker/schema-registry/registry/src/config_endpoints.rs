//! The `/config` and `/mode` endpoints.

use crate::config::{Config, Mode};
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::{Fields, ObjectBuilder};
use crate::query::Query;
use crate::subject::{GLOBAL_SCOPE, QualifiedName, is_valid};
use crate::submitted_schema::{check_metadata_and_rules_size, parse_body};
use crate::topic_records::{self, Key};
use crate::write_plan::WritePlan;
use crate::{Outcome, Registry};

impl Registry {
    /// `GET /config`, `GET /config/{subject}`
    pub(crate) fn get_config(&self, scope: &str, query: &Query) -> Result<Response, Error> {
        let config =
            if query.is_true("defaultToGlobal") { Some(self.effective_config(scope)) } else { self.config_of(scope) };
        let config = config.ok_or_else(|| Error::no_config(scope))?;
        Ok(Response::json(config.json("compatibilityLevel")))
    }

    /// `PUT /config`, `PUT /config/{subject}`
    pub(crate) fn put_config(&self, scope: &str, request: &Request<'_>) -> Result<Outcome, Error> {
        let body = parse_body(request.body)?;
        let fields = Fields::from_value(&body, "the body")?;
        let update = Config::read(fields, "compatibility")?;
        check_metadata_and_rules_size(update.heap_bytes())?;
        [&update.default_rules, &update.override_rules].into_iter().flatten().try_for_each(|rules| rules.check())?;
        if !is_valid(scope, true) {
            return Err(Error::invalid_subject(scope));
        }
        self.check_writable(scope)?;
        let config = self.store.config(scope).cloned().unwrap_or_default().updated(fields, update);
        let mut plan = WritePlan::default();
        plan.write(topic_records::config(scope, &config));
        Ok(plan.into_outcome(&self.store, Response::json(config.update_response_json())))
    }

    /// `DELETE /config`, `DELETE /config/{subject}`
    pub(crate) fn delete_config(&self, scope: &str) -> Result<Outcome, Error> {
        let config = self.config_of(scope).ok_or_else(|| Error::subject_not_found(scope))?;
        self.check_writable(scope)?;
        let mut plan = WritePlan::default();
        if self.store.config(scope).is_some() {
            plan.delete(&self.store, &Key::Config { scope: scope.to_owned() });
        }
        Ok(plan.into_outcome(&self.store, Response::json(config.json("compatibilityLevel"))))
    }

    /// `GET /mode`, `GET /mode/{subject}`
    pub(crate) fn get_mode(&self, scope: &str, query: &Query) -> Result<Response, Error> {
        let mode =
            if query.is_true("defaultToGlobal") { Some(self.effective_mode(scope)) } else { self.mode_of(scope) };
        mode.map(mode_response).ok_or_else(|| Error::no_mode(scope))
    }

    /// `PUT /mode`, `PUT /mode/{subject}`
    pub(crate) fn put_mode(&self, scope: &str, query: &Query, request: &Request<'_>) -> Result<Outcome, Error> {
        let body = parse_body(request.body)?;
        let fields = Fields::from_value(&body, "the body")?;
        if !is_valid(scope, true) {
            return Err(Error::invalid_subject(scope));
        }
        let name = fields.text("mode")?;
        let mode = name.as_deref().map(|name| Mode::from_name(name).ok_or_else(Error::invalid_mode)).transpose()?;
        let mut plan = WritePlan::default();
        let response = match mode {
            Some(Mode::Forward) if scope != GLOBAL_SCOPE => return Err(Error::forward_is_global()),
            None if !fields.has("mode") => return Err(Error::invalid_mode()),
            None => {
                if self.store.mode(scope).is_some() {
                    plan.delete(&self.store, &Key::Mode { scope: scope.to_owned() });
                }
                r#"{"mode":null}"#.to_owned()
            }
            Some(mode) => {
                if mode == Mode::Import && self.effective_mode(scope) != Mode::Import && !query.is_true("force") {
                    self.purge_soft_deleted(scope, &mut plan)?;
                }
                plan.write(topic_records::mode(scope, mode));
                ObjectBuilder::new().optional_text("mode", name.as_deref()).finish()
            }
        };
        Ok(plan.into_outcome(&self.store, Response::json(response)))
    }

    /// `DELETE /mode`, `DELETE /mode/{subject}`
    pub(crate) fn delete_mode(&self, scope: &str, query: &Query) -> Result<Outcome, Error> {
        let is_recursive = query.is_true("recursive");
        let mode = self.mode_of(scope);
        let response = match mode {
            Some(mode) => mode_response(mode),
            None if is_recursive => Response::json("{}".to_owned()),
            None => return Err(Error::subject_not_found(scope)),
        };
        let mut plan = WritePlan::default();
        let context = QualifiedName::parse(scope);
        let is_in_context = |name: &QualifiedName<'_>| {
            is_recursive && context.subject.is_empty() && name.context == context.context && !name.subject.is_empty()
        };
        for mode_scope in
            self.store.modes().filter(|other| *other == scope || is_in_context(&QualifiedName::parse(other)))
        {
            plan.delete(&self.store, &Key::Mode { scope: mode_scope.to_owned() });
        }
        Ok(plan.into_outcome(&self.store, response))
    }
}

fn mode_response(mode: Mode) -> Response {
    Response::json(ObjectBuilder::new().text("mode", mode.name()).finish())
}
