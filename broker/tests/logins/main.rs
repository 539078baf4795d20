//! How clients come in, against a broker in this process: by each mechanism, in time, and as nobody else.

#![allow(clippy::unwrap_used, reason = "whatever fails here fails the test")]

mod certificates;
mod cluster;
mod decoys;
mod http;
mod mechanisms;
mod renewal;
mod rig;
mod strangers;
mod token_keys;
