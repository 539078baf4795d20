//! The syntax of individual values, such as sizes, lists and listener addresses. Nothing here looks up a key.

pub(super) mod byte_size;
pub(super) mod connect;
pub(super) mod connections_per_ip;
pub(super) mod http;
pub(super) mod list;
pub(super) mod listener_security;
pub(super) mod listeners;
