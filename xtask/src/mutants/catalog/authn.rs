//! Mutants in authentication and session expiry.

use super::Mutant;

pub(super) const MUTANTS: &[Mutant] = &[
    Mutant {
        name: "request-served-before-authentication",
        file: "broker/server/src/dispatch.rs",
        find: "if is_authn_api { SessionValidity::Valid } else { session.validity() }",
        replace: "if is_authn_api || !session.has_authenticated() { SessionValidity::Valid } else { session.validity() }",
        package: "broker",
        target: "authn",
        test: "mechanisms::other_requests_are_rejected_before_authentication",
        consequence: "requests are served without authentication",
    },
    Mutant {
        name: "reauthentication-changes-principal",
        file: "broker/access/src/authn/sasl_session.rs",
        find: "if *previous != principal {",
        replace: "if previous.is_token_authenticated != principal.is_token_authenticated {",
        package: "broker",
        target: "authn",
        test: "reauthentication::sessions_reauthenticate_between_pipelined_requests_or_expire",
        consequence: "re-authentication switches a connection to another principal",
    },
    Mutant {
        name: "deleted-user-stays-connected",
        file: "broker/access/src/authn/sasl_session.rs",
        find: "Some(identity) if identity.is_stored && !self.is_still_stored(identity) => SessionValidity::Revoked,",
        replace: "Some(identity) if !identity.is_stored && !self.is_still_stored(identity) => SessionValidity::Revoked,",
        package: "broker",
        target: "authn",
        test: "reauthentication::deleting_credentials_closes_the_users_connections",
        consequence: "a deleted user can keep reading",
    },
    Mutant {
        name: "partial-certificate-renewal-applied",
        file: "broker/access/src/authn/certificates.rs",
        find: "        } else if !std::mem::replace(&mut last_check.is_handled, true) {",
        replace: "        }\n        if !std::mem::replace(&mut last_check.is_handled, true) {",
        package: "access",
        target: "lib",
        test: "authn::certificates::tests::certificates_reload_only_when_files_are_consistent_and_stable",
        consequence: "a partly written certificate renewal is applied",
    },
];
