//! Raises the open-file limit. Thousands of connections and partitions exceed a shell's default.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the limit for this process and its children to the hard limit, or to `required` if higher. Returns
/// advice for the user if the limit stays below `required`.
pub(crate) fn raise(required: u64) -> Option<String> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let enough = maximum.is_none_or(|maximum| maximum >= required);
    let target = if enough { maximum } else { Some(required) };
    let raised = setrlimit(Resource::Nofile, Rlimit { current: target, maximum: target });
    if raised.is_err() {
        // Fall back to the current hard limit. Raising that limit requires privileges and may be forbidden even for
        // root.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    }
    let current = getrlimit(Resource::Nofile).current.or(current);
    let current = current.filter(|current| *current < required)?;
    Some(format!(
        "the open file limit is {current}, but the selected workloads need {required}, so some may fail; run \
         `ulimit -Hn {required}` as root before starting"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reachable_limit_gives_no_advice() {
        assert_eq!(raise(16), None);
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
    }
}
