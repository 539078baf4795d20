//! The cross-origin (CORS) settings of an HTTP listener.

use crate::config::sources::layers::Layers;

/// Which cross-origin requests an HTTP listener allows. The default allows none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CorsConfig {
    pub(crate) origins: Vec<String>,
    pub(crate) methods: Vec<String>,
    pub(crate) headers: Vec<String>,
    pub(crate) exposed_headers: Vec<String>,
}

impl CorsConfig {
    pub(in crate::config) fn read(layers: &Layers) -> CorsConfig {
        CorsConfig {
            origins: layers.list("ottla.registry.cors.origins"),
            methods: layers.list("ottla.registry.cors.methods"),
            headers: layers.list("ottla.registry.cors.headers"),
            exposed_headers: layers.list("ottla.registry.cors.exposed.headers"),
        }
    }
}
