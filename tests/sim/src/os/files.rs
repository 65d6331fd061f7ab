//! The file system calls: paths, open files, the time that a call takes, and crashes between two calls.

use std::ops::Range;
use std::sync::Arc;

use rustix::io::Errno;

use super::disk::{Disk, Inode};
use super::kernel::{Call, MICROSECOND, MILLISECOND};
use super::situations;
use super::state::{Change, Fd, FileCall, Object, OpenFile, Sighting};

/// What `stat` tells of a file.
pub(super) struct Status {
    pub(super) disk: usize,
    pub(super) inode: Inode,
    pub(super) is_directory: bool,
    pub(super) size: u64,
    pub(super) modified: u64,
}

impl Call {
    fn disk(&mut self, index: usize) -> &mut Disk {
        let machine = self.machine();
        &mut self.machines[machine].disks[index].1
    }

    /// The disk that has `path`, and the path from the root of that disk.
    fn locate<'a>(&self, path: &'a str) -> Result<(usize, &'a str), Errno> {
        let on_disk = |(index, (mount, _)): (usize, &(String, Disk))| {
            let rest = path.strip_prefix(mount.as_str())?;
            (rest.is_empty() || rest.starts_with('/')).then_some((index, rest))
        };
        self.machines[self.machine()].disks.iter().enumerate().find_map(on_disk).ok_or(Errno::NOENT)
    }

    /// Begins an operation on a disk.
    fn access(&mut self, index: usize) -> Result<&mut Disk, Errno> {
        self.maybe_preempt();
        while self.disk(index).is_stalled {
            self.disk(index).has_misbehaved = true;
            self.sleep(50 * MILLISECOND);
        }

        let disk = self.disk(index);
        if disk.has_failed { Err(disk.fail(Errno::IO)) } else { Ok(disk) }
    }

    /// Begins an operation that changes a disk. Does not return if the machine's tripwire goes off.
    fn change(
        &mut self,
        index: usize,
        call: FileCall,
        path: Arc<str>,
        bytes: &[u8],
    ) -> Result<&mut Disk, Errno> {
        self.access(index)?;
        self.record(Change { call, path, bytes: bytes.to_vec(), covered: 0 });
        Ok(self.disk(index))
    }

    fn record(&mut self, change: Change) {
        let machine = self.machine();
        if self.settings.prints_changes {
            let (seconds, Change { call, path, bytes, .. }) = (self.now as f64 / 1e9, &change);
            let length =
                if *call == FileCall::Write { format!(", {} bytes", bytes.len()) } else { String::new() };
            println!("{seconds:8.3} s  {:10}   {call:?} {path}{length}", self.machines[machine].name);
        }

        if let Some(situation) = situations::of_change(&change) {
            self.observe(Sighting { situation, machines: [machine; 2] });
        }

        let machine = &mut self.machines[machine];
        match &mut machine.tripwire {
            Some(wire) if wire.calls.contains(&change.call) && change.path.contains(wire.path) => {
                if wire.after == 0 {
                    let crash = wire.crash.clone();
                    machine.tripped_at = Some(change);
                    self.crash(&crash);
                    self.switch();
                    unreachable!("a thread of a killed process has run");
                }
                wire.after -= 1;
            }
            _ => {}
        }
        machine.changes.push(change);
    }

    pub(super) fn file(&mut self, fd: Fd) -> Result<&mut OpenFile, Errno> {
        match self.object(fd)? {
            Object::File(file) => Ok(file),
            _ => Err(Errno::BADF),
        }
    }

    pub(super) fn open_file(&mut self, path: &str, flags: i32) -> Result<Fd, Errno> {
        let has = |flag: i32| flags & flag == flag;
        let ((disk, on_disk), path) = (self.locate(path)?, Arc::<str>::from(path));
        if self.disk(disk).refuses_to_open {
            return Err(self.disk(disk).fail(Errno::MFILE));
        }

        let (inode, is_new) = match self.access(disk)?.find(on_disk) {
            Ok(_) if has(libc::O_CREAT | libc::O_EXCL) => return Err(Errno::EXIST),
            Err(Errno::NOENT) if has(libc::O_CREAT) => {
                self.record(Change {
                    call: FileCall::Create,
                    path: path.clone(),
                    bytes: Vec::new(),
                    covered: 0,
                });
                (self.disk(disk).create(on_disk, false)?, true)
            }
            found => (found?, false),
        };
        match self.disk(disk).is_directory(inode) {
            true if flags & libc::O_ACCMODE != libc::O_RDONLY => return Err(Errno::ISDIR),
            false if has(libc::O_DIRECTORY) => return Err(Errno::NOTDIR),
            _ => {}
        }

        let fd = self.add_descriptor(Object::File(OpenFile { disk, inode, path, position: 0, flags }));
        if is_new {
            self.touch(disk, inode);
        } else if has(libc::O_TRUNC) {
            self.resize(fd, 0)?;
        }
        Ok(fd)
    }

    fn touch(&mut self, disk: usize, inode: Inode) {
        let now = self.wall_time();
        self.disk(disk).set_modified(inode, now);
    }

    /// Reads up to `length` bytes at a position, or else at the file's own, which then advances.
    pub(super) fn read(&mut self, fd: Fd, position: Option<u64>, length: usize) -> Result<Vec<u8>, Errno> {
        let file = self.file(fd)?.clone();
        if file.flags & libc::O_ACCMODE == libc::O_WRONLY {
            return Err(Errno::BADF);
        }
        let disk = self.access(file.disk)?;
        if disk.is_directory(file.inode) {
            return Err(Errno::ISDIR);
        }

        let rest =
            disk.bytes(file.inode).get(position.unwrap_or(file.position) as usize..).unwrap_or_default();
        let bytes = rest[..length.min(rest.len())].to_vec();
        if position.is_none() {
            self.file(fd)?.position += bytes.len() as u64;
        }
        Ok(bytes)
    }

    /// Writes at a position, or else at the file's own, which then advances.
    pub(super) fn write(&mut self, fd: Fd, position: Option<u64>, bytes: &[u8]) -> Result<usize, Errno> {
        let file = self.writable(fd)?;
        let disk = self.change(file.disk, FileCall::Write, file.path, bytes)?;
        let start = match file.flags & libc::O_APPEND {
            0 => position.unwrap_or(file.position),
            _ => disk.bytes(file.inode).len() as u64,
        };
        let written = disk.write(file.inode, start, bytes)?;

        self.touch(file.disk, file.inode);
        if position.is_none() {
            self.file(fd)?.position = start + written as u64;
        }
        Ok(written)
    }

    pub(super) fn resize(&mut self, fd: Fd, length: u64) -> Result<(), Errno> {
        let file = self.writable(fd)?;
        self.change(file.disk, FileCall::Truncate, file.path, &[])?.resize(file.inode, length)?;
        self.touch(file.disk, file.inode);
        Ok(())
    }

    fn writable(&mut self, fd: Fd) -> Result<OpenFile, Errno> {
        let file = self.file(fd)?;
        if file.flags & libc::O_ACCMODE == libc::O_RDONLY { Err(Errno::BADF) } else { Ok(file.clone()) }
    }

    pub(super) fn seek(&mut self, fd: Fd, offset: i64, whence: i32) -> Result<u64, Errno> {
        let base = match whence {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => self.file(fd)?.position,
            _ => self.status_of_file(fd)?.size,
        };
        let file = self.file(fd)?;
        file.position = base.checked_add_signed(offset).ok_or(Errno::INVAL)?;
        Ok(file.position)
    }

    /// Syncs a file or directory, or its whole file system. Other threads run meanwhile.
    pub(super) fn sync(&mut self, fd: Fd, is_whole_disk: bool) -> Result<(), Errno> {
        let file = self.file(fd)?.clone();
        let up_to = self.disk(file.disk).latest_change();
        let covered = self.machines[self.machine()].changes.len();
        let sync_us = self.settings.sync_us;
        let duration = self.random.skewed(sync_us) * MICROSECOND;
        self.sleep(duration);

        let mut delayed_ms = 0;
        while delayed_ms < self.disk(file.disk).sync_delay_ms {
            self.disk(file.disk).has_misbehaved = true;
            self.sleep(50 * MILLISECOND);
            delayed_ms += 50;
        }

        self.access(file.disk)?;
        let path = if is_whole_disk { "/".into() } else { file.path };
        self.record(Change { call: FileCall::Sync, path, bytes: Vec::new(), covered });
        self.disk(file.disk).sync((!is_whole_disk).then_some(file.inode), up_to)
    }

    pub(super) fn evict(&mut self, fd: Fd, range: Range<usize>) -> Result<(), Errno> {
        let OpenFile { disk, inode, .. } = *self.file(fd)?;
        self.access(disk)?.evict(inode, range);
        Ok(())
    }

    /// `None` stands for the current time.
    pub(super) fn set_modified(&mut self, fd: Fd, time: Option<u64>) -> Result<(), Errno> {
        let OpenFile { disk, inode, .. } = *self.file(fd)?;
        let time = time.unwrap_or_else(|| self.wall_time());
        self.access(disk)?.set_modified(inode, time);
        Ok(())
    }

    pub(super) fn status(&mut self, path: &str) -> Result<Status, Errno> {
        let (disk, path) = self.locate(path)?;
        let inode = self.access(disk)?.find(path)?;
        Ok(self.status_of(disk, inode))
    }

    pub(super) fn status_of_file(&mut self, fd: Fd) -> Result<Status, Errno> {
        let OpenFile { disk, inode, .. } = *self.file(fd)?;
        self.access(disk)?;
        Ok(self.status_of(disk, inode))
    }

    fn status_of(&mut self, index: usize, inode: Inode) -> Status {
        let disk = self.disk(index);
        let (size, modified) = (disk.bytes(inode).len() as u64, disk.modified(inode));
        Status { disk: index, inode, is_directory: disk.is_directory(inode), size, modified }
    }

    /// The size of the disk that has `path`, and its free bytes.
    pub(super) fn space(&mut self, path: &str) -> Result<(u64, u64), Errno> {
        let (disk, _) = self.locate(path)?;
        let disk = self.access(disk)?;
        Ok((disk.capacity, disk.capacity.saturating_sub(disk.used())))
    }

    pub(super) fn check_room(&mut self, fd: Fd, bytes: u64) -> Result<(), Errno> {
        let OpenFile { disk, path, .. } = self.file(fd)?.clone();
        if self.space(&path)?.1 < bytes { Err(self.disk(disk).fail(Errno::NOSPC)) } else { Ok(()) }
    }

    /// The entries of an open directory in a random order, each with its inode and whether it is a directory.
    pub(super) fn list(&mut self, fd: Fd) -> Result<Vec<(String, Inode, bool)>, Errno> {
        let OpenFile { disk, inode, .. } = *self.file(fd)?;
        let disk = self.access(disk)?;
        let entries =
            disk.list(inode).into_iter().map(|(name, inode)| (name, inode, disk.is_directory(inode)));

        let mut entries: Vec<_> = entries.collect();
        self.random.shuffle(&mut entries);
        Ok(entries)
    }

    pub(super) fn create_directory(&mut self, path: &str) -> Result<(), Errno> {
        let (disk, on_disk) = self.locate(path)?;
        self.change(disk, FileCall::Create, path.into(), &[])?.create(on_disk, true).map(drop)
    }

    pub(super) fn remove(&mut self, path: &str, is_directory: bool) -> Result<(), Errno> {
        // An attempt to remove what is not there changes nothing, so it is no crash point.
        let (disk, on_disk) = self.locate(path)?;
        self.access(disk)?.find(on_disk)?;
        self.change(disk, FileCall::Remove, path.into(), &[])?.remove(on_disk, is_directory)
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<(), Errno> {
        let (disk, old, new) = self.locate_both(from, to)?;
        self.change(disk, FileCall::Rename, to.into(), &[])?.rename(old, new)
    }

    pub(super) fn link(&mut self, from: &str, to: &str) -> Result<(), Errno> {
        let (disk, old, new) = self.locate_both(from, to)?;
        let disk = self.change(disk, FileCall::Create, to.into(), &[])?;
        disk.link(disk.find(old)?, new)
    }

    fn locate_both<'a>(&self, from: &'a str, to: &'a str) -> Result<(usize, &'a str, &'a str), Errno> {
        let ((disk, from), (other, to)) = (self.locate(from)?, self.locate(to)?);
        if disk == other { Ok((disk, from, to)) } else { Err(Errno::XDEV) }
    }
}
