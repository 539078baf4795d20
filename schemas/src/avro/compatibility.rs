//! Checks whether a reader schema can read data written with a writer schema, with the rules and ordering of Java's
//! `SchemaCompatibility`.
//!
//! Each pair of types is compared once, so recursive schemas terminate. The comparison uses an explicit stack, because
//! two cycles of different lengths can nest as deeply as the product of their lengths. Only a verdict is stored per
//! pair; the mismatches are recomputed for reporting.

use super::names::Name;
use super::types::{Enum, Field, Named, Primitive, Record, Shape, TypeId, Types};
use std::collections::{HashMap, HashSet};

/// The maximum number of type pairs compared, which take 12 MB.
const PAIRS_MAX: usize = 114_000;
/// The maximum total steps of the pairs on the stack. Each pair counts as [`FRAME_STEPS`] extra steps.
const OPEN_STEPS_MAX: usize = 120_000;
const FRAME_STEPS: usize = 4;
/// Reporting stops once the mismatch paths reach this total length.
const PATHS_MAX_BYTES: usize = 256 * 1024;
/// The maximum number of fields, symbols and union branches examined.
const STEPS_MAX: usize = 4_000_000;
/// In larger reader unions, only the branches whose name could match the writer type are compared. Java compares all
/// branches, and the path that it reports for some mismatches depends on where it first met the pair.
const UNION_COMPARED_WHOLE: usize = 32;
/// The maximum number of mismatches reported. Java repeats a mismatch for each path that leads to it.
const MISMATCHES_MAX: usize = 1000;
/// The step budget for reporting mismatches after the first.
const TOLD_STEPS_MAX: usize = 1_000_000;

/// An incompatibility between two types.
#[derive(Clone, Debug)]
pub(super) struct Mismatch {
    pub(super) why: Why,
    pub(super) reader: TypeId,
    pub(super) writer: TypeId,
    /// The location, as a JSON pointer.
    pub(super) path: String,
    /// The reader's record and the index of the affected field.
    pub(super) field: Option<(TypeId, usize)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Why {
    Name,
    FixedSize,
    EnumSymbols,
    MissingDefault,
    Type,
    /// No branch of the reader's union can read this writer type.
    UnionBranch(TypeId),
}

/// Why two schemas cannot be compared.
#[derive(Clone, Debug)]
pub(super) enum Failure {
    TooLarge,
    /// A reader field and its aliases match several writer fields.
    Ambiguous {
        record: TypeId,
        at: usize,
    },
}

pub(super) fn mismatches(reader: (&Types, TypeId), writer: (&Types, TypeId)) -> Result<Vec<Mismatch>, Failure> {
    let mut checker = Checker {
        reader: reader.0,
        writer: writer.0,
        large_unions: HashMap::new(),
        steps: 0,
        open_steps: 0,
        ended: 0,
        pairs: Vec::new(),
        known: HashMap::new(),
    };
    checker.compare(reader.1, writer.1)?;
    checker.told()
}

/// An index into the checker's pairs. Pair 0 is the two root types.
type PairId = usize;

/// A reader's type and a writer's.
#[derive(Clone, Copy)]
struct Pair {
    reader: TypeId,
    writer: TypeId,
    /// The enclosing pair in which this pair was first met.
    around: PairId,
    spot: Spot,
    /// The pair's position in completion order. `None` while it is being compared, during which it counts as
    /// compatible.
    ended: Option<usize>,
    is_bad: bool,
}

/// A location within a pair.
#[derive(Clone, Copy)]
enum Spot {
    /// Starts a new path: comparisons made for a union are reported as if they were at the root.
    Alone,
    Here,
    Word(&'static str),
    Branch(usize),
    Field(usize),
    TypeOfField(usize),
}

/// How the results of the steps combine into the pair's result.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// Every step must be compatible.
    All,
    /// The reader is a union, so one compatible branch is enough.
    AnyBranch,
    /// Both are unions, so the reader's union must accept each writer branch.
    EachBranch,
}

#[derive(Clone, Copy)]
enum Step {
    Compare { reader: TypeId, writer: TypeId, spot: Spot },
    Mismatch { why: Why, spot: Spot },
}

/// A stack frame for a pair that is being compared.
struct Frame {
    pair: PairId,
    rule: Rule,
    steps: std::vec::IntoIter<Step>,
    /// The frame's contribution to `open_steps`.
    weight: usize,
}

/// The branches of a union by simple name and alias. Unnamed types are under the empty name.
type ByName<'a> = HashMap<&'a str, Vec<TypeId>>;

struct Checker<'a> {
    reader: &'a Types,
    writer: &'a Types,
    large_unions: HashMap<TypeId, ByName<'a>>,
    steps: usize,
    open_steps: usize,
    ended: usize,
    pairs: Vec<Pair>,
    known: HashMap<(TypeId, TypeId), PairId>,
}

impl<'a> Checker<'a> {
    fn compare(&mut self, reader: TypeId, writer: TypeId) -> Result<(), Failure> {
        let mut frames = vec![self.begin(reader, writer, 0, Spot::Alone)?];
        while let Some(frame) = frames.last_mut() {
            match frame.steps.next() {
                Some(Step::Mismatch { .. }) => self.pairs[frame.pair].is_bad = true,
                Some(Step::Compare { reader, writer, .. }) if self.takes_primitive(reader, writer) => {
                    self.conclude(frame, false);
                }
                // Such a mismatch is never reported by itself, so it needs no pair.
                Some(Step::Compare { reader, writer, .. })
                    if frame.rule == Rule::AnyBranch
                        && matches!(self.reader[reader].shape, Shape::Primitive(_))
                        && matches!(self.writer[writer].shape, Shape::Primitive(_)) => {}
                Some(Step::Compare { reader, writer, spot }) => match self.known.get(&(reader, writer)) {
                    Some(&known) => {
                        let Pair { ended, is_bad, .. } = self.pairs[known];
                        self.conclude(frame, is_bad && ended.is_some());
                    }
                    None => {
                        let around = frame.pair;
                        frames.push(self.begin(reader, writer, around, spot)?);
                    }
                },
                None => {
                    let pair = &mut self.pairs[frame.pair];
                    // A compatible branch would have changed the rule to `All`.
                    pair.is_bad |= frame.rule == Rule::AnyBranch;
                    pair.ended = Some(self.ended);
                    self.ended += 1;
                    let is_bad = pair.is_bad;
                    self.open_steps -= frame.weight;
                    frames.pop();
                    if let Some(frame) = frames.last_mut() {
                        self.conclude(frame, is_bad);
                    }
                }
            }
        }
        Ok(())
    }

    fn begin(&mut self, reader: TypeId, writer: TypeId, around: PairId, spot: Spot) -> Result<Frame, Failure> {
        let types = self.reader;
        if let Shape::Union(branches) = &types[reader].shape
            && branches.len() > UNION_COMPARED_WHOLE
        {
            self.large_unions.entry(reader).or_insert_with(|| by_name(types, branches));
        }
        let (rule, steps) = self.steps(reader, writer)?;
        self.steps += steps.len() + size(&self.reader[reader].shape) + size(&self.writer[writer].shape);
        let weight = steps.len() + FRAME_STEPS;
        self.open_steps += weight;
        if self.steps > STEPS_MAX || self.open_steps > OPEN_STEPS_MAX || self.pairs.len() >= PAIRS_MAX {
            return Err(Failure::TooLarge);
        }
        let pair = self.pairs.len();
        self.pairs.push(Pair { reader, writer, around, spot, ended: None, is_bad: false });
        self.known.insert((reader, writer), pair);
        Ok(Frame { pair, rule, steps: steps.into_iter(), weight })
    }

    /// Folds the result of a step into its frame.
    fn conclude(&mut self, frame: &mut Frame, is_bad: bool) {
        match frame.rule {
            Rule::All | Rule::EachBranch => self.pairs[frame.pair].is_bad |= is_bad,
            Rule::AnyBranch if is_bad => {}
            Rule::AnyBranch => {
                frame.rule = Rule::All;
                frame.steps = Vec::new().into_iter();
            }
        }
    }

    /// Returns the mismatches in the order in which Java finds them.
    fn told(&self) -> Result<Vec<Mismatch>, Failure> {
        let (mut mismatches, mut steps) = (Vec::<Mismatch>::new(), 0);
        let (mut measured, mut paths_bytes) = (0, 0);
        let mut frames = Vec::new();
        if self.pairs[0].is_bad {
            frames.push(self.again(0)?);
        }
        while let Some(frame) = frames.last_mut() {
            steps += 1;
            paths_bytes += mismatches[measured..].iter().map(|mismatch| mismatch.path.len()).sum::<usize>();
            measured = mismatches.len();
            if mismatches.len() == MISMATCHES_MAX
                || paths_bytes > PATHS_MAX_BYTES
                || steps > TOLD_STEPS_MAX && !mismatches.is_empty()
            {
                break;
            }
            let pair = frame.pair;
            if frame.rule == Rule::AnyBranch {
                mismatches.push(self.mismatch(pair, Why::UnionBranch(self.pairs[pair].writer), Spot::Here));
                frames.pop();
                continue;
            }
            match frame.steps.next() {
                None => {
                    frames.pop();
                }
                Some(Step::Mismatch { why, spot }) => mismatches.push(self.mismatch(pair, why, spot)),
                Some(Step::Compare { reader, writer, .. }) => {
                    let known = self.known.get(&(reader, writer)).copied();
                    // A pair that finished later was still in progress at this step, so it counted as compatible.
                    let bad =
                        known.filter(|&id| self.pairs[id].is_bad && self.pairs[id].ended < self.pairs[pair].ended);
                    match bad {
                        Some(_) if frame.rule == Rule::EachBranch => {
                            let at = self.branch_at(pair, frame.steps.len());
                            mismatches.push(self.mismatch(pair, Why::UnionBranch(writer), Spot::Branch(at)));
                        }
                        Some(bad) => frames.push(self.again(bad)?),
                        None => {}
                    }
                }
            }
        }
        Ok(mismatches)
    }

    fn again(&self, pair: PairId) -> Result<Frame, Failure> {
        let (rule, steps) = self.steps(self.pairs[pair].reader, self.pairs[pair].writer)?;
        Ok(Frame { pair, rule, weight: steps.len() + FRAME_STEPS, steps: steps.into_iter() })
    }

    /// Returns the index of a writer's union branch, given the number of branches after it.
    fn branch_at(&self, pair: PairId, left: usize) -> usize {
        match &self.writer[self.pairs[pair].writer].shape {
            Shape::Union(branches) => branches.len().saturating_sub(left + 1),
            _ => 0,
        }
    }

    fn mismatch(&self, pair: PairId, why: Why, spot: Spot) -> Mismatch {
        let Pair { reader, writer, .. } = self.pairs[pair];
        let (mut words, mut field) = (Vec::new(), None);
        let (mut around, mut spot) = (pair, spot);
        loop {
            match spot {
                Spot::Alone => break,
                Spot::Here => {}
                Spot::Word(word) => words.push(word.to_owned()),
                Spot::Branch(at) => words.push(at.to_string()),
                Spot::Field(at) | Spot::TypeOfField(at) => {
                    field = field.or(Some((self.pairs[around].reader, at)));
                    if matches!(spot, Spot::TypeOfField(_)) {
                        words.push("type".to_owned());
                    }
                    words.extend([at.to_string(), "fields".to_owned()]);
                }
            }
            (around, spot) = (self.pairs[around].around, self.pairs[around].spot);
        }
        words.reverse();
        Mismatch { why, reader, writer, path: format!("/{}", words.join("/")), field }
    }

    fn takes_primitive(&self, reader: TypeId, writer: TypeId) -> bool {
        match (&self.reader[reader].shape, &self.writer[writer].shape) {
            (Shape::Primitive(reader), Shape::Primitive(writer)) => reads(*reader, *writer),
            _ => false,
        }
    }

    fn steps(&self, reader: TypeId, writer: TypeId) -> Result<(Rule, Vec<Step>), Failure> {
        let inside =
            |&reader: &TypeId, &writer: &TypeId, word| vec![Step::Compare { reader, writer, spot: Spot::Word(word) }];
        let steps = match (&self.reader[reader].shape, &self.writer[writer].shape) {
            (Shape::Primitive(reader), Shape::Primitive(writer)) if reads(*reader, *writer) => Vec::new(),
            (Shape::Array(reader), Shape::Array(writer)) => inside(reader, writer, "items"),
            (Shape::Map(reader), Shape::Map(writer)) => inside(reader, writer, "values"),
            (Shape::Fixed(reader), Shape::Fixed(writer)) => {
                let mut steps = names(&reader.named, &writer.named);
                if reader.size != writer.size {
                    steps.push(Step::Mismatch { why: Why::FixedSize, spot: Spot::Word("size") });
                }
                steps
            }
            (Shape::Enum(reader), Shape::Enum(writer)) => {
                let mut steps = names(&reader.named, &writer.named);
                if reader.default.is_none() && !missing_symbols(reader, writer).is_empty() {
                    steps.push(Step::Mismatch { why: Why::EnumSymbols, spot: Spot::Word("symbols") });
                }
                steps
            }
            (Shape::Record(record), Shape::Record(written)) => self.fields((reader, record), (writer, written))?,
            (Shape::Union(_), Shape::Union(branches)) => {
                let compare = |&writer| Step::Compare { reader, writer, spot: Spot::Alone };
                return Ok((Rule::EachBranch, branches.iter().map(compare).collect()));
            }
            (Shape::Union(branches), _) => {
                let name = self.writer[writer].named().map_or("", |named| named.name.simple());
                let branches = match self.large_unions.get(&reader) {
                    Some(by_name) => by_name.get(name).map_or(&[][..], Vec::as_slice),
                    None => branches.as_slice(),
                };
                let compare = |&reader| Step::Compare { reader, writer, spot: Spot::Alone };
                return Ok((Rule::AnyBranch, branches.iter().map(compare).collect()));
            }
            (_, Shape::Union(branches)) => {
                let compare = |(at, &writer)| Step::Compare { reader, writer, spot: Spot::Branch(at) };
                branches.iter().enumerate().map(compare).collect()
            }
            _ => vec![Step::Mismatch { why: Why::Type, spot: Spot::Here }],
        };
        Ok((Rule::All, steps))
    }

    fn fields(
        &self,
        (reader, record): (TypeId, &Record),
        (writer, written): (TypeId, &Record),
    ) -> Result<Vec<Step>, Failure> {
        let mut steps = names(&record.named, &written.named);
        for (at, field) in record.fields.iter().enumerate() {
            let found = written_field(written, field).map_err(|()| Failure::Ambiguous { record: reader, at })?;
            let of = match found {
                Some(found) if self.takes_primitive(field.of, found.of) => continue,
                Some(found) => found.of,
                None if field.default.is_some() => continue,
                // If the field's enum type has its own default, Java compares that enum with the writer's record.
                None if matches!(&self.reader[field.of].shape, Shape::Enum(of) if of.default.is_some()) => writer,
                None => {
                    steps.push(Step::Mismatch { why: Why::MissingDefault, spot: Spot::Field(at) });
                    continue;
                }
            };
            steps.push(Step::Compare { reader: field.of, writer: of, spot: Spot::TypeOfField(at) });
        }
        Ok(steps)
    }
}

fn by_name<'a>(types: &'a Types, branches: &[TypeId]) -> ByName<'a> {
    let mut by_name = ByName::new();
    for &branch in branches {
        let named = types[branch].named();
        let names = named.into_iter().flat_map(|named| std::iter::once(&named.name).chain(&named.aliases));
        let mut names: Vec<&str> = names.map(Name::simple).collect();
        names.sort_unstable();
        names.dedup();
        names.extend(named.is_none().then_some(""));
        names.into_iter().for_each(|name| by_name.entry(name).or_default().push(branch));
    }
    by_name
}

/// The cost of examining a type, excluding nested types.
fn size(shape: &Shape) -> usize {
    match shape {
        Shape::Record(record) => record.fields.len(),
        Shape::Enum(of) => of.symbols.len(),
        _ => 1,
    }
}

fn names(reader: &Named, writer: &Named) -> Vec<Step> {
    let (name, written) = (&reader.name, &writer.name);
    // An alias without a namespace does not apply to a type that has one.
    let is_alias = || {
        let mut aliases = reader.aliases.iter();
        aliases.any(|alias| alias == written && (alias.namespace().is_some() || name.namespace().is_none()))
    };
    if name.simple() == written.simple() || is_alias() {
        return Vec::new();
    }
    vec![Step::Mismatch { why: Why::Name, spot: Spot::Word("name") }]
}

/// Returns the writer's symbols that the reader's enum lacks.
pub(super) fn missing_symbols<'a>(reader: &Enum, writer: &'a Enum) -> Vec<&'a str> {
    let known: HashSet<&String> = reader.symbols.iter().collect();
    writer.symbols.iter().filter(|symbol| !known.contains(symbol)).map(String::as_str).collect()
}

/// Finds the writer field that matches a reader field by name or alias. Fails if several match.
fn written_field<'a>(written: &'a Record, field: &Field) -> Result<Option<&'a Field>, ()> {
    let names = std::iter::once(&field.name).chain(&field.aliases);
    let mut found = names.filter_map(|name| written.field(name));
    let first = found.next();
    if found.next().is_some() { Err(()) } else { Ok(first) }
}

/// Avro's promotion rules for primitive types.
fn reads(reader: Primitive, writer: Primitive) -> bool {
    use Primitive::{Bytes, Double, Float, Int, Long, String};
    reader == writer
        || matches!(
            (reader, writer),
            (Long, Int) | (Float, Int | Long) | (Double, Int | Long | Float) | (Bytes, String) | (String, Bytes)
        )
}
