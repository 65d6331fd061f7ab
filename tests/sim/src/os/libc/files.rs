//! The functions for files and directories. This is the whole interface between a node and its disks.

use std::ffi::{c_char, c_int, c_uint, c_void};

use libc::{AT_FDCWD, DIR, dirent64, iovec, mode_t, off64_t};
use rustix::io::Errno;

use super::convert::{fill, is_simulated, nanoseconds, slice, text, timespec, zero};
use crate::os::disk::Inode;
use crate::os::files::Status;
use crate::os::kernel::Call;
use crate::os::state::Fd;

// The content of files.
intercept! {
    fn open64(path: *const c_char, flags: c_int, _mode: mode_t) -> c_int => |call| call.open_file(text(path)?, flags);

    fn openat64(directory: c_int, path: *const c_char, flags: c_int, _mode: mode_t) -> c_int => |call| {
        let path = resolve(call, directory, text(path)?)?;
        call.open_file(&path, flags)
    };

    fn pread64(fd: c_int, buffer: *mut c_void, length: usize, position: off64_t) -> isize, if is_simulated(fd) => |call| {
        Ok(fill(buffer, &call.read(fd, Some(position as u64), length)?))
    };

    // The node uses this only to ask whether a byte is in the page cache.
    fn preadv64v2(fd: c_int, _buffers: *const iovec, _count: c_int, _position: off64_t, _flags: c_int) -> isize,
        if is_simulated(fd) => |call| if call.random.one_in(10) { Err(Errno::AGAIN) } else { Ok(1) };

    fn pwrite64(fd: c_int, buffer: *const c_void, length: usize, position: off64_t) -> isize, if is_simulated(fd) => |call| {
        Ok(call.write(fd, Some(position as u64), slice(buffer, length))?.cast_signed())
    };

    fn sendfile64(socket: c_int, fd: c_int, position: *mut off64_t, length: usize) -> isize, if is_simulated(fd) => |call| {
        let bytes = call.read(fd, Some(*position as u64), length)?;
        let sent = call.send(socket, bytes)?;
        *position += sent as off64_t;
        Ok(sent.cast_signed())
    };

    fn copy_file_range(from: c_int, _from_at: *mut off64_t, to: c_int, _to_at: *mut off64_t, length: usize, _flags: c_uint)
        -> isize, if is_simulated(from) => |call| {
        let bytes = call.read(from, None, length)?;
        let written = call.write(to, None, &bytes)?;
        call.file(from)?.position -= (bytes.len() - written) as u64;
        Ok(written.cast_signed())
    };

    fn lseek64(fd: c_int, offset: off64_t, whence: c_int) -> off64_t, if is_simulated(fd) => |call| {
        Ok(call.seek(fd, offset, whence)?.cast_signed())
    };

    fn ftruncate64(fd: c_int, length: off64_t) -> c_int, if is_simulated(fd) => |call| zero(call.resize(fd, length as u64));

    fn fallocate64(fd: c_int, _mode: c_int, _position: off64_t, length: off64_t) -> c_int, if is_simulated(fd) => |call| {
        zero(call.check_room(fd, length as u64))
    };

    fn fsync(fd: c_int) -> c_int, if is_simulated(fd) => |call| zero(call.sync(fd, false));
    fn fdatasync(fd: c_int) -> c_int, if is_simulated(fd) => |call| zero(call.sync(fd, false));
    fn syncfs(fd: c_int) -> c_int, if is_simulated(fd) => |call| zero(call.sync(fd, true));

    fn posix_fadvise64(fd: c_int, position: off64_t, length: off64_t, advice: c_int) -> c_int, if is_simulated(fd) => |call| {
        assert_eq!(advice, libc::POSIX_FADV_DONTNEED, "other advice is not simulated");
        let end = if length == 0 { usize::MAX } else { (position + length) as usize };
        Ok(call.evict(fd, position as usize..end).err().map_or(0, Errno::raw_os_error))
    };
}

// The attributes of files.
intercept! {
    fn statx(directory: c_int, path: *const c_char, _flags: c_int, _mask: c_uint, out: *mut libc::statx) -> c_int => |call| {
        let status = match text(path)? {
            "" if directory != AT_FDCWD => call.status_of_file(directory)?,
            path => resolve(call, directory, path).and_then(|path| call.status(&path))?,
        };
        out.write(to_statx(&status));
        Ok(0)
    };

    fn statvfs64(path: *const c_char, out: *mut libc::statvfs64) -> c_int => |call| {
        let (size, free) = call.space(text(path)?)?;
        out.write_bytes(0, 1);
        let out = &mut *out;
        (out.f_bsize, out.f_frsize, out.f_blocks, out.f_bfree, out.f_bavail) = (1, 1, size, free, free);
        Ok(0)
    };

    fn futimens(fd: c_int, times: *const [libc::timespec; 2]) -> c_int, if is_simulated(fd) => |call| {
        let [_, modified] = *times;
        zero(call.set_modified(fd, (modified.tv_nsec != libc::UTIME_NOW).then(|| nanoseconds(&modified))))
    };

    fn fchmod(fd: c_int, _mode: mode_t) -> c_int, if is_simulated(fd) => |_call| Ok(0);
    fn flock(fd: c_int, _operation: c_int) -> c_int, if is_simulated(fd) => |_call| Ok(0);
}

// Names and directories.
intercept! {
    fn mkdir(path: *const c_char, _mode: mode_t) -> c_int => |call| zero(call.create_directory(text(path)?));
    fn rmdir(path: *const c_char) -> c_int => |call| zero(call.remove(text(path)?, true));
    fn unlink(path: *const c_char) -> c_int => |call| zero(call.remove(text(path)?, false));
    fn rename(from: *const c_char, to: *const c_char) -> c_int => |call| zero(call.rename(text(from)?, text(to)?));

    fn unlinkat(directory: c_int, path: *const c_char, flags: c_int) -> c_int => |call| {
        let path = resolve(call, directory, text(path)?)?;
        zero(call.remove(&path, flags & libc::AT_REMOVEDIR != 0))
    };

    fn linkat(_from_directory: c_int, from: *const c_char, _to_directory: c_int, to: *const c_char, _flags: c_int) -> c_int
        => |call| zero(call.link(text(from)?, text(to)?));

    // A simulated disk has no symbolic links, and `std` lets this function allocate the result.
    fn realpath(path: *const c_char, _out: *mut c_char) -> *mut c_char => |call| {
        call.status(text(path)?).map(|_| libc::strdup(path))
    };

    fn opendir(path: *const c_char) -> *mut DIR => |call| {
        let fd = call.open_file(text(path)?, libc::O_DIRECTORY)?;
        Listing::open(call, fd)
    };

    fn fdopendir(fd: c_int) -> *mut DIR => |call| Listing::open(call, fd);
    fn dirfd(listing: *mut DIR) -> c_int => |_call| Ok((*listing.cast::<Listing>()).fd);
    fn readdir64(listing: *mut DIR) -> *mut dirent64 => |_call| Ok((*listing.cast::<Listing>()).next());
    fn closedir(listing: *mut DIR) -> c_int => |call| zero(call.close(Box::from_raw(listing.cast::<Listing>()).fd));
}

/// The absolute form of a path that may be relative to an open directory.
fn resolve(call: &mut Call, directory: Fd, path: &str) -> Result<String, Errno> {
    if directory == AT_FDCWD || path.starts_with('/') {
        return Ok(path.to_owned());
    }
    Ok(format!("{}/{path}", call.file(directory)?.path))
}

fn to_statx(status: &Status) -> libc::statx {
    let mut out: libc::statx = unsafe { std::mem::zeroed() };
    out.stx_mask = libc::STATX_BASIC_STATS;
    out.stx_mode = if status.is_directory { libc::S_IFDIR | 0o755 } else { libc::S_IFREG | 0o644 } as u16;
    (out.stx_dev_minor, out.stx_ino, out.stx_size) = (status.disk as u32, status.inode as u64, status.size);

    let modified = timespec(status.modified);
    (out.stx_mtime.tv_sec, out.stx_mtime.tv_nsec) = (modified.tv_sec, modified.tv_nsec as u32);
    out
}

/// What a `DIR` pointer of a simulated thread points to.
struct Listing {
    fd: Fd,
    remaining: Vec<(String, Inode, bool)>,
    current: dirent64,
}

impl Listing {
    fn open(call: &mut Call, fd: Fd) -> Result<*mut DIR, Errno> {
        let listing = Self { fd, remaining: call.list(fd)?, current: unsafe { std::mem::zeroed() } };
        Ok(Box::into_raw(Box::new(listing)).cast())
    }

    fn next(&mut self) -> *mut dirent64 {
        let Some((name, inode, is_directory)) = self.remaining.pop() else { return std::ptr::null_mut() };
        self.current.d_ino = inode as u64;
        self.current.d_type = if is_directory { libc::DT_DIR } else { libc::DT_REG };
        for (at, byte) in name.bytes().chain([0]).enumerate() {
            self.current.d_name[at] = byte as c_char;
        }
        &raw mut self.current
    }
}
