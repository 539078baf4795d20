//! Generates random Avro schemas and mutations of them.

use schemas::json_parser::Value;

/// A SplitMix64 generator, so that a seed gives the same schemas on every machine.
pub(crate) struct SplitMix64(u64);

impl SplitMix64 {
    pub(crate) fn new(seed: u64) -> SplitMix64 {
        SplitMix64(seed)
    }

    fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, end: usize) -> usize {
        (self.bits() % end as u64) as usize
    }

    fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }

    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.below(choices.len())]
    }
}

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
const NUMBERS: [&str; 15] = [
    "0",
    "-0",
    "1",
    "-17",
    "2147483648",
    "123456789012345678",
    "1.0",
    "1.50",
    "-0.0",
    "1e2",
    "1E+7",
    "0.00012",
    "-2.5e-8",
    "123456.789",
    "1e400",
];
const TEXTS: [&str; 7] = ["", "text", "a \"b\" \\ /", "é\u{1}\n\t\u{7f}", "😀", "\u{2028}", "NaN"];

/// Generates schemas, usually with unique type names.
pub(crate) struct Generator {
    rng: SplitMix64,
    /// The full names that references may use, including those of types defined later.
    names: Vec<String>,
    count: usize,
}

impl Generator {
    pub(crate) fn new(rng: SplitMix64) -> Generator {
        Generator { rng, names: Vec::new(), count: 0 }
    }

    /// Returns 64 random bits.
    pub(crate) fn bits(&mut self) -> u64 {
        self.rng.bits()
    }

    /// Generates a schema that may refer to the types of earlier schemas.
    pub(crate) fn schema(&mut self) -> Value {
        if self.rng.one_in(6) { self.any_type(None, 0) } else { self.record(None, 0) }
    }

    fn record(&mut self, namespace: Option<&str>, depth: usize) -> Value {
        let (mut members, inner) = self.named("record", namespace);
        let fields = (0..self.rng.below(5)).map(|at| self.field(at, inner.as_deref(), depth)).collect();
        members.push(member("fields", Value::Array(fields)));
        self.finish(members)
    }

    fn any_type(&mut self, namespace: Option<&str>, depth: usize) -> Value {
        let choices = if depth > 3 { 6 } else { 16 };
        match self.rng.below(choices) {
            0..=3 => text(self.rng.pick(&PRIMITIVES)),
            4 => self.reference(namespace),
            5 => self.primitive(),
            6 | 7 => self.record(namespace, depth + 1),
            8 => self.enumeration(namespace),
            9 => {
                let (mut members, _) = self.named("fixed", namespace);
                members.push(member("size", Value::Number(self.rng.below(20).to_string())));
                self.finish(members)
            }
            10 | 11 => {
                let items = self.any_type(namespace, depth + 1);
                self.finish(vec![member("type", text("array")), member("items", items)])
            }
            12 => {
                let values = self.any_type(namespace, depth + 1);
                self.finish(vec![member("type", text("map")), member("values", values)])
            }
            _ => self.union(namespace, depth),
        }
    }

    fn union(&mut self, namespace: Option<&str>, depth: usize) -> Value {
        let mut branches: Vec<Value> = Vec::new();
        if self.rng.one_in(2) {
            branches.push(text("null"));
        }
        for _ in 0..=self.rng.below(3) {
            let branch = self.any_type(namespace, depth + 1);
            if !matches!(branch, Value::Array(_)) && !branches.contains(&branch) || self.rng.one_in(50) {
                branches.push(branch);
            }
        }
        Value::Array(branches)
    }

    /// Starts a named type. Returns its first JSON members, and the namespace that applies to the types nested in it.
    fn named(&mut self, kind: &str, enclosing_namespace: Option<&str>) -> (Vec<(String, Value)>, Option<String>) {
        if !self.rng.one_in(40) {
            self.count += 1;
        }
        let simple = if self.rng.one_in(60) { "string".to_owned() } else { format!("T{}", self.count) };
        let mut members = vec![member("type", text(kind))];
        let namespace = match self.rng.below(6) {
            0 => {
                let namespace = self.rng.pick(&["", "x", "x.y"]);
                members.push(member("namespace", text(namespace)));
                Some(namespace.to_owned()).filter(|namespace| !namespace.is_empty())
            }
            1 => {
                members.push(member("name", text(&format!("x.y.{simple}"))));
                Some("x.y".to_owned())
            }
            _ => enclosing_namespace.map(str::to_owned),
        };
        if !members.iter().any(|(name, _)| name == "name") {
            members.push(member("name", text(&simple)));
        }
        self.names.push(namespace.as_ref().map_or(simple.clone(), |namespace| format!("{namespace}.{simple}")));
        if self.rng.one_in(6) {
            members.push(member("doc", text(self.rng.pick(&TEXTS))));
        }
        if self.rng.one_in(6) {
            let aliases = ["Old", "x.Old", ".Old", "x.y.Old", "Old"].map(text);
            members.push(member("aliases", Value::Array(aliases[self.rng.below(5)..].to_vec())));
        }
        (members, namespace)
    }

    fn field(&mut self, at: usize, namespace: Option<&str>, depth: usize) -> Value {
        let field_type = self.any_type(namespace, depth + 1);
        let mut members = vec![member("name", text(&format!("f{at}")))];
        if self.rng.one_in(3) {
            let default = if self.rng.one_in(12) { self.value(2) } else { self.default(&field_type) };
            members.push(member("default", default));
        }
        members.push(member("type", field_type));
        if self.rng.one_in(8) {
            members.push(member("order", text(self.rng.pick(&["ascending", "descending", "ignore", "IGNORE"]))));
        }
        if self.rng.one_in(8) {
            members.push(member("aliases", Value::Array(vec![text("f1"), text("g")])));
        }
        if self.rng.one_in(8) {
            members.push(member("doc", text(self.rng.pick(&TEXTS))));
        }
        self.finish(members)
    }

    fn enumeration(&mut self, namespace: Option<&str>) -> Value {
        let (mut members, _) = self.named("enum", namespace);
        let symbols = &["A", "B", "C", "D"].map(text)[self.rng.below(4)..];
        if self.rng.one_in(3) {
            members.push(member("default", symbols[0].clone()));
        }
        members.push(member("symbols", Value::Array(symbols.to_vec())));
        self.finish(members)
    }

    fn primitive(&mut self) -> Value {
        let (base_type, logical) = [
            ("long", "timestamp-millis"),
            ("int", "date"),
            ("string", "uuid"),
            ("bytes", "decimal"),
            ("bytes", "unheard-of"),
        ][self.rng.below(5)];
        let mut members = vec![member("type", text(base_type)), member("logicalType", text(logical))];
        if logical == "decimal" {
            members.push(member("precision", Value::Number("9".to_owned())));
        }
        self.finish(members)
    }

    fn reference(&mut self, namespace: Option<&str>) -> Value {
        if self.names.is_empty() {
            return text("int");
        }
        // Pick a known name or, for the one index past the end, the name of the next type to be defined (a forward
        // reference).
        let name = match self.rng.below(self.names.len() + 1) {
            at if at < self.names.len() => self.names[at].clone(),
            _ => format!("T{}", self.count + 1),
        };
        match namespace.and_then(|prefix| name.strip_prefix(prefix)?.strip_prefix('.')) {
            Some(simple) if self.rng.one_in(2) => text(simple),
            _ => text(&name),
        }
    }

    /// Generates a default value for `field_type`. The value may be invalid if the type is a reference to a named type.
    fn default(&mut self, field_type: &Value) -> Value {
        let kind = match field_type {
            Value::Array(branches) => {
                let at = self.rng.below(branches.len().max(1));
                return branches.get(at).map_or(Value::Null, |branch| self.default(&branch.clone()));
            }
            Value::String(name) => name.as_str(),
            other => other.get("type").and_then(Value::as_str).unwrap_or_default(),
        };
        match kind {
            "null" => Value::Null,
            "boolean" => Value::Bool(self.rng.one_in(2)),
            "int" => Value::Number(self.rng.pick(&NUMBERS[..4]).to_owned()),
            "long" => Value::Number(self.rng.pick(&NUMBERS[..6]).to_owned()),
            "float" | "double" if self.rng.one_in(6) => text(self.rng.pick(&["NaN", "-Infinity", "1.5"])),
            "float" | "double" => Value::Number(self.rng.pick(&NUMBERS).to_owned()),
            "bytes" | "string" | "fixed" => text(self.rng.pick(&TEXTS)),
            "enum" => {
                field_type.get("symbols").and_then(Value::as_array).map_or(Value::Null, |symbols| symbols[0].clone())
            }
            "array" => Value::Array(Vec::new()),
            "record" if !self.rng.one_in(4) => {
                let fields = field_type.get("fields").and_then(Value::as_array).unwrap_or_default();
                let value = |field: &Value| {
                    let name = field.get("name").and_then(Value::as_str).unwrap_or_default();
                    member(name, self.default(&field.get("type").cloned().unwrap_or(Value::Null)))
                };
                Value::Object(fields.iter().map(value).collect())
            }
            _ => Value::Object(Vec::new()),
        }
    }

    fn value(&mut self, depth: usize) -> Value {
        match self.rng.below(if depth == 0 { 4 } else { 6 }) {
            0 => Value::Null,
            1 => Value::Bool(true),
            2 => Value::Number(self.rng.pick(&NUMBERS).to_owned()),
            3 => text(self.rng.pick(&TEXTS)),
            4 => Value::Array((0..self.rng.below(3)).map(|_| self.value(depth - 1)).collect()),
            _ => Value::Object(
                (0..self.rng.below(3)).map(|at| member(&format!("p{at}"), self.value(depth - 1))).collect(),
            ),
        }
    }

    /// Randomly adds custom attributes and reorders the members.
    fn finish(&mut self, mut members: Vec<(String, Value)>) -> Value {
        while self.rng.one_in(5) {
            let name = self.rng.pick(&["zeta", "alpha", "avro.java.string", "é \"q\"", "symbols", "default", "order"]);
            if !members.iter().any(|(other, _)| other == name) {
                members.push(member(name, self.value(2)));
            }
        }
        if self.rng.one_in(4) {
            let at = self.rng.below(members.len());
            members.rotate_left(at);
        }
        Value::Object(members)
    }

    /// Returns a randomly evolved copy of the schema.
    pub(crate) fn evolve(&mut self, schema: &Value) -> Value {
        match schema {
            Value::String(name) if PRIMITIVES.contains(&name.as_str()) && self.rng.one_in(12) => {
                text(self.rng.pick(&PRIMITIVES))
            }
            Value::Array(items) => {
                let mut items: Vec<Value> = items.iter().map(|item| self.evolve(item)).collect();
                if items.len() > 1 && self.rng.one_in(12) {
                    items.remove(self.rng.below(items.len()));
                }
                if !items.is_empty() && self.rng.one_in(12) {
                    items.rotate_left(1);
                }
                Value::Array(items)
            }
            Value::Object(members) => {
                let mut members: Vec<_> =
                    members.iter().map(|(name, value)| (name.clone(), self.evolve_member(name, value))).collect();
                if self.rng.one_in(15) {
                    members.retain(|(name, _)| name != "default" && name != "aliases");
                }
                Value::Object(members)
            }
            other => other.clone(),
        }
    }

    fn evolve_member(&mut self, name: &str, value: &Value) -> Value {
        match (name, value) {
            ("name", Value::String(name)) if self.rng.one_in(25) => {
                text(if name.starts_with('f') { self.rng.pick(&["g", "f0", "f9"]) } else { "Old" })
            }
            ("size", _) if self.rng.one_in(8) => Value::Number("7".to_owned()),
            ("symbols", _) if self.rng.one_in(8) => Value::Array(vec![text("A"), text("E")]),
            ("fields", Value::Array(fields)) => {
                let mut fields: Vec<Value> = fields.iter().map(|field| self.evolve(field)).collect();
                if self.rng.one_in(5) {
                    fields.push(self.field(7, None, 3));
                }
                if !fields.is_empty() && self.rng.one_in(8) {
                    fields.remove(self.rng.below(fields.len()));
                }
                Value::Array(fields)
            }
            ("type" | "items" | "values", _) if self.rng.one_in(25) => Value::Array(vec![text("null"), value.clone()]),
            ("type" | "items" | "values", _) => self.evolve(value),
            _ => value.clone(),
        }
    }
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

fn member(name: &str, value: Value) -> (String, Value) {
    (name.to_owned(), value)
}
