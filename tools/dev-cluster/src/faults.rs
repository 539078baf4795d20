//! Fault rules: which requests they match, and what happens to those.

use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::api_name;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::apis::{self, APIS};
use crate::error::DevError;
use crate::request_log::LoggedRequest;

const RULES_MAX: usize = 1000;
const DELAY_MAX_MS: u64 = 3_600_000;
/// Kafka's API keys are below this, and Ottla's own far above.
const API_KEY_LIMIT: i16 = 128;

/// What a request must have. Rules and listings of requests use the same fields.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RequestFilter {
    pub(crate) api: Option<String>,
    pub(crate) topic: Option<String>,
    pub(crate) group: Option<String>,
    pub(crate) client_id: Option<String>,
    pub(crate) node: Option<i32>,
}

impl RequestFilter {
    /// Corrects the case of the API's name, and returns its key. Fails if no request could match.
    pub(crate) fn check(&mut self) -> Result<Option<i16>, DevError> {
        if [&self.topic, &self.group].into_iter().flatten().any(String::is_empty) {
            return Err(DevError::invalid("a topic or group must not be empty; omit it to match all"));
        }
        let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        if let Some(topic) = self.topic.as_ref().filter(|topic| !topic.chars().all(is_legal)) {
            return Err(DevError::invalid(format!("{topic} is not the name of one topic")));
        }
        let Some(name) = &mut self.api else { return Ok(None) };
        let is_named = |key: &i16| api_name(*key).eq_ignore_ascii_case(name) && api_name(*key) != api_name(-1);
        let key = (0..API_KEY_LIMIT).find(is_named);
        let key =
            key.ok_or_else(|| DevError::invalid(format!("{name} is not a Kafka API, such as Produce or JoinGroup")))?;
        api_name(key).clone_into(name);
        let require = |what: &str, has: fn(&apis::Api) -> bool| match apis::find(key).is_some_and(has) {
            true => Ok(()),
            false => {
                Err(DevError::invalid(format!("{name} cannot be matched by {what}; these can: {}", api_names(has))))
            }
        };
        self.topic.iter().try_for_each(|_| require("topic", |api| api.has_topics))?;
        self.group.iter().try_for_each(|_| require("group", |api| api.has_groups))?;
        Ok(Some(key))
    }

    pub(crate) fn matches(&self, request: &LoggedRequest) -> bool {
        self.api.as_ref().is_none_or(|api| api == request.api)
            && self.topic.as_ref().is_none_or(|topic| request.topics.contains(topic))
            && self.group.as_ref().is_none_or(|group| request.groups.contains(group))
            && self.client_id.as_ref().is_none_or(|id| *id == request.client_id)
            && self.node.is_none_or(|node| node == request.node)
    }
}

fn api_names(has: fn(&apis::Api) -> bool) -> String {
    APIS.iter().filter(|api| has(api)).map(|api| api_name(api.key)).collect::<Vec<_>>().join(", ")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Action {
    Error,
    Delay,
    Disconnect,
    DropResponse,
}

/// A rule as users write it.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RuleSpec {
    action: Action,
    /// A name or a number.
    error: Option<Value>,
    delay_ms: Option<u64>,
    /// Whether the broker applies the request first.
    #[serde(default)]
    after: bool,
    /// How many requests are affected. All if `None`.
    count: Option<u64>,
    #[serde(flatten)]
    pub(crate) filter: RequestFilter,
}

/// What happens to one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) effect: Effect,
    /// Whether it happens to the response, after the broker has applied the request.
    pub(crate) is_after: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// For one topic of the request, or for all of it.
    Error {
        code: ErrorCode,
        topic: Option<String>,
    },
    /// It ends early if its rule is removed.
    Delay {
        duration: Duration,
        rule: u64,
    },
    Disconnect,
}

#[derive(Debug, Serialize)]
pub(crate) struct Rule {
    id: u64,
    /// The number of requests that it has affected.
    hits: u64,
    #[serde(flatten)]
    spec: RuleSpec,
    #[serde(skip)]
    fault: Fault,
}

impl RuleSpec {
    fn check(&mut self, id: u64) -> Result<Fault, DevError> {
        let key = self.filter.check()?;
        let invalid = |message: &str| Err(DevError::invalid(message));
        if self.count == Some(0) {
            return invalid("count must be at least 1; omit it to affect all requests");
        }
        let effect = match (self.action, &mut self.error, self.delay_ms) {
            (Action::Error, Some(_), None) if key.and_then(apis::find).is_none() => {
                return invalid(&format!("an error needs one of these APIs: {}", api_names(|_| true)));
            }
            (Action::Error, Some(error), None) => {
                let code = error_code(error)?;
                *error = code.name().map_or(code.0.into(), Value::from);
                Effect::Error { code, topic: self.filter.topic.clone() }
            }
            (Action::Delay, None, Some(ms @ 1..=DELAY_MAX_MS)) => {
                Effect::Delay { duration: Duration::from_millis(ms), rule: id }
            }
            (Action::Disconnect | Action::DropResponse, None, None) => Effect::Disconnect,
            (Action::Error, ..) => return invalid("the action error needs error, and takes no delay_ms"),
            (Action::Delay, ..) => {
                return invalid("the action delay needs delay_ms, from 1 to 3600000, and takes no error");
            }
            _ => return invalid("this action takes neither error nor delay_ms"),
        };
        self.after |= self.action == Action::DropResponse;
        Ok(Fault { effect, is_after: self.after })
    }
}

/// Any number is allowed, so that a client's handling of an unknown code can be tested.
fn error_code(error: &Value) -> Result<ErrorCode, DevError> {
    let text = error.as_str().map_or_else(|| error.to_string(), str::to_ascii_uppercase);
    let named = || ErrorCode::ALL.iter().copied().find(|code| code.name() == Some(&text));
    let code = text.parse().ok().map(ErrorCode).or_else(named).filter(|code| code.is_error());
    code.ok_or_else(|| DevError::invalid(format!("{text} is not a Kafka error, such as NOT_LEADER_OR_FOLLOWER or 6")))
}

/// The rules in the order of their creation. One that is used up stays listed, with its hits.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    all: Vec<Rule>,
    last_id: u64,
}

impl Rules {
    pub(crate) fn all(&self) -> &[Rule] {
        &self.all
    }

    pub(crate) fn add(&mut self, mut spec: RuleSpec) -> Result<&Rule, DevError> {
        let fault = spec.check(self.last_id + 1)?;
        if self.all.len() == RULES_MAX {
            return Err(DevError::conflict(format!("there are {RULES_MAX} rules already; clear them first")));
        }
        self.last_id += 1;
        self.all.push(Rule { id: self.last_id, hits: 0, spec, fault });
        Ok(&self.all[self.all.len() - 1])
    }

    pub(crate) fn contains(&self, id: u64) -> bool {
        self.all.iter().any(|rule| rule.id == id)
    }

    /// Removes one rule or all, and returns how many.
    pub(crate) fn remove(&mut self, id: Option<u64>) -> Result<usize, DevError> {
        match (self.all.extract_if(.., |rule| id.is_none_or(|id| id == rule.id)).count(), id) {
            (0, Some(id)) => Err(DevError::not_found(format!("there is no rule {id}"))),
            (count, _) => Ok(count),
        }
    }

    /// Counts a hit for the first rule that matches, and returns its ID and fault.
    pub(crate) fn apply(&mut self, request: &LoggedRequest, is_decoded: bool) -> Option<(u64, Fault)> {
        let rule = self.all.iter_mut().find(|rule| {
            rule.spec.count.is_none_or(|count| rule.hits < count)
                && (is_decoded || rule.spec.action != Action::Error)
                && rule.spec.filter.matches(request)
        })?;
        rule.hits += 1;
        Some((rule.id, rule.fault.clone()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn add(rules: &mut Rules, rule: Value) -> Result<(), String> {
        let spec = serde_json::from_value(rule).map_err(|error| error.to_string())?;
        rules.add(spec).map(drop).map_err(|error| error.message)
    }

    #[test]
    fn rule_that_could_never_work_is_refused() {
        for (rule, reason) in [
            (json!({ "action": "explode" }), "unknown variant"),
            (json!({ "action": "disconnect", "topics": "a" }), "unknown field"),
            (json!({ "action": "disconnect", "api": "Produc" }), "not a Kafka API"),
            (json!({ "action": "disconnect", "api": "Produce", "group": "g" }), "cannot be matched by group"),
            (json!({ "action": "disconnect", "api": "DescribeAcls", "topic": "t" }), "cannot be matched by topic"),
            (json!({ "action": "disconnect", "topic": "" }), "must not be empty"),
            (json!({ "action": "disconnect", "topic": "ord*" }), "not the name of one topic"),
            (json!({ "action": "disconnect", "count": 0 }), "at least 1"),
            (json!({ "action": "disconnect", "delay_ms": 5 }), "takes neither"),
            (json!({ "action": "delay" }), "needs delay_ms"),
            (json!({ "action": "delay", "delay_ms": u64::MAX }), "needs delay_ms"),
            (json!({ "action": "error", "api": "Produce" }), "needs error"),
            (json!({ "action": "error", "error": 6 }), "needs one of these APIs"),
            (json!({ "action": "error", "api": "Produce", "error": "NONE" }), "not a Kafka error"),
            (json!({ "action": "error", "api": "Produce", "error": 70_000 }), "not a Kafka error"),
        ] {
            let message = add(&mut Rules::default(), rule.clone()).unwrap_err();
            assert!(message.contains(reason), "{rule}: {message}");
        }
    }

    #[test]
    fn first_matching_rule_applies_until_it_is_used_up() {
        let mut rules = Rules::default();
        add(&mut rules, json!({ "action": "disconnect", "client_id": "other" })).unwrap();
        add(&mut rules, json!({ "action": "drop-response", "api": "produce", "topic": "b", "count": 2 })).unwrap();
        add(&mut rules, json!({ "action": "delay", "delay_ms": 1, "node": 1 })).unwrap();
        let request =
            LoggedRequest { api: "Produce", node: 1, topics: vec!["a".into(), "b".into()], ..Default::default() };
        assert_eq!([(); 3].map(|()| rules.apply(&request, true).unwrap().0), [2, 2, 3]);
        assert_eq!(rules.apply(&LoggedRequest { node: 2, ..request }, true), None);
    }
}
