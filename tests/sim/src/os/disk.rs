//! A file system that promises little more than POSIX does. The code is pure: random choices and the time are arguments.
//!
//! A change is visible at once, but is certain to survive a power loss only after a sync: of the file for its
//! [`content`], and of the directory for its [`names`].

mod content;
mod names;
mod survivors;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;

use rustix::io::Errno;

use self::content::Content;
use self::names::Names;
use self::survivors::Survivors;
use crate::random::Random;

/// The number of a file or directory. It is never reused.
pub(crate) type Inode = usize;
const ROOT: Inode = 0;

/// Which of the unsynced changes reach the disk before the power fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PowerLoss {
    /// None of them.
    NothingSurvives,
    /// All changes of names, but no content.
    NamesSurvive,
    /// Only the removals of files, which is worst for a program that replaces files.
    RemovalsSurvive,
    /// Only the last change of a name, which is worst for a program that relies on the order of its renames.
    LastNameSurvives,
    /// Any of them, in any order.
    AnythingMaySurvive,
}

/// One file system.
pub(crate) struct Disk {
    /// `None` for a directory.
    inodes: Vec<Option<Content>>,
    names: Names,
    /// Numbers the changes.
    changes: u64,

    /// The size of the disk in bytes.
    pub(crate) capacity: u64,
    /// Whether every operation fails.
    pub(crate) has_failed: bool,
    /// How many syncs succeed before one fails.
    pub(crate) failing_sync: Option<u64>,
    /// How much longer each sync takes. With [`Disk::HANGING`], syncs block until the delay is lowered.
    pub(crate) sync_delay_ms: u64,
    /// Whether every operation blocks.
    pub(crate) is_stalled: bool,
    /// Whether opening a file fails as if the process had run out of descriptors.
    pub(crate) refuses_to_open: bool,
    /// Whether an operation has failed or blocked, since somebody last cleared this.
    pub(crate) has_misbehaved: bool,
}

impl Disk {
    pub(crate) const LARGE: u64 = 1 << 34;
    pub(crate) const HANGING: u64 = u64::MAX;

    pub(crate) fn new() -> Self {
        Self {
            inodes: vec![None],
            names: Names::default(),
            changes: 0,
            capacity: Self::LARGE,
            has_failed: false,
            failing_sync: None,
            sync_delay_ms: 0,
            is_stalled: false,
            refuses_to_open: false,
            has_misbehaved: false,
        }
    }

    /// Finds a file or directory by its path from the root of this disk.
    pub(crate) fn find(&self, path: &str) -> Result<Inode, Errno> {
        let mut names = path.split('/').filter(|name| !matches!(*name, "" | "."));
        names.try_fold(ROOT, |directory, name| match self.is_directory(directory) {
            true => self.names.get(directory, name).ok_or(Errno::NOENT),
            false => Err(Errno::NOTDIR),
        })
    }

    /// The directory that contains `path`, and the name in it.
    fn split<'a>(&self, path: &'a str) -> Result<(Inode, &'a str), Errno> {
        let path = path.trim_end_matches('/');
        let (parent, name) = path.rsplit_once('/').unwrap_or(("", path));
        let parent = self.find(parent)?;
        if self.is_directory(parent) { Ok((parent, name)) } else { Err(Errno::NOTDIR) }
    }

    pub(crate) fn is_directory(&self, inode: Inode) -> bool {
        self.inodes[inode].is_none()
    }

    /// The entries of a directory, sorted by name.
    pub(crate) fn list(&self, directory: Inode) -> Vec<(String, Inode)> {
        self.names.list(directory).map(|(name, inode)| (name.clone(), *inode)).collect()
    }

    /// The bytes of a file, as a program would read them.
    pub(crate) fn bytes(&self, inode: Inode) -> &[u8] {
        self.inodes[inode].as_ref().map_or(&[], |content| &content.cached)
    }

    /// In nanoseconds since 1970.
    pub(crate) fn modified(&self, inode: Inode) -> u64 {
        self.inodes[inode].as_ref().map_or(0, |content| content.modified)
    }

    pub(crate) fn set_modified(&mut self, inode: Inode, time: u64) {
        self.inodes[inode].iter_mut().for_each(|content| content.modified = time);
    }

    /// The total size of all files.
    pub(crate) fn used(&self) -> u64 {
        self.reachable().into_iter().map(|inode| self.bytes(inode).len() as u64).sum()
    }

    /// The path and the inode of every file.
    pub(crate) fn files(&self) -> Vec<(String, Inode)> {
        let (mut files, mut directories) = (Vec::new(), vec![(String::new(), ROOT)]);
        while let Some((path, directory)) = directories.pop() {
            for (name, inode) in self.names.list(directory) {
                let found = if self.is_directory(*inode) { &mut directories } else { &mut files };
                found.push((format!("{path}/{name}"), *inode));
            }
        }
        files
    }

    fn reachable(&self) -> Vec<Inode> {
        let mut found = vec![ROOT];
        for at in 0.. {
            let Some(&inode) = found.get(at) else { break };
            found.extend(self.names.list(inode).map(|(_, inode)| *inode));
        }
        found.sort_unstable();
        found.dedup();
        found
    }

    fn free(&self) -> u64 {
        // Adding up all files for every write would be slow.
        if self.capacity == Self::LARGE { Self::LARGE } else { self.capacity.saturating_sub(self.used()) }
    }

    /// Returns the error of an operation that fails through the disk's fault.
    pub(crate) fn fail(&mut self, errno: Errno) -> Errno {
        self.has_misbehaved = true;
        errno
    }

    fn next_change(&mut self) -> u64 {
        self.changes += 1;
        self.changes
    }

    pub(crate) fn create(&mut self, path: &str, is_directory: bool) -> Result<Inode, Errno> {
        if self.free() == 0 {
            return Err(self.fail(Errno::NOSPC));
        }

        let inode = self.inodes.len();
        self.link(inode, path)?;
        self.inodes.push((!is_directory).then(Content::default));
        Ok(inode)
    }

    /// Gives a file another name.
    pub(crate) fn link(&mut self, inode: Inode, path: &str) -> Result<(), Errno> {
        if self.find(path).is_ok() {
            return Err(Errno::EXIST);
        }

        let ((parent, name), change) = (self.split(path)?, self.next_change());
        self.names.change(change, &[(parent, name, Some(inode))]);
        Ok(())
    }

    pub(crate) fn remove(&mut self, path: &str, is_directory: bool) -> Result<(), Errno> {
        self.check_removable(self.find(path)?, is_directory)?;

        let ((parent, name), change) = (self.split(path)?, self.next_change());
        self.names.change(change, &[(parent, name, None)]);
        Ok(())
    }

    /// Removes a folder with everything in it, as an operator does.
    pub(crate) fn remove_folder(&mut self, folder: &str) {
        let mut files = self.files();
        files.retain(|(path, _)| path.starts_with(&format!("{folder}/")));
        files.iter().for_each(|(path, _)| self.remove(path, false).unwrap());

        let subfolders: BTreeSet<&str> =
            files.iter().map(|(path, _)| path.rsplit_once('/').unwrap().0).collect();
        subfolders.iter().rev().for_each(|path| self.remove(path, true).unwrap());
    }

    pub(crate) fn rename(&mut self, from: &str, to: &str) -> Result<(), Errno> {
        let inode = self.find(from)?;
        match self.find(to) {
            Ok(replaced) if replaced == inode => return Ok(()),
            Ok(replaced) => self.check_removable(replaced, self.is_directory(inode))?,
            Err(_) => {}
        }

        let (from, to, change) = (self.split(from)?, self.split(to)?, self.next_change());
        self.names.change(change, &[(from.0, from.1, None), (to.0, to.1, Some(inode))]);
        Ok(())
    }

    fn check_removable(&self, inode: Inode, as_directory: bool) -> Result<(), Errno> {
        match (self.is_directory(inode), as_directory) {
            (true, false) => Err(Errno::ISDIR),
            (false, true) => Err(Errno::NOTDIR),
            _ if self.names.list(inode).next().is_some() => Err(Errno::NOTEMPTY),
            _ => Ok(()),
        }
    }

    /// Writes as many bytes as there is room for, and returns their number.
    pub(crate) fn write(&mut self, inode: Inode, position: u64, bytes: &[u8]) -> Result<usize, Errno> {
        let room = (self.bytes(inode).len() as u64 + self.free()).saturating_sub(position);
        let length = bytes.len().min(room as usize);
        if length == 0 {
            return if bytes.is_empty() { Ok(0) } else { Err(self.fail(Errno::NOSPC)) };
        }

        let change = self.next_change();
        self.content(inode)?.write(change, position as usize, &bytes[..length]);
        Ok(length)
    }

    pub(crate) fn resize(&mut self, inode: Inode, length: u64) -> Result<(), Errno> {
        let change = self.next_change();
        self.content(inode)?.resize(change, length as usize);
        Ok(())
    }

    fn content(&mut self, inode: Inode) -> Result<&mut Content, Errno> {
        self.inodes[inode].as_mut().ok_or(Errno::ISDIR)
    }

    /// The number of the latest change. A sync that begins now covers the changes up to it, and no later ones.
    pub(crate) fn latest_change(&self) -> u64 {
        self.changes
    }

    /// Completes the sync of a file or directory, or else of the whole file system.
    pub(crate) fn sync(&mut self, only: Option<Inode>, up_to: u64) -> Result<(), Errno> {
        let fails = self.failing_sync == Some(0);
        self.failing_sync = self.failing_sync.and_then(|remaining| remaining.checked_sub(1));

        let covered = only.map_or(0..self.inodes.len(), |inode| inode..inode + 1);
        self.inodes[covered].iter_mut().flatten().for_each(|content| content.sync(up_to, fails));
        if fails {
            return Err(self.fail(Errno::IO));
        }
        if only.is_none_or(|inode| self.is_directory(inode)) {
            self.names.sync(only, up_to);
        }
        Ok(())
    }

    /// Writes everything, as the kernel does by itself from time to time.
    pub(crate) fn write_back(&mut self) {
        self.inodes.iter_mut().flatten().for_each(|content| content.sync(self.changes, false));
        self.names.sync(None, self.changes);
    }

    /// Drops the clean pages in a range of a file, so that reads return what is on the disk.
    pub(crate) fn evict(&mut self, inode: Inode, range: Range<usize>) {
        self.inodes[inode].iter_mut().for_each(|content| content.evict(range.clone()));
    }

    /// Changes the bytes of a file behind the back of the file system, as a bad sector does.
    pub(crate) fn corrupt(&mut self, inode: Inode, damage: impl FnOnce(&mut Vec<u8>)) {
        self.inodes[inode].as_mut().unwrap().corrupt(damage);
    }

    pub(crate) fn lose_power(&mut self, power_loss: PowerLoss, random: &mut Random) {
        let (names, content) = match power_loss {
            PowerLoss::NothingSurvives => (Survivors::None, Some(Survivors::None)),
            PowerLoss::RemovalsSurvive => {
                self.names.write_removals();
                (Survivors::None, Some(Survivors::None))
            }
            PowerLoss::NamesSurvive => (Survivors::All, Some(Survivors::None)),
            PowerLoss::LastNameSurvives => (Survivors::OnlyTheLast, Some(Survivors::None)),
            PowerLoss::AnythingMaySurvive => (random.pick(&Survivors::KINDS), None),
        };
        self.names.lose_power(names, random);

        for inode in self.reachable() {
            if let Some(file) = &mut self.inodes[inode] {
                file.lose_power(content.unwrap_or_else(|| random.pick(&Survivors::KINDS)), random);
            }
        }
    }
}
