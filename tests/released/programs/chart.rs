//! Lists every value in the Helm chart's `values.yaml`, with its default.

use saphyr_parser::{Event, Parser};

const VALUES: &str = include_str!("../../../k8s/chart/ottla/values.yaml");

/// A YAML map or list that is still being parsed.
struct OpenContainer {
    path: String,
    /// The key of the next value in a map. List items use their index.
    next_key: Option<String>,
    count: usize,
    is_map: bool,
}

impl OpenContainer {
    /// Returns the path of this container's next child, such as `a.b` in a map or `a[0]` in a list.
    fn next_path(&mut self) -> String {
        self.count += 1;
        match self.next_key.take() {
            Some(key) if self.path.is_empty() => key,
            Some(key) => format!("{}.{key}", self.path),
            None => format!("{}[{}]", self.path, self.count - 1),
        }
    }
}

pub(super) fn lines() -> Vec<String> {
    let (mut lines, mut open) = (Vec::new(), Vec::<OpenContainer>::new());
    let mut add_line = |path: &str, default: &str| {
        lines.push(format!("chart {path}: default={}", default.replace(char::is_whitespace, "_")));
    };
    for event in Parser::new_from_str(VALUES) {
        match event.expect("the values file is valid YAML").0 {
            Event::Scalar(text, ..) => match open.last_mut().expect("the file is a map") {
                map if map.is_map && map.next_key.is_none() => map.next_key = Some(text.into_owned()),
                container => add_line(&container.next_path(), &text),
            },
            event @ (Event::MappingStart(..) | Event::SequenceStart(..)) => {
                let path = open.last_mut().map(OpenContainer::next_path).unwrap_or_default();
                open.push(OpenContainer {
                    path,
                    next_key: None,
                    count: 0,
                    is_map: matches!(event, Event::MappingStart(..)),
                });
            }
            Event::MappingEnd | Event::SequenceEnd => {
                let ended = open.pop().expect("a collection is open");
                if ended.count == 0 {
                    add_line(&ended.path, if ended.is_map { "{}" } else { "[]" });
                }
            }
            _ => {}
        }
    }
    lines
}
