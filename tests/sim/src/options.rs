//! The command line.

use planted::Bug;

use crate::fault::Fault;
use crate::kind::Kind;

pub(crate) const USAGE: &str = "\
cargo xtask sim [--only KIND] [--seeds N] [--first S]     runs N seeds (1000) from S (0) on
cargo xtask sim --crash-points [--only KIND]              crashes at every file operation of the short operations
cargo xtask sim --only KIND --seed S                      replays one seed, with the logs of all nodes
cargo xtask sim --bugs [--seeds N]                        plants known bugs, and tries up to N seeds (2000) to find each

--bug NAME      plants this bug
--fault NAME    makes this fault half of all faults of a cluster (the names are in tests/sim/src/fault.rs)
--seconds T     begins no seed after T seconds, for each kind or bug
--threads K     runs K seeds at a time (one for each processor)
--keep-going    does not stop at the first violation
--files         with --seed, also prints every change of a file
--quiet         with --seed, prints only the outcome

KIND is quorum, cluster or zookeeper. With crash points it is segment-roll, truncation, compaction, snapshot, move or first-start.";

#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub(crate) only: Option<Kind>,
    pub(crate) seeds: Option<u64>,
    pub(crate) seconds: Option<u64>,
    pub(crate) first: u64,
    pub(crate) threads: Option<u64>,
    pub(crate) seed: Option<u64>,
    pub(crate) bug: Option<Bug>,
    pub(crate) fault: Option<Fault>,
    pub(crate) bugs: bool,
    pub(crate) crash_points: bool,
    pub(crate) keep_going: bool,
    pub(crate) files: bool,
    pub(crate) quiet: bool,
}

impl Options {
    /// `None` if the arguments are invalid.
    pub(crate) fn parse(mut words: impl Iterator<Item = String>) -> Option<Self> {
        let mut options = Self::default();
        while let Some(word) = words.next() {
            let mut number = || words.next()?.parse::<u64>().ok();
            match word.as_str() {
                "--seeds" => options.seeds = Some(number()?),
                "--seconds" => options.seconds = Some(number()?),
                "--first" => options.first = number()?,
                "--seed" => options.seed = Some(number()?),
                "--threads" => options.threads = Some(number()?.max(1)),
                "--bugs" => options.bugs = true,
                "--crash-points" => options.crash_points = true,
                "--keep-going" => options.keep_going = true,
                "--files" => options.files = true,
                "--quiet" => options.quiet = true,
                "--only" => {
                    let wanted = words.next()?;
                    options.only = Some(Kind::ALL.iter().find(|(_, name)| *name == wanted)?.0);
                }
                "--bug" => {
                    let wanted = words.next()?;
                    options.bug = Some(*Bug::ALL.iter().find(|bug| bug.name() == wanted)?);
                }
                "--fault" => {
                    let wanted = words.next()?;
                    options.fault = Some(*Fault::ALL.iter().find(|fault| fault.name() == wanted)?);
                }
                _ => return None,
            }
        }

        let has_kind = options.seed.is_none() || options.only.is_some();
        let has_points = !options.crash_points || options.only.is_none_or(Kind::has_crash_points);
        let is_searched = !options.bugs || options.bug.is_none_or(|bug| !Bug::OF_COORDINATORS.contains(&bug));
        (has_kind && has_points && is_searched).then_some(options)
    }

    pub(crate) fn kinds(&self) -> Vec<Kind> {
        let all = Kind::ALL.into_iter().map(|(kind, _)| kind);
        self.only.map_or_else(
            || all.filter(|kind| kind.has_crash_points() == self.crash_points).collect(),
            |only| vec![only],
        )
    }
}
