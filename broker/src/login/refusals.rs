//! Tracks failed authentications by source address, to rate-limit their log lines and to delay responses
//! progressively.
//!
//! Clients retry immediately, so a misconfigured client uses up its address's log allowance within a second. New
//! failure reasons get a separate allowance, so that a user who fixes one mistake and makes another still finds it in
//! the log.

use std::collections::{HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use crate::mutex::lock;

/// The maximum number of tracked addresses.
const ADDRESSES_MAX: usize = 10_000;
/// The burst of log lines allowed per address.
const LINES_MAX: u64 = 5;
/// The additional burst allowed for lines with a new reason.
const NEWS_MAX: u64 = 20;
/// The interval at which each allowance gains one line.
const LINE_MS: u64 = 10_000;
/// The maximum accumulated delay. It is capped because a user who merely mistyped a password waits too.
const WAIT_MAX_MS: u64 = 5_000;

/// Recent authentication failures, by address.
#[derive(Default)]
pub(super) struct Refusals(Mutex<HashMap<IpAddr, Refused>>);

struct Refused {
    /// The time at which the last delayed response is due.
    answered_ms: u64,
    of_logins: Lines,
    of_strangers: Lines,
}

/// The log rate limit of one address.
struct Lines {
    of_any: Allowance,
    of_news: Allowance,
    /// Hashes of the most recently logged reasons.
    told: VecDeque<u64>,
    untold: u64,
}

struct Allowance {
    left: u64,
    max: u64,
    filled_ms: u64,
}

/// How to handle a failed authentication.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Noted {
    /// The delay before responding.
    pub(super) wait: Duration,
    /// `None` to suppress the log line, or else the number of lines suppressed before it.
    pub(super) line: Option<u64>,
}

impl Refusals {
    /// Records a failure from `ip`, with `about` identifying the reason. Responses to one address are spaced `delay`
    /// apart, so that guessing on many connections is no faster than on one.
    pub(super) fn note(&self, ip: IpAddr, about: impl Hash, delay: Duration, now_ms: u64) -> Noted {
        let delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
        let latest_ms = now_ms.saturating_add(WAIT_MAX_MS.max(delay_ms));
        self.with(ip, now_ms, |refused| {
            refused.answered_ms = refused.answered_ms.saturating_add(delay_ms).min(latest_ms);
            let line = refused.of_logins.next(about, now_ms);
            Noted { wait: Duration::from_millis(refused.answered_ms - now_ms), line }
        })
    }

    /// Records a client that uses the wrong protocol, which adds no authentication delay. The result is as for
    /// [`Noted::line`].
    pub(super) fn note_stranger(&self, ip: IpAddr, about: impl Hash, now_ms: u64) -> Option<u64> {
        self.with(ip, now_ms, |refused| refused.of_strangers.next(about, now_ms))
    }

    fn with<T>(&self, ip: IpAddr, now_ms: u64, act: impl FnOnce(&mut Refused) -> T) -> T {
        let mut by_ip = lock(&self.0);
        let ip = origin(ip);
        if by_ip.len() >= ADDRESSES_MAX && !by_ip.contains_key(&ip) {
            by_ip.retain(|_, refused| refused.is_recent(now_ms));
            if by_ip.len() >= ADDRESSES_MAX {
                by_ip.clear();
            }
        }
        let lines = || Lines {
            of_any: Allowance { left: LINES_MAX, max: LINES_MAX, filled_ms: now_ms },
            of_news: Allowance { left: NEWS_MAX, max: NEWS_MAX, filled_ms: now_ms },
            told: VecDeque::new(),
            untold: 0,
        };
        let refused =
            by_ip.entry(ip).or_insert_with(|| Refused { answered_ms: 0, of_logins: lines(), of_strangers: lines() });
        refused.answered_ms = refused.answered_ms.max(now_ms);
        act(refused)
    }
}

impl Lines {
    /// Returns `None` to suppress the line, or else the number of lines suppressed before it.
    fn next(&mut self, about: impl Hash, now_ms: u64) -> Option<u64> {
        let mut hasher = DefaultHasher::new();
        about.hash(&mut hasher);
        let about = hasher.finish();
        let is_news = !self.told.contains(&about);
        if !(self.of_any.take(now_ms) || is_news && self.of_news.take(now_ms)) {
            self.untold += 1;
            return None;
        }
        if is_news {
            self.told.truncate(NEWS_MAX as usize - 1);
            self.told.push_front(about);
        }
        Some(std::mem::take(&mut self.untold))
    }
}

impl Allowance {
    fn take(&mut self, now_ms: u64) -> bool {
        let more = now_ms.saturating_sub(self.filled_ms) / LINE_MS;
        self.left = (self.left + more).min(self.max);
        self.filled_ms += more * LINE_MS;
        let is_left = self.left > 0;
        self.left -= u64::from(is_left);
        is_left
    }
}

impl Refused {
    fn is_recent(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.answered_ms) < LINES_MAX * LINE_MS
    }
}

/// Groups IPv6 addresses by /64 prefix, because one host can use the whole prefix.
fn origin(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => {
            let [a, b, c, d, ..] = ip.segments();
            IpAddr::from([a, b, c, d, 0, 0, 0, 0])
        }
        ip => ip,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Duration = Duration::from_millis(100);

    #[test]
    fn guesses_wait_for_each_other_and_are_told_now_and_then() {
        let (refusals, ip) = (Refusals::default(), IpAddr::from([127, 0, 0, 1]));
        let noted: Vec<Noted> = (0..100).map(|_| refusals.note(ip, 0, DELAY, 1_000)).collect();
        assert_eq!(noted[0], Noted { wait: DELAY, line: Some(0) });
        assert_eq!(noted[9].wait, 10 * DELAY);
        assert_eq!(noted[99].wait, Duration::from_millis(WAIT_MAX_MS));
        assert_eq!(noted.iter().filter(|noted| noted.line.is_some()).count() as u64, LINES_MAX);
        assert_eq!(refusals.note(IpAddr::from([127, 0, 0, 2]), 0, DELAY, 1_000).wait, DELAY, "nobody else waits");
        let later = refusals.note("::ffff:127.0.0.1".parse().unwrap(), 0, DELAY, 1_000 + LINE_MS);
        assert_eq!(later, Noted { wait: DELAY, line: Some(100 - LINES_MAX) });
    }

    #[test]
    fn another_mistake_is_told_after_many_of_the_same() {
        let (refusals, ip) = (Refusals::default(), IpAddr::from([127, 0, 0, 1]));
        let lines = |about: &str| (0..50).filter(|_| refusals.note(ip, about, DELAY, 1_000).line.is_some()).count();
        assert_eq!(["mechanism", "password", "mechanism", "certificate"].map(lines), [LINES_MAX as usize, 1, 0, 1]);
        // Made-up user names also count as new reasons.
        let made_up = (0..1_000).filter(|name| refusals.note(ip, name, DELAY, 1_000).line.is_some()).count();
        assert_eq!(made_up as u64, NEWS_MAX - 2);
    }

    #[test]
    fn strangers_are_told_of_as_seldom_and_delay_no_login() {
        let (refusals, ip) = (Refusals::default(), IpAddr::from([127, 0, 0, 1]));
        let told: Vec<_> = (0..100).filter_map(|_| refusals.note_stranger(ip, 0, 1_000)).collect();
        assert_eq!(told, [0; LINES_MAX as usize]);
        assert_eq!(refusals.note(ip, 0, DELAY, 1_000), Noted { wait: DELAY, line: Some(0) });
        assert_eq!(refusals.note_stranger(ip, 0, 1_000 + LINE_MS), Some(100 - LINES_MAX));
    }

    #[test]
    fn so_many_addresses_are_remembered() {
        let refusals = Refusals::default();
        for number in 0..3 * ADDRESSES_MAX as u32 {
            refusals.note(IpAddr::from(number.to_be_bytes()), 0, DELAY, u64::from(number));
            assert!(lock(&refusals.0).len() <= ADDRESSES_MAX);
        }
        let prefixed = |host: u16| IpAddr::from([0x2001, 0xdb8, 0, 1, 0, 0, 0, host]);
        refusals.note(prefixed(1), 0, DELAY, 0);
        assert_eq!(refusals.note(prefixed(2), 0, DELAY, 0).wait, 2 * DELAY);
    }
}
