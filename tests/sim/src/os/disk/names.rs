//! The entries of all directories: in memory, and on the disk.
//!
//! A rename is atomic, and the changes of one name reach the disk in their order. Changes of different names do not, even in
//! one directory. Syncing a file does not make its name durable.

use std::collections::{BTreeMap, BTreeSet};

use super::survivors::Survivors;
use crate::random::Random;

type Inode = usize;
type Directories = BTreeMap<Inode, BTreeMap<String, Inode>>;
/// A directory, a name in it, and the file that the name now stands for.
type Entry = (Inode, String, Option<Inode>);

#[derive(Default)]
pub(super) struct Names {
    cached: Directories,
    durable: Directories,
    /// The changes that have not reached the disk, oldest first, with their numbers.
    unsynced: Vec<(u64, Vec<Entry>)>,
}

fn apply(entries: &[Entry], directories: &mut Directories) {
    for (directory, name, inode) in entries {
        let directory = directories.entry(*directory).or_default();
        match inode {
            Some(inode) => directory.insert(name.clone(), *inode),
            None => directory.remove(name),
        };
    }
}

impl Names {
    pub(super) fn get(&self, directory: Inode, name: &str) -> Option<Inode> {
        self.cached.get(&directory)?.get(name).copied()
    }

    pub(super) fn list(&self, directory: Inode) -> impl Iterator<Item = (&String, &Inode)> {
        self.cached.get(&directory).into_iter().flatten()
    }

    /// Changes some entries atomically.
    pub(super) fn change(&mut self, change: u64, entries: &[(Inode, &str, Option<Inode>)]) {
        let entries = entries.iter().map(|&(directory, name, inode)| (directory, name.to_owned(), inode));
        let entries: Vec<Entry> = entries.collect();
        apply(&entries, &mut self.cached);
        self.unsynced.push((change, entries));
    }

    /// Writes the changes of one directory, or of all.
    pub(super) fn sync(&mut self, directory: Option<Inode>, up_to: u64) {
        let is_covered = |(change, entries): &(u64, Vec<Entry>)| {
            *change <= up_to && entries.iter().any(|entry| directory.is_none_or(|only| only == entry.0))
        };
        self.write(self.unsynced.iter().map(is_covered).collect());
    }

    pub(super) fn write_removals(&mut self) {
        let is_removal = |entries: &[Entry]| entries.iter().all(|(.., inode)| inode.is_none());
        self.write(self.unsynced.iter().map(|(_, entries)| is_removal(entries)).collect());
    }

    pub(super) fn lose_power(&mut self, survivors: Survivors, random: &mut Random) {
        self.write(survivors.choose(self.unsynced.len(), random));
        self.unsynced.clear();
        self.cached.clone_from(&self.durable);
    }

    /// Writes the chosen changes, and all earlier changes of the same names.
    fn write(&mut self, mut chosen: Vec<bool>) {
        let mut names = BTreeSet::new();
        for ((_, entries), is_chosen) in self.unsynced.iter().zip(&mut chosen).rev() {
            let own = || entries.iter().map(|(directory, name, _)| (directory, name));
            *is_chosen |= own().any(|name| names.contains(&name));
            if *is_chosen {
                names.extend(own());
            }
        }

        let mut chosen = chosen.into_iter();
        for (_, entries) in self.unsynced.extract_if(.., |_| chosen.next().unwrap()) {
            apply(&entries, &mut self.durable);
        }
    }
}
