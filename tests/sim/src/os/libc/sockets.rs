//! The functions for sockets. All sockets are non-blocking TCP sockets with IPv4 addresses.

use std::ffi::{c_int, c_void};
use std::net::SocketAddrV4;

use libc::{sockaddr_in, socklen_t};
use rustix::io::Errno;

use super::convert::{fill, gather, is_simulated, slice, zero};
use crate::os::state::{EndState, Object};

intercept! {
    fn socket(family: c_int, _kind: c_int, _protocol: c_int) -> c_int => |call| {
        if family == libc::AF_INET { Ok(call.add_descriptor(Object::Socket(0, None))) } else { Err(Errno::AFNOSUPPORT) }
    };

    fn socketpair(_family: c_int, _kind: c_int, _protocol: c_int, fds: *mut [c_int; 2]) -> c_int => |call| {
        fds.write([call.add_descriptor(Object::Signals), call.add_descriptor(Object::Signals)]);
        Ok(0)
    };

    fn bind(fd: c_int, address: *const sockaddr_in, _length: socklen_t) -> c_int, if is_simulated(fd) => |call| {
        *call.object(fd)? = Object::Socket(from_c(&*address).port(), None);
        Ok(0)
    };

    fn listen(fd: c_int, _backlog: c_int) -> c_int, if is_simulated(fd) => |call| zero(call.listen(fd));

    fn accept4(fd: c_int, address: *mut sockaddr_in, length: *mut socklen_t, _flags: c_int) -> c_int,
        if is_simulated(fd) => |call| {
        let (accepted, peer) = call.accept(fd)?;
        put_address(peer, address, length);
        Ok(accepted)
    };

    fn connect(fd: c_int, address: *const sockaddr_in, _length: socklen_t) -> c_int, if is_simulated(fd) => |call| {
        call.connect(fd, from_c(&*address)).and(Err(Errno::INPROGRESS))
    };

    fn getsockname(fd: c_int, address: *mut sockaddr_in, length: *mut socklen_t) -> c_int, if is_simulated(fd) => |call| {
        put_address(call.local_address(fd)?, address, length);
        Ok(0)
    };

    fn getpeername(fd: c_int, address: *mut sockaddr_in, length: *mut socklen_t) -> c_int, if is_simulated(fd) => |call| {
        let end = call.open_stream(fd).or(Err(Errno::NOTCONN))?;
        put_address(call.network.ends[end ^ 1].address, address, length);
        Ok(0)
    };

    fn setsockopt(fd: c_int, level: c_int, name: c_int, value: *const c_int, _length: socklen_t) -> c_int,
        if is_simulated(fd) => |call| {
        match (level, name, call.object(fd)?) {
            (libc::SOL_SOCKET, libc::SO_LINGER, &mut Object::Stream(end)) => call.network.ends[end].resets_on_close = true,
            (libc::IPPROTO_TCP, libc::TCP_MAXSEG, Object::Socket(_, segment_size)) => *segment_size = Some(value.read()),
            _ => {}
        }
        Ok(0)
    };

    fn getsockopt(fd: c_int, level: c_int, name: c_int, value: *mut c_int, _length: *mut socklen_t) -> c_int,
        if is_simulated(fd) => |call| {
        let Object::Stream(end) = *call.object(fd)? else { panic!("only a stream's options are simulated") };
        let end = &call.network.ends[end];
        value.write(match (level, name, end.state) {
            (libc::SOL_SOCKET, libc::SO_ERROR, EndState::Failed(errno)) => errno.raw_os_error(),
            (libc::SOL_SOCKET, libc::SO_ERROR, _) => 0,
            (libc::IPPROTO_TCP, libc::TCP_MAXSEG, _) => end.segment_size,
            _ => panic!("socket option {name} of level {level} is not simulated"),
        });
        Ok(0)
    };

    fn send(fd: c_int, buffer: *const c_void, length: usize, _flags: c_int) -> isize, if is_simulated(fd) => |call| {
        Ok(call.send(fd, slice(buffer, length).to_vec())?.cast_signed())
    };

    fn sendmsg(fd: c_int, message: *const libc::msghdr, _flags: c_int) -> isize, if is_simulated(fd) => |call| {
        Ok(call.send(fd, gather((*message).msg_iov, (*message).msg_iovlen))?.cast_signed())
    };

    fn recv(fd: c_int, buffer: *mut c_void, length: usize, flags: c_int) -> isize, if is_simulated(fd) => |call| {
        assert_eq!(flags, 0, "flags of recv are not simulated");
        Ok(fill(buffer, &call.receive(fd, length)?))
    };

    fn shutdown(fd: c_int, _how: c_int) -> c_int, if is_simulated(fd) => |call| zero(call.shut_down(fd));
}

fn from_c(address: &sockaddr_in) -> SocketAddrV4 {
    SocketAddrV4::new(u32::from_be(address.sin_addr.s_addr).into(), u16::from_be(address.sin_port))
}

unsafe fn put_address(address: SocketAddrV4, out: *mut sockaddr_in, length: *mut socklen_t) {
    let address = sockaddr_in {
        sin_family: libc::AF_INET as libc::sa_family_t,
        sin_port: address.port().to_be(),
        sin_addr: libc::in_addr { s_addr: address.ip().to_bits().to_be() },
        sin_zero: [0; 8],
    };
    unsafe {
        out.write(address);
        length.write(size_of::<sockaddr_in>() as socklen_t);
    }
}
