//! The `/config` and `/mode` endpoints.

use crate::config::{Config, Mode};
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::{Fields, Object};
use crate::plan::Plan;
use crate::query::Query;
use crate::records::{self, Key};
use crate::subject::{GLOBAL_SCOPE, Name, is_valid};
use crate::submission::{body, check_attachments};
use crate::{Outcome, Registry};

impl Registry {
    /// `GET /config`, `GET /config/{subject}`
    pub(crate) fn get_config(&self, scope: &str, query: &Query) -> Result<Response, Error> {
        let config =
            if query.is("defaultToGlobal") { Some(self.config_in_scope(scope)) } else { self.config_of(scope) };
        let config = config.ok_or_else(|| Error::no_config(scope))?;
        Ok(Response::json(config.json("compatibilityLevel")))
    }

    /// `PUT /config`, `PUT /config/{subject}`
    pub(crate) fn put_config(&self, scope: &str, request: &Request<'_>) -> Result<Outcome, Error> {
        let body = body(request.body)?;
        let fields = Fields::of(&body, "the body")?;
        let update = Config::read(fields, "compatibility")?;
        check_attachments(update.heap_bytes())?;
        [&update.default_rules, &update.override_rules].into_iter().flatten().try_for_each(|rules| rules.check())?;
        if !is_valid(scope, true) {
            return Err(Error::invalid_subject(scope));
        }
        self.check_writable(scope)?;
        let config = self.store.config(scope).cloned().unwrap_or_default().updated(fields, update);
        let mut plan = Plan::default();
        plan.write(records::config(scope, &config));
        Ok(plan.outcome(&self.store, Response::json(config.echo())))
    }

    /// `DELETE /config`, `DELETE /config/{subject}`
    pub(crate) fn delete_config(&self, scope: &str) -> Result<Outcome, Error> {
        let config = self.config_of(scope).ok_or_else(|| Error::subject_not_found(scope))?;
        self.check_writable(scope)?;
        let mut plan = Plan::default();
        if self.store.config(scope).is_some() {
            plan.delete(&self.store, &Key::Config { scope: scope.to_owned() });
        }
        Ok(plan.outcome(&self.store, Response::json(config.json("compatibilityLevel"))))
    }

    /// `GET /mode`, `GET /mode/{subject}`
    pub(crate) fn get_mode(&self, scope: &str, query: &Query) -> Result<Response, Error> {
        let mode = if query.is("defaultToGlobal") { Some(self.mode_in_scope(scope)) } else { self.mode_of(scope) };
        mode.map(mode_response).ok_or_else(|| Error::no_mode(scope))
    }

    /// `PUT /mode`, `PUT /mode/{subject}`
    pub(crate) fn put_mode(&self, scope: &str, query: &Query, request: &Request<'_>) -> Result<Outcome, Error> {
        let body = body(request.body)?;
        let fields = Fields::of(&body, "the body")?;
        if !is_valid(scope, true) {
            return Err(Error::invalid_subject(scope));
        }
        let name = fields.text("mode")?;
        let mode = name.as_deref().map(|name| Mode::named(name).ok_or_else(Error::invalid_mode)).transpose()?;
        let mut plan = Plan::default();
        let answer = match mode {
            Some(Mode::Forward) if scope != GLOBAL_SCOPE => return Err(Error::forward_is_global()),
            None if !fields.has("mode") => return Err(Error::invalid_mode()),
            None => {
                if self.store.mode(scope).is_some() {
                    plan.delete(&self.store, &Key::Mode { scope: scope.to_owned() });
                }
                r#"{"mode":null}"#.to_owned()
            }
            Some(mode) => {
                if mode == Mode::Import && self.mode_in_scope(scope) != Mode::Import && !query.is("force") {
                    self.clear(scope, &mut plan)?;
                }
                plan.write(records::mode(scope, mode));
                Object::new().maybe_text("mode", name.as_deref()).end()
            }
        };
        Ok(plan.outcome(&self.store, Response::json(answer)))
    }

    /// `DELETE /mode`, `DELETE /mode/{subject}`
    pub(crate) fn delete_mode(&self, scope: &str, query: &Query) -> Result<Outcome, Error> {
        let is_recursive = query.is("recursive");
        let mode = self.mode_of(scope);
        let answer = match mode {
            Some(mode) => mode_response(mode),
            None if is_recursive => Response::json("{}".to_owned()),
            None => return Err(Error::subject_not_found(scope)),
        };
        let mut plan = Plan::default();
        let context = Name::parse(scope);
        let is_below = |name: &Name<'_>| {
            is_recursive && context.subject.is_empty() && name.context == context.context && !name.subject.is_empty()
        };
        for below in self.store.modes().filter(|other| *other == scope || is_below(&Name::parse(other))) {
            plan.delete(&self.store, &Key::Mode { scope: below.to_owned() });
        }
        Ok(plan.outcome(&self.store, answer))
    }
}

fn mode_response(mode: Mode) -> Response {
    Response::json(Object::new().text("mode", mode.name()).end())
}
