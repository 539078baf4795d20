//! Paging: a large request is cut into smaller ones of the same API, and their responses are joined into one.
//!
//! It works on encoded bytes, guided by the message declarations, so handlers know nothing of it and neither the whole request
//! nor the whole response ever exists as structs.

mod layout;
mod merge;
mod split;
#[cfg(test)]
mod tests;

pub(super) use layout::{Cost, Layout, MeasureError, Prices, Schema};
pub(super) use merge::Merger;
pub(super) use split::Pages;
