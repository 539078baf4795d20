//! Authentication, authorization and quotas.

pub mod authn;
pub mod authz;
pub mod quota;
