//! The limits on what one request may cost. `docs/schema-registry.md` lists them.

use std::cell::Cell;

/// The largest request body.
pub const BODY_BYTES: usize = 1024 * 1024;
/// The most JSON values in a request body, outside of the schema's text.
pub(crate) const BODY_VALUES: usize = 5_000;
/// The size of a schema with its references that is allowed by default, however small the memory is.
pub(crate) const JSON_VALUES: usize = 100_000;
pub(crate) const PROTOBUF_DECLARATIONS: usize = 10_000;
/// The memory that a request needs for each Protobuf declaration, or for ten JSON values, when it compares
/// two such schemas.
const DECLARATION_BYTES: usize = 4_400;
/// The memory of everything else in the process.
const OTHER_BYTES: usize = 12 << 20;
/// A light request needs at most this fraction of each limit. Only one other request runs at a time.
const LIGHT_FRACTION: usize = 16;
/// The longest subject name.
pub(crate) const SUBJECT_BYTES: usize = 1024;
/// The deepest nesting of brackets in a schema's text, and of values in a record.
pub(crate) const NESTING: usize = 100;
/// The most schemas that one schema refers to, directly or not.
pub(crate) const REFERENCES: usize = 256;
/// The deepest path through named types that a comparison follows.
const DEPTH: usize = 200;
/// The work of one request. A unit is about the time to parse one byte.
const WORK: usize = 8 * 1024 * 1024;
/// The cost of visiting one type.
pub(crate) const STEP: usize = 32;

const EXHAUSTED: &str = "the schemas are too large or too deeply nested to be processed in one request";
pub(crate) const TOO_LARGE_SCHEMA: &str = "it is too large";
pub(crate) const TOO_LARGE_VALUE: &str = "the value is too large or too deeply nested";

/// The property that sets the [`SizeLimit`].
pub(crate) const MAX_DECLARATIONS: &str = "max.schema.declarations";

/// How large a new schema may be.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SizeLimit {
    /// As large as fits in this many bytes of memory.
    Memory(usize),
    /// This many Protobuf declarations, or ten times as many JSON values.
    Declarations(usize),
}

impl SizeLimit {
    pub(crate) fn declarations(self) -> usize {
        match self {
            Self::Memory(memory) => (net::allocatable_bytes(memory).saturating_sub(OTHER_BYTES)
                / DECLARATION_BYTES)
                .max(PROTOBUF_DECLARATIONS),
            Self::Declarations(declarations) => declarations,
        }
    }
}

/// The work that a request has left. Once it is used up, everything fails, so that no alternative is tried.
pub(crate) struct Budget {
    work: Cell<Option<usize>>,
    depth: Cell<usize>,
    is_light: bool,
    /// [`SizeLimit::declarations`]. The other size limits grow in proportion.
    declarations: usize,
    admits_all: Cell<bool>,
    /// See [`Self::take_share`].
    share: Cell<f64>,
}

impl Budget {
    pub(crate) fn new() -> Self {
        Self::of(WORK)
    }

    /// For the first attempt at a request. If it is used up, the request is repeated with a full budget.
    pub(crate) fn light() -> Self {
        Self { is_light: true, ..Self::of(WORK / LIGHT_FRACTION) }
    }

    pub(crate) fn within(self, limit: SizeLimit) -> Self {
        Self { declarations: limit.declarations(), ..self }
    }

    /// For encoding a value of this many bytes.
    pub(crate) fn for_value(bytes: usize) -> Self {
        Self::of(WORK + STEP * bytes)
    }

    fn of(work: usize) -> Self {
        Self {
            work: Cell::new(Some(work)),
            depth: Cell::new(0),
            is_light: false,
            declarations: PROTOBUF_DECLARATIONS,
            admits_all: Cell::new(false),
            share: Cell::new(0.0),
        }
    }

    /// Runs work that has a limit of its own, but needs memory like any other.
    pub(crate) fn separately<T>(&self, work: impl FnOnce(&Self) -> T) -> T {
        if self.is_light {
            work(self)
        } else {
            work(&Self { declarations: self.declarations, ..Self::new() })
        }
    }

    /// Runs work on a schema that is already stored. It stays usable, however large it is.
    pub(crate) fn for_stored<T>(&self, work: impl FnOnce() -> T) -> T {
        self.admits_all.set(true);
        let result = work();
        self.admits_all.set(false);
        result
    }

    /// Checks the size of something before it is held in memory. `limit` is the one that goes with
    /// [`PROTOBUF_DECLARATIONS`].
    pub(crate) fn admit(&self, size: usize, limit: usize, unit: &str) -> Result<(), String> {
        let allowed = limit.saturating_mul(self.declarations) / PROTOBUF_DECLARATIONS;
        if size > allowed && !self.admits_all.get() {
            return Err(format!(
                "{TOO_LARGE_SCHEMA}: with its references, it has more than {allowed} {unit}. Give the registry more memory, \
                 or raise {MAX_DECLARATIONS}"
            ));
        }

        self.share.update(|share| share.max(size as f64 / limit as f64));
        self.spend(if self.is_light && size > limit / LIGHT_FRACTION { usize::MAX } else { 0 })
    }

    /// The size of the largest schema since the last call, as a fraction of the default limit.
    pub(crate) fn take_share(&self) -> f64 {
        self.share.take()
    }

    pub(crate) fn spend(&self, work: usize) -> Result<(), String> {
        self.work.set(self.work.get().and_then(|left| left.checked_sub(work)));
        self.work.get().map(drop).ok_or_else(|| EXHAUSTED.to_owned())
    }

    /// Fails if the budget is used up. Results since then are not to be trusted.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.spend(0)
    }

    /// Runs one level of a recursion.
    pub(crate) fn descend<T, E: From<String>>(&self, level: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        self.spend(if self.depth.get() < DEPTH { STEP } else { usize::MAX })?;

        self.depth.set(self.depth.get() + 1);
        let result = level();
        self.depth.set(self.depth.get() - 1);
        result
    }
}
