//! Disks that can lose power: ext4 or xfs on a loop device, shut down without a flush.
//!
//! Unlike `kill -9`, this drops the page cache, so only what was synced or written back survives.
//!
//! Invariants:
//! - Only a loop device whose backing file this module created is ever shut down.
//! - All mounts are in a private mount namespace, and the images are on a tmpfs in it. The kernel releases the mounts, the
//!   loop devices and the images when the test ends, even if it is killed.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use tempfile::TempDir;

use super::{SmallDisk, files, run};
use crate::needs::Need;
use crate::random::Random;
use crate::wait::wait_for;

/// `mkfs.xfs` requires 300 MiB. The images are sparse.
const IMAGE_BYTES: u64 = 320 << 20;
const PAGE: u64 = 4096;

/// The file system of a [`LoopDisk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    /// ext4 with its default, `data=ordered`.
    Ext4,
    /// xfs.
    Xfs,
}

/// A private mount namespace, with a scratch directory in memory.
pub struct PrivateMounts {
    _memory: SmallDisk,
    dir: TempDir,
}

impl PrivateMounts {
    /// Moves this thread into a new mount namespace. The threads and processes that it starts from now on are there too.
    pub fn enter() -> PrivateMounts {
        Need::LoopDevices.require();
        Need::Root.require();
        #[cfg(target_os = "linux")]
        #[allow(deprecated, reason = "the call is unsound only with `UnshareFlags::FILES`")]
        rustix::thread::unshare(rustix::thread::UnshareFlags::NEWNS)
            .expect("root can create a mount namespace");
        must(Command::new("mount").args(["--make-rprivate", "/"]));
        let dir = TempDir::with_prefix("minikafka-disks-").expect("a temporary directory");
        PrivateMounts { _memory: SmallDisk::mount(dir.path(), 2048).expect("root was required"), dir }
    }

    /// The scratch directory.
    pub fn scratch(&self) -> &Path {
        self.dir.path()
    }

    /// Mounts a new, empty file system at `path`.
    pub fn disk(&self, file_system: FileSystem, path: &Path) -> LoopDisk {
        let image = tempfile::NamedTempFile::new_in(self.scratch()).expect("an image can be created");
        let (_, image) = image.keep().expect("the image can be kept");
        fs::create_dir_all(path).expect("the mount point can be created");
        let [image, path] = [&image, path].map(|path| fs::canonicalize(path).expect("it was just created"));
        let disk = LoopDisk { file_system, image, path };
        disk.format();
        disk.mount();
        disk
    }
}

/// A mounted file system that can lose power. It is unmounted on drop.
pub struct LoopDisk {
    file_system: FileSystem,
    image: PathBuf,
    path: PathBuf,
}

impl LoopDisk {
    /// The mount point.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes back about `percent` of the files, as the kernel may do at any time. Of some files, only a range of pages is
    /// written. This does not commit the journal.
    pub fn write_back(&self, percent: u64, random: &mut Random) {
        let mut command = Command::new("xfs_io");
        for file in files(&self.path) {
            let size = fs::metadata(&file).ok().filter(fs::Metadata::is_file).map_or(0, |file| file.len());
            if size == 0 || random.between(0, 100) >= percent {
                continue;
            }
            let split = random.between(0, size.div_ceil(PAGE)) * PAGE;
            // A length of 0 means up to the end of the file.
            let (offset, length) = [(0, 0), (0, 0), (0, split), (split, 0)][random.between(0, 4) as usize];
            // xfs_io has no quoting, and the path of the mount point may contain spaces.
            let relative = file.strip_prefix(&self.path).expect("the file is on this disk");
            command.args(["-C", &format!("open -r {}", relative.display())]);
            // Starts the write, then waits for it. xfs_io uses only the last flag of a command.
            for flag in ["-w", "-a"] {
                command.args(["-C", &format!("sync_range {flag} {offset} {length}")]);
            }
            command.args(["-C", "close"]);
        }
        if command.get_args().len() > 0 {
            must(command.args(["-r", "."]).current_dir(&self.path));
        }
    }

    /// Commits the journal, as any sync by another program does. Created, renamed and deleted files then survive, but not
    /// necessarily their content.
    pub fn commit_journal(&self) {
        let root = File::open(&self.path).expect("the mount point can be opened");
        root.set_modified(SystemTime::now()).and_then(|()| root.sync_all()).expect("the root can be synced");
    }

    /// Shuts the file system down without flushing data or journal. Freeze its users first, or they see I/O errors.
    pub fn cut_power(&self) {
        assert!(
            is_backed_by(&self.path, &self.image),
            "{} is not on the test's loop device",
            self.path.display()
        );
        must(Command::new("xfs_io").args(["-x", "-c", "shutdown"]).arg(&self.path));
    }

    /// Mounts the file system again, which replays its journal. Its users must have exited.
    pub fn restore_power(&self) {
        self.unmount();
        self.mount();
    }

    /// Makes all writes fail until [`Self::restore_power`], as the kernel does after a disk error.
    pub fn make_read_only(&self) {
        must(Command::new("mount").args(["-o", "remount,ro"]).arg(&self.path));
    }

    /// Mounts an empty file system in place of this one. Its users must have exited.
    pub fn replace(&self) {
        self.unmount();
        fs::remove_file(&self.image).expect("the image can be removed");
        self.format();
        self.mount();
    }

    fn format(&self) {
        File::create(&self.image)
            .and_then(|file| file.set_len(IMAGE_BYTES))
            .expect("the image can be extended");
        match self.file_system {
            // No blocks are reserved for root, so the available space is what a node can use.
            FileSystem::Ext4 => {
                must(Command::new("mkfs.ext4").args(["-qF", "-b4096", "-N8192", "-m0"]).arg(&self.image))
            }
            FileSystem::Xfs => must(Command::new("mkfs.xfs").arg("-q").arg(&self.image)),
        }
    }

    fn unmount(&self) {
        // A child that another thread is spawning holds this process's open files for a moment.
        wait_for("the disk is unmounted", || run(Command::new("umount").arg(&self.path)));
    }

    fn mount(&self) {
        must(Command::new("mount").args(["-o", "loop"]).arg(&self.image).arg(&self.path));
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        run(Command::new("umount").arg("-l").arg(&self.path));
    }
}

/// Whether `path` is on a loop device whose backing file is `image`.
fn is_backed_by(path: &Path, image: &Path) -> bool {
    let device = fs::metadata(path).expect("the mount point exists").dev() as rustix::fs::Dev;
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    let backing_file = fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/loop/backing_file"));
    backing_file.is_ok_and(|file| Path::new(file.trim_end()) == image)
}

fn must(command: &mut Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs loop devices"]
    fn power_cut_preserves_only_data_that_was_written_back() {
        let mounts = PrivateMounts::enter();
        for file_system in [FileSystem::Ext4, FileSystem::Xfs] {
            let disk = mounts.disk(file_system, &mounts.scratch().join("disk"));
            let [written_back, cached] = ["written-back", "cached"].map(|name| disk.path().join(name));
            fs::write(&written_back, "data").unwrap();
            disk.write_back(100, &mut Random::new(1));
            fs::write(&cached, "data").unwrap();
            disk.commit_journal();
            disk.cut_power();
            disk.restore_power();
            assert_eq!([written_back, cached].map(|file| fs::read_to_string(file).unwrap()), ["data", ""]);
        }
    }

    #[test]
    #[ignore = "needs loop devices"]
    fn safety_check_accepts_only_a_path_on_the_disks_own_loop_device() {
        let mounts = PrivateMounts::enter();
        let [own, other] =
            ["own", "other"].map(|name| mounts.disk(FileSystem::Ext4, &mounts.scratch().join(name)));
        let accepted =
            [own.path(), other.path(), mounts.scratch()].map(|path| is_backed_by(path, &own.image));
        assert_eq!(accepted, [true, false, false]);
    }
}
