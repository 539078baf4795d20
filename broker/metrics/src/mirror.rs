//! Metrics of the mirrors. A partition is reported by its leader.

use mirror::LeaderStatus;

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::Gauge;
use super::scrape_snapshot::ScrapeView;

type Measure = fn(&[LeaderStatus]) -> f64;

const GAUGES: [(&str, &str, Measure); 3] = [
    ("ottla_mirror_lag_records", "Offsets that the source had when it was last seen, and the copy lacks.", |led| {
        led.iter().filter_map(|one| one.status.lag()).fold(0.0, |sum, lag| sum + lag as f64)
    }),
    ("ottla_mirror_lag_seconds", "The longest time since a partition's copy was last known to be complete.", |led| {
        led.iter().filter_map(|one| one.status.lag_ms).max().unwrap_or(0) as f64 / 1e3
    }),
    ("ottla_mirror_stopped_partitions", "Partitions whose copying needs an operator.", |led| {
        led.iter().filter(|one| one.status.is_stopped).count() as f64
    }),
];

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let (image, mirrors) = (view.broker.image(), view.broker.mirrors());
    let all: Vec<_> = image.mirrors().map(|(name, mirror)| (name, mirror, mirrors.leader_statuses(name))).collect();
    if all.is_empty() {
        return;
    }
    for (metric, help, measure) in GAUGES {
        out.family(metric, Gauge, help);
        all.iter().for_each(|(name, _, led)| out.sample(metric, &[("mirror", Text(name))], measure(led)));
    }
    out.family("ottla_mirror_paused", Gauge, "Whether the mirror is paused.");
    for (name, mirror, _) in &all {
        out.sample("ottla_mirror_paused", &[("mirror", Text(name))], u8::from(mirror.is_paused && !mirror.is_promoted));
    }
    out.family("ottla_mirror_problems", Gauge, "Problems with copying topics, settings and group offsets.");
    for (name, count) in all.iter().filter_map(|(name, ..)| Some((name, mirrors.problem_count(&image, name)?))) {
        out.sample("ottla_mirror_problems", &[("mirror", Text(name))], count);
    }
}
