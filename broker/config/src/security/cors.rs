//! The cross-origin (CORS) settings of an HTTP listener.

use crate::sources::layers::Layers;

/// Which cross-origin requests an HTTP listener allows. The default allows none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CorsConfig {
    pub origins: Vec<String>,
    pub methods: Vec<String>,
    pub headers: Vec<String>,
    pub exposed_headers: Vec<String>,
}

impl CorsConfig {
    pub fn read(layers: &Layers) -> CorsConfig {
        CorsConfig {
            origins: layers.list("ottla.registry.cors.origins"),
            methods: layers.list("ottla.registry.cors.methods"),
            headers: layers.list("ottla.registry.cors.headers"),
            exposed_headers: layers.list("ottla.registry.cors.exposed.headers"),
        }
    }
}
