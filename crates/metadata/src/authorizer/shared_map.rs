//! A map that is cheap to clone and then modify, however large it is.

use std::sync::Arc;

use foldhash::fast::RandomState;
use imbl::GenericHashMap;
use imbl::shared_ptr::DefaultSharedPtr;

/// Maps with up to this many entries use a list. Most maps are small, and a persistent hash map takes
/// kilobytes even for one entry.
const LISTED_MAX: usize = 8;

/// A map keyed by names, which are stored as bytes.
#[derive(Clone, Debug)]
pub(super) struct SharedMap<T> {
    listed: Vec<(Arc<[u8]>, T)>,
    /// Holds all entries once the map has outgrown the list.
    hashed: GenericHashMap<Arc<[u8]>, Arc<T>, RandomState, DefaultSharedPtr>,
}

impl<T> Default for SharedMap<T> {
    fn default() -> Self {
        Self { listed: Vec::new(), hashed: GenericHashMap::default() }
    }
}

impl<T> SharedMap<T> {
    pub(super) fn get(&self, name: &[u8]) -> Option<&T> {
        if self.hashed.is_empty() {
            return self.listed.iter().find(|(known, _)| **known == *name).map(|(_, value)| value);
        }
        self.hashed.get(name).map(AsRef::as_ref)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], &T)> {
        let listed = self.listed.iter().map(|(name, value)| (&**name, value));
        listed.chain(self.hashed.iter().map(|(name, value)| (&**name, &**value)))
    }
}

impl<T: Clone + Default> SharedMap<T> {
    /// The value for a name. Inserts the default if there is none.
    pub(super) fn entry(&mut self, name: &[u8]) -> &mut T {
        let known = self.listed.iter().position(|(known, _)| **known == *name);
        if self.hashed.is_empty() && (known.is_some() || self.listed.len() < LISTED_MAX) {
            let at = known.unwrap_or(self.listed.len());
            if known.is_none() {
                self.listed.push((name.into(), T::default()));
            }
            return &mut self.listed[at].1;
        }

        for (name, value) in std::mem::take(&mut self.listed) {
            self.hashed.insert(name, Arc::new(value));
        }
        Arc::make_mut(self.hashed.entry(name.into()).or_default())
    }
}
