//! Checks whether a reader schema can read data written with a writer schema, with the rules and ordering of Java's
//! `SchemaCompatibility`.
//!
//! Each pair of types is compared once, so recursive schemas terminate. The comparison uses an explicit stack, because
//! two cycles of different lengths can nest as deeply as the product of their lengths. Only a verdict is stored per
//! pair; the mismatches are recomputed for reporting.

use super::names::Name;
use super::types::{Enum, Field, NamedAttributes, Primitive, Record, TypeId, TypeKind, Types};
use ordered::OrderBy;
use std::collections::{HashMap, HashSet};

/// The maximum number of type pairs compared. This many pairs take 12 MB.
const PAIRS_MAX: usize = 114_000;
/// Bounds the memory of the comparison stack: the maximum number of `Step`s in all of its frames together. Each frame
/// adds [`FRAME_STEPS`] to that number for its own overhead.
const OPEN_STEPS_MAX: usize = 120_000;
const FRAME_STEPS: usize = 4;
/// Reporting stops once the mismatch paths reach this total length.
const PATHS_MAX_BYTES: usize = 256 * 1024;
/// The maximum number of fields, symbols and union branches examined.
const STEPS_MAX: usize = 4_000_000;
/// In reader unions with more branches than this, only the branches whose name could match the writer type are
/// compared. Smaller unions are compared in full, as in Java, because the path that Java reports for some mismatches
/// depends on where it first met the pair of types.
const SMALL_UNION_MAX: usize = 32;
/// The maximum number of mismatches reported. Java repeats a mismatch for each path that leads to it.
const MISMATCHES_MAX: usize = 1000;
/// Collecting mismatches stops after this many steps, provided that at least one mismatch has been found.
const REPORT_STEPS_MAX: usize = 1_000_000;

/// An incompatibility between two types.
#[derive(Clone, Debug)]
pub(super) struct Mismatch {
    pub(super) kind: MismatchKind,
    pub(super) reader: TypeId,
    pub(super) writer: TypeId,
    /// The location, as a JSON pointer.
    pub(super) path: String,
    /// The reader's record and the index of the affected field.
    pub(super) field: Option<(TypeId, usize)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum MismatchKind {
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
pub(super) enum CompareError {
    TooLarge,
    /// A reader field and its aliases match several writer fields.
    Ambiguous {
        record: TypeId,
        at: usize,
    },
}

pub(super) fn mismatches(reader: (&Types, TypeId), writer: (&Types, TypeId)) -> Result<Vec<Mismatch>, CompareError> {
    let mut checker = Checker {
        reader: reader.0,
        writer: writer.0,
        large_unions: HashMap::new(),
        steps: 0,
        open_steps: 0,
        completed: 0,
        pairs: Vec::new(),
        pair_ids: HashMap::new(),
    };
    checker.compare(reader.1, writer.1)?;
    checker.collect_mismatches()
}

/// An index into the checker's pairs. Pair 0 is the two root types.
type PairId = usize;

/// A reader's type and the writer's type that it is compared with.
#[derive(Clone, Copy)]
struct Pair {
    reader: TypeId,
    writer: TypeId,
    /// The pair of enclosing types, such as two records, whose comparison first led to this pair.
    parent: PairId,
    segment: PathSegment,
    /// The pair's position in the order in which comparisons finished. `None` while the pair is being compared; until
    /// then a recursive use of it counts as compatible.
    completion_order: Option<usize>,
    is_incompatible: bool,
}

/// One segment of the JSON pointer that locates a mismatch. It leads from a type to a part of it, such as a field.
#[derive(Clone, Copy)]
enum PathSegment {
    /// Starts a new path: comparisons made for a union are reported as if they were at the root.
    Root,
    Here,
    Keyword(&'static str),
    Branch(usize),
    Field(usize),
    FieldType(usize),
}

/// How the results of the nested comparisons combine into the result for a pair of types.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Combinator {
    /// Every step must be compatible.
    All,
    /// The reader is a union, so one compatible branch is enough.
    AnyBranch,
    /// Both types are unions, so the reader's union must accept each writer branch.
    EachBranch,
}

#[derive(Clone, Copy)]
enum Step {
    Compare { reader: TypeId, writer: TypeId, segment: PathSegment },
    Mismatch { kind: MismatchKind, segment: PathSegment },
}

/// A stack frame for a pair that is being compared.
struct Frame {
    pair: PairId,
    combinator: Combinator,
    steps: std::vec::IntoIter<Step>,
    /// What this frame adds to `open_steps`, the size of the stack in comparison steps.
    weight: usize,
}

/// The branches of a union, keyed by their names and aliases without the namespace. Branches that have no name, such as
/// arrays, are under the key `""`.
type ByName<'a> = HashMap<&'a str, Vec<TypeId>>;

struct Checker<'a> {
    reader: &'a Types,
    writer: &'a Types,
    large_unions: HashMap<TypeId, ByName<'a>>,
    steps: usize,
    open_steps: usize,
    completed: usize,
    pairs: Vec<Pair>,
    pair_ids: HashMap<(TypeId, TypeId), PairId>,
}

impl<'a> Checker<'a> {
    fn compare(&mut self, reader: TypeId, writer: TypeId) -> Result<(), CompareError> {
        let mut frames = vec![self.open_frame(reader, writer, 0, PathSegment::Root)?];
        while let Some(frame) = frames.last_mut() {
            match frame.steps.next() {
                Some(Step::Mismatch { .. }) => self.pairs[frame.pair].is_incompatible = true,
                Some(Step::Compare { reader, writer, .. }) if self.can_read_primitive(reader, writer) => {
                    self.apply_result(frame, false);
                }
                // This primitive branch of the reader's union cannot read the writer's primitive, so try the next
                // branch. The failure is not recorded, because errors name the whole union, not a branch.
                Some(Step::Compare { reader, writer, .. })
                    if frame.combinator == Combinator::AnyBranch
                        && matches!(self.reader[reader].kind, TypeKind::Primitive(_))
                        && matches!(self.writer[writer].kind, TypeKind::Primitive(_)) => {}
                Some(Step::Compare { reader, writer, segment }) => match self.pair_ids.get(&(reader, writer)) {
                    Some(&pair_id) => {
                        let Pair { completion_order, is_incompatible, .. } = self.pairs[pair_id];
                        self.apply_result(frame, is_incompatible && completion_order.is_some());
                    }
                    None => {
                        let parent = frame.pair;
                        frames.push(self.open_frame(reader, writer, parent, segment)?);
                    }
                },
                None => {
                    let pair = &mut self.pairs[frame.pair];
                    // If the combinator is still `AnyBranch`, no branch of the reader's union matched: a match would
                    // have changed it to `All`.
                    pair.is_incompatible |= frame.combinator == Combinator::AnyBranch;
                    pair.completion_order = Some(self.completed);
                    self.completed += 1;
                    let is_incompatible = pair.is_incompatible;
                    self.open_steps -= frame.weight;
                    frames.pop();
                    if let Some(frame) = frames.last_mut() {
                        self.apply_result(frame, is_incompatible);
                    }
                }
            }
        }
        Ok(())
    }

    fn open_frame(
        &mut self,
        reader: TypeId,
        writer: TypeId,
        parent: PairId,
        segment: PathSegment,
    ) -> Result<Frame, CompareError> {
        let types = self.reader;
        if let TypeKind::Union(branches) = &types[reader].kind
            && branches.len() > SMALL_UNION_MAX
        {
            self.large_unions.entry(reader).or_insert_with(|| by_name(types, branches));
        }
        let (combinator, steps) = self.steps(reader, writer)?;
        self.steps +=
            steps.len() + examination_cost(&self.reader[reader].kind) + examination_cost(&self.writer[writer].kind);
        let weight = steps.len() + FRAME_STEPS;
        self.open_steps += weight;
        if self.steps > STEPS_MAX || self.open_steps > OPEN_STEPS_MAX || self.pairs.len() >= PAIRS_MAX {
            return Err(CompareError::TooLarge);
        }
        let pair = self.pairs.len();
        self.pairs.push(Pair { reader, writer, parent, segment, completion_order: None, is_incompatible: false });
        self.pair_ids.insert((reader, writer), pair);
        Ok(Frame { pair, combinator, steps: steps.into_iter(), weight })
    }

    /// Folds the result of a nested comparison into the stack frame of the enclosing pair of types.
    fn apply_result(&mut self, frame: &mut Frame, is_incompatible: bool) {
        match frame.combinator {
            Combinator::All | Combinator::EachBranch => self.pairs[frame.pair].is_incompatible |= is_incompatible,
            Combinator::AnyBranch if is_incompatible => {}
            Combinator::AnyBranch => {
                frame.combinator = Combinator::All;
                frame.steps = Vec::new().into_iter();
            }
        }
    }

    /// Returns the mismatches in the order in which Java finds them.
    fn collect_mismatches(&self) -> Result<Vec<Mismatch>, CompareError> {
        let (mut mismatches, mut steps) = (Vec::<Mismatch>::new(), 0);
        let (mut measured, mut paths_bytes) = (0, 0);
        let mut frames = Vec::new();
        if self.pairs[0].is_incompatible {
            frames.push(self.reopen_frame(0)?);
        }
        while let Some(frame) = frames.last_mut() {
            steps += 1;
            paths_bytes += mismatches[measured..].iter().map(|mismatch| mismatch.path.len()).sum::<usize>();
            measured = mismatches.len();
            if mismatches.len() == MISMATCHES_MAX
                || paths_bytes > PATHS_MAX_BYTES
                || steps > REPORT_STEPS_MAX && !mismatches.is_empty()
            {
                break;
            }
            let pair = frame.pair;
            if frame.combinator == Combinator::AnyBranch {
                mismatches.push(self.mismatch(
                    pair,
                    MismatchKind::UnionBranch(self.pairs[pair].writer),
                    PathSegment::Here,
                ));
                frames.pop();
                continue;
            }
            match frame.steps.next() {
                None => {
                    frames.pop();
                }
                Some(Step::Mismatch { kind, segment }) => mismatches.push(self.mismatch(pair, kind, segment)),
                Some(Step::Compare { reader, writer, .. }) => {
                    let pair_id = self.pair_ids.get(&(reader, writer)).copied();
                    // Report a nested pair only if its comparison finished before that of `pair`. One that finished
                    // later is a recursive reference, which counted as compatible when `pair` was compared.
                    let incompatible = pair_id.filter(|&id| {
                        self.pairs[id].is_incompatible
                            && self.pairs[id].completion_order < self.pairs[pair].completion_order
                    });
                    match incompatible {
                        Some(_) if frame.combinator == Combinator::EachBranch => {
                            let at = self.branch_at(pair, frame.steps.len());
                            mismatches.push(self.mismatch(
                                pair,
                                MismatchKind::UnionBranch(writer),
                                PathSegment::Branch(at),
                            ));
                        }
                        Some(incompatible) => frames.push(self.reopen_frame(incompatible)?),
                        None => {}
                    }
                }
            }
        }
        Ok(mismatches)
    }

    fn reopen_frame(&self, pair: PairId) -> Result<Frame, CompareError> {
        let (combinator, steps) = self.steps(self.pairs[pair].reader, self.pairs[pair].writer)?;
        Ok(Frame { pair, combinator, weight: steps.len() + FRAME_STEPS, steps: steps.into_iter() })
    }

    /// Returns the index of a writer's union branch, given the number of branches after it.
    fn branch_at(&self, pair: PairId, remaining: usize) -> usize {
        match &self.writer[self.pairs[pair].writer].kind {
            TypeKind::Union(branches) => branches.len().saturating_sub(remaining + 1),
            _ => 0,
        }
    }

    fn mismatch(&self, pair: PairId, kind: MismatchKind, segment: PathSegment) -> Mismatch {
        let Pair { reader, writer, .. } = self.pairs[pair];
        let (mut segments, mut field) = (Vec::new(), None);
        let (mut parent, mut segment) = (pair, segment);
        loop {
            match segment {
                PathSegment::Root => break,
                PathSegment::Here => {}
                PathSegment::Keyword(keyword) => segments.push(keyword.to_owned()),
                PathSegment::Branch(at) => segments.push(at.to_string()),
                PathSegment::Field(at) | PathSegment::FieldType(at) => {
                    field = field.or(Some((self.pairs[parent].reader, at)));
                    if matches!(segment, PathSegment::FieldType(_)) {
                        segments.push("type".to_owned());
                    }
                    segments.extend([at.to_string(), "fields".to_owned()]);
                }
            }
            (parent, segment) = (self.pairs[parent].parent, self.pairs[parent].segment);
        }
        segments.reverse();
        Mismatch { kind, reader, writer, path: format!("/{}", segments.join("/")), field }
    }

    fn can_read_primitive(&self, reader: TypeId, writer: TypeId) -> bool {
        match (&self.reader[reader].kind, &self.writer[writer].kind) {
            (TypeKind::Primitive(reader), TypeKind::Primitive(writer)) => can_read(*reader, *writer),
            _ => false,
        }
    }

    fn steps(&self, reader: TypeId, writer: TypeId) -> Result<(Combinator, Vec<Step>), CompareError> {
        let inside = |&reader: &TypeId, &writer: &TypeId, keyword| {
            vec![Step::Compare { reader, writer, segment: PathSegment::Keyword(keyword) }]
        };
        let steps = match (&self.reader[reader].kind, &self.writer[writer].kind) {
            (TypeKind::Primitive(reader), TypeKind::Primitive(writer)) if can_read(*reader, *writer) => Vec::new(),
            (TypeKind::Array(reader), TypeKind::Array(writer)) => inside(reader, writer, "items"),
            (TypeKind::Map(reader), TypeKind::Map(writer)) => inside(reader, writer, "values"),
            (TypeKind::Fixed(reader), TypeKind::Fixed(writer)) => {
                let mut steps = name_steps(&reader.named, &writer.named);
                if reader.size != writer.size {
                    steps.push(Step::Mismatch { kind: MismatchKind::FixedSize, segment: PathSegment::Keyword("size") });
                }
                steps
            }
            (TypeKind::Enum(reader), TypeKind::Enum(writer)) => {
                let mut steps = name_steps(&reader.named, &writer.named);
                if reader.default.is_none() && !missing_symbols(reader, writer).is_empty() {
                    steps.push(Step::Mismatch {
                        kind: MismatchKind::EnumSymbols,
                        segment: PathSegment::Keyword("symbols"),
                    });
                }
                steps
            }
            (TypeKind::Record(record), TypeKind::Record(written)) => {
                self.field_steps(reader, record, writer, written)?
            }
            (TypeKind::Union(_), TypeKind::Union(branches)) => {
                let compare = |&writer| Step::Compare { reader, writer, segment: PathSegment::Root };
                return Ok((Combinator::EachBranch, branches.iter().map(compare).collect()));
            }
            (TypeKind::Union(branches), _) => {
                let name = self.writer[writer].named().map_or("", |named| named.name.simple());
                let branches = match self.large_unions.get(&reader) {
                    Some(by_name) => by_name.get(name).map_or(&[][..], Vec::as_slice),
                    None => branches.as_slice(),
                };
                let compare = |&reader| Step::Compare { reader, writer, segment: PathSegment::Root };
                return Ok((Combinator::AnyBranch, branches.iter().map(compare).collect()));
            }
            (_, TypeKind::Union(branches)) => {
                let compare = |(at, &writer)| Step::Compare { reader, writer, segment: PathSegment::Branch(at) };
                branches.iter().enumerate().map(compare).collect()
            }
            _ => vec![Step::Mismatch { kind: MismatchKind::Type, segment: PathSegment::Here }],
        };
        Ok((Combinator::All, steps))
    }

    fn field_steps(
        &self,
        reader: TypeId,
        record: &Record,
        writer: TypeId,
        written: &Record,
    ) -> Result<Vec<Step>, CompareError> {
        let mut steps = name_steps(&record.named, &written.named);
        for (at, field) in record.fields.iter().enumerate() {
            let found = writer_field(written, field).map_err(|()| CompareError::Ambiguous { record: reader, at })?;
            let type_id = match found {
                Some(found) if self.can_read_primitive(field.type_id, found.type_id) => continue,
                Some(found) => found.type_id,
                None if field.default.is_some() => continue,
                // The writer lacks the field. If the field's enum type has its own default, Java compares that enum
                // with the writer's record, so do the same.
                None if matches!(&self.reader[field.type_id].kind, TypeKind::Enum(type_id) if type_id.default.is_some()) => {
                    writer
                }
                None => {
                    steps.push(Step::Mismatch { kind: MismatchKind::MissingDefault, segment: PathSegment::Field(at) });
                    continue;
                }
            };
            steps.push(Step::Compare { reader: field.type_id, writer: type_id, segment: PathSegment::FieldType(at) });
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
        names.order();
        names.dedup();
        names.extend(named.is_none().then_some(""));
        names.into_iter().for_each(|name| by_name.entry(name).or_default().push(branch));
    }
    by_name
}

/// How much examining a type counts toward `STEPS_MAX`, excluding nested types.
fn examination_cost(shape: &TypeKind) -> usize {
    match shape {
        TypeKind::Record(record) => record.fields.len(),
        TypeKind::Enum(enum_type) => enum_type.symbols.len(),
        _ => 1,
    }
}

fn name_steps(reader: &NamedAttributes, writer: &NamedAttributes) -> Vec<Step> {
    let (name, written) = (&reader.name, &writer.name);
    // An alias without a namespace counts only if the reader's type has no namespace either.
    let is_alias = || {
        let mut aliases = reader.aliases.iter();
        aliases.any(|alias| alias == written && (alias.namespace().is_some() || name.namespace().is_none()))
    };
    if name.simple() == written.simple() || is_alias() {
        return Vec::new();
    }
    vec![Step::Mismatch { kind: MismatchKind::Name, segment: PathSegment::Keyword("name") }]
}

/// Returns the writer's symbols that the reader's enum lacks.
pub(super) fn missing_symbols<'a>(reader: &Enum, writer: &'a Enum) -> Vec<&'a str> {
    let known: HashSet<&String> = reader.symbols.iter().collect();
    writer.symbols.iter().filter(|symbol| !known.contains(symbol)).map(String::as_str).collect()
}

/// Finds the writer field that matches a reader field by name or alias. Fails if several match.
fn writer_field<'a>(written: &'a Record, field: &Field) -> Result<Option<&'a Field>, ()> {
    let names = std::iter::once(&field.name).chain(&field.aliases);
    let mut found = names.filter_map(|name| written.field(name));
    let first = found.next();
    if found.next().is_some() { Err(()) } else { Ok(first) }
}

/// Avro's promotion rules for primitive types.
fn can_read(reader: Primitive, writer: Primitive) -> bool {
    use Primitive::{Bytes, Double, Float, Int, Long, String};
    reader == writer
        || matches!(
            (reader, writer),
            (Long, Int) | (Float, Int | Long) | (Double, Int | Long | Float) | (Bytes, String) | (String, Bytes)
        )
}
