//! Renders folded stacks as SVG. Each function is a box below its callees, with a width proportional to its samples.

use std::fmt::Write as _;

use super::call_tree::CallTree;
use crate::report::escape_xml;

const WIDTH: f64 = 1400.0;
const ROW_HEIGHT: f64 = 16.0;
const HEADER_HEIGHT: f64 = 26.0;
/// Boxes narrower than `MIN_BOX_WIDTH` are omitted. Boxes at least `MIN_LABEL_WIDTH` wide get a label, truncated to fit.
const MIN_BOX_WIDTH: f64 = 0.6;
const MIN_LABEL_WIDTH: f64 = 30.0;
const CHAR_WIDTH: f64 = 6.2;
/// Maximum length of a function name.
const MAX_NAME_CHARS: usize = 200;

pub(super) fn svg(node: &CallTree) -> String {
    let height = HEADER_HEIGHT + ROW_HEIGHT * (node.depth() + 1) as f64;
    let mut drawing = Drawing {
        svg: format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" font-family=\"monospace\" \
             font-size=\"10\">\n<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n<text x=\"8\" y=\"16\">{} samples; \
             orange: the kernel, green: the broker, grey: libraries</text>\n",
            node.samples
        ),
        height,
        total_samples: node.samples as f64,
    };
    drawing.draw("all", node, 0.0, 0);
    drawing.svg + "</svg>\n"
}

struct Drawing {
    svg: String,
    height: f64,
    total_samples: f64,
}

impl Drawing {
    fn draw(&mut self, name: &str, node: &CallTree, left: f64, level: usize) {
        let width = WIDTH * node.samples as f64 / self.total_samples;
        if width < MIN_BOX_WIDTH {
            return;
        }
        let top = self.height - ROW_HEIGHT * (level + 1) as f64;
        let share = 100.0 * node.samples as f64 / self.total_samples;
        let name: String = name.chars().take(MAX_NAME_CHARS).collect();
        let _ = write!(
            self.svg,
            "<g><title>{}: {} samples, {share:.1} %</title><rect x=\"{left:.1}\" y=\"{top:.0}\" width=\"{:.1}\" \
             height=\"{}\" rx=\"2\" fill=\"{}\"/>",
            escape_xml(&name),
            node.samples,
            (width - 0.5).max(0.1),
            ROW_HEIGHT - 1.0,
            colour(&name, node.is_kernel),
        );
        if width >= MIN_LABEL_WIDTH {
            let label: String = name.chars().take(((width - 6.0) / CHAR_WIDTH) as usize).collect();
            let _ =
                write!(self.svg, "<text x=\"{:.1}\" y=\"{:.0}\">{}</text>", left + 3.0, top + 11.0, escape_xml(&label));
        }
        self.svg.push_str("</g>\n");
        let mut callee_left = left;
        for (name, callee) in &node.callees {
            self.draw(name, callee, callee_left, level + 1);
            callee_left += WIDTH * callee.samples as f64 / self.total_samples;
        }
    }
}

fn colour(name: &str, is_kernel: bool) -> &'static str {
    const BROKER_CRATES: [&str; 6] = ["broker::", "storage::", "protocol::", "state::", "raft::", "ottla::"];
    if is_kernel {
        "#f2a65a"
    } else if BROKER_CRATES.iter().any(|part| name.contains(part)) {
        "#7fc8a9"
    } else {
        "#d5d8dc"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn box_width_is_proportional_to_samples() {
        let thread = |frame: &str| format!("t\n\t10 {frame}\n\t20 main\n\n");
        let perf_output = thread("<a as broker::B>").repeat(3) + &thread("c");
        let svg = svg(&CallTree::from_perf_script(&perf_output));
        assert!(svg.contains("4 samples;"), "{svg}");
        let row = svg.lines().find(|line| line.contains("&lt;a as broker::B&gt;: 3 samples, 75.0 %")).unwrap();
        assert!(row.contains("width=\"1049.5\"") && row.contains("#7fc8a9") && row.contains("x=\"0.0\""), "{row}");
        let other = svg.lines().find(|line| line.contains("<title>c: 1 samples")).unwrap();
        assert!(other.contains("x=\"1050.0\""), "{other}");
    }
}
