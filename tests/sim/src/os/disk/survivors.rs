//! Chooses the unsynced changes that survive a power loss.

use crate::random::Random;

#[derive(Clone, Copy)]
pub(super) enum Survivors {
    None,
    All,
    Oldest,
    OnlyTheLast,
    Half,
    Most,
}

impl Survivors {
    /// The kinds that are drawn at random.
    pub(super) const KINDS: [Self; 5] = [Self::None, Self::All, Self::Oldest, Self::Half, Self::Most];

    /// For each of `count` changes, oldest first, whether it survives.
    pub(super) fn choose(self, count: usize, random: &mut Random) -> Vec<bool> {
        let oldest = random.index(count + 1);
        let survives = |at| match self {
            Self::None => false,
            Self::All => true,
            Self::Oldest => at < oldest,
            Self::OnlyTheLast => at + 1 == count,
            Self::Half => random.one_in(2),
            Self::Most => !random.one_in(8),
        };
        (0..count).map(survives).collect()
    }
}
