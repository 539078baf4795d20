//! Mutants in authentication and session expiry.

use super::Plant;

pub(super) const PLANTS: &[Plant] = &[
    Plant {
        name: "asked-before-the-login",
        file: "broker/src/dispatch.rs",
        find: "if is_login { Standing::In } else { session.standing() }",
        replace: "if is_login || !session.has_begun() { Standing::In } else { session.standing() }",
        package: "broker",
        target: "logins",
        test: "mechanisms::nothing_else_is_answered_before_a_login",
        why: "a password is asked for, and nobody needs one",
    },
    Plant {
        name: "renewed-as-somebody-else",
        file: "broker/src/login/session.rs",
        find: "if *before != principal {",
        replace: "if before.by_token != principal.by_token {",
        package: "broker",
        target: "logins",
        test: "renewal::sessions_are_renewed_between_other_requests_or_end",
        why: "bob has what alice has open",
    },
    Plant {
        name: "revoked-user-stays",
        file: "broker/src/login/session.rs",
        find: "Some(login) if login.is_stored && !self.is_still_stored(login) => Standing::Revoked,",
        replace: "Some(login) if !login.is_stored && !self.is_still_stored(login) => Standing::Revoked,",
        package: "broker",
        target: "logins",
        test: "renewal::who_loses_the_credentials_loses_the_connection",
        why: "who was thrown out goes on reading",
    },
    Plant {
        name: "certificates-at-first-sight",
        file: "broker/src/login/certificates.rs",
        find: "        } else if !std::mem::replace(&mut last.is_done, true) {",
        replace: "        }\n        if !std::mem::replace(&mut last.is_done, true) {",
        package: "broker",
        target: "lib",
        test: "login::certificates::tests::what_is_half_written_or_seen_once_is_not_taken",
        why: "half of a renewal is in force",
    },
];
