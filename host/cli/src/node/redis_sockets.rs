//! The places that `--redis` names, and how the node listens there: at an address, on a Unix socket,
//! or both.

use crate::error::{CliError, Code};
use crate::input::{address, home};
use outboard_redis::limits::CONNECTIONS_MAX;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketType};
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

/// Number of connections that may wait to be accepted. All clients come at once after a failover.
/// The system may allow fewer (`somaxconn`).
const BACKLOG: i32 = CONNECTIONS_MAX as i32;
/// By default, only the node's user can connect.
pub(super) const DEFAULT_PERMISSIONS: u32 = 0o700;

/// One value of `--redis`, or all of them together.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub(crate) struct Places {
    pub(super) address: Option<SocketAddr>,
    pub(super) path: Option<PathBuf>,
}

impl Places {
    /// Parses an address, a path, or both with a comma between them.
    pub(super) fn parse(text: &str) -> Result<Places, String> {
        let one = |text: &str| {
            let path = text.strip_prefix("unix://").unwrap_or(text);
            if path.contains('/') && !path.contains("://") || path.ends_with(".sock") {
                return Ok(Places { path: Some(home::expand(path.into())), address: None });
            }
            let address = address::listener(text).map_err(|why| format!("{why}; the path of a Unix socket needs a /"));
            address.map(|address| Places { address: Some(address), path: None })
        };
        text.split(',').try_fold(Places::default(), |all, text| all.and(&one(text.trim())?))
    }

    pub(super) fn and(self, other: &Places) -> Result<Places, String> {
        if self.address.and(other.address).is_some() || self.path.is_some() && other.path.is_some() {
            return Err("expected at most one address and one path of a Unix socket".to_owned());
        }
        Ok(Places { address: self.address.or(other.address), path: self.path.or_else(|| other.path.clone()) })
    }
}

/// Parses permissions as `chmod` and Redis take them.
pub(super) fn permissions(text: &str) -> Result<u32, String> {
    // Connecting needs the permission to write. TOML would turn 0o770 into 504, which lacks it.
    let mode = u32::from_str_radix(text.trim(), 8).ok().filter(|mode| (0o600..=0o777).contains(mode));
    mode.ok_or_else(|| "expected three octal digits from 600 to 777, such as 770".to_owned())
}

pub(super) fn listen_at(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = TcpListener::bind(address)?;
    rustix::net::listen(&socket, BACKLOG)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// The file of a Unix socket. It is deleted when this is dropped after the socket.
pub(super) struct SocketFile(pub(super) PathBuf);

impl SocketFile {
    /// Listens at this path, in place of a socket that a killed process has left there.
    pub(super) fn listen(path: &Path, permissions: u32) -> Result<(UnixListener, SocketFile), CliError> {
        let listen = || {
            remove_if_abandoned(path)?;
            let socket = unix_socket()?;
            rustix::net::bind(&socket, &SocketAddrUnix::new(path)?)?;
            // Nobody can connect before the socket listens.
            fs::set_permissions(path, Permissions::from_mode(permissions))?;
            rustix::net::listen(&socket, BACKLOG)?;
            Ok((socket, SocketFile(path.to_owned())))
        };
        listen().map_err(|error: io::Error| {
            let help = if error.kind() == ErrorKind::AddrInUse {
                "another program listens there, or the file is not a socket; use another path"
            } else {
                "use a path of at most 100 bytes, in an existing directory to which the node may write"
            };
            let message = format!("cannot listen for Redis clients on {}: {error}", path.display());
            CliError::new(Code::AddressInUse, message).help(help)
        })
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if let Err(error) = remove_if_abandoned(&self.0) {
            tracing::warn!(%error, path = %self.0.display(), "cannot delete the Unix socket");
        }
    }
}

/// Returns a socket that has no address yet, and never blocks.
fn unix_socket() -> io::Result<UnixListener> {
    let socket = UnixListener::from(rustix::net::socket(AddressFamily::UNIX, SocketType::STREAM, None)?);
    rustix::io::fcntl_setfd(&socket, rustix::io::FdFlags::CLOEXEC)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Deletes a file only if it is a socket on which nobody listens.
fn remove_if_abandoned(path: &Path) -> io::Result<()> {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
    if is_socket
        && rustix::net::connect(unix_socket()?, &SocketAddrUnix::new(path)?) == Err(rustix::io::Errno::CONNREFUSED)
    {
        fs::remove_file(path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_names_an_address_a_path_or_one_of_each() {
        let both = Places { address: Some(([127, 0, 0, 1], 1).into()), path: Some("/run/a b".into()) };
        for text in ["localhost:1,/run/a b", " unix:///run/a b , 127.0.0.1:1"] {
            assert_eq!(Places::parse(text).as_ref(), Ok(&both));
        }
        for wrong in ["", "6379", "db1:6379", "redis://localhost:6379", "/a,/b", "localhost:1,localhost:2"] {
            assert!(Places::parse(wrong).is_err(), "{wrong}");
        }
        assert_eq!(["770", "0660"].map(permissions), [Ok(0o770), Ok(0o660)]);
        assert!(["", "504", "778", "1777", "rwx"].map(permissions).iter().all(Result::is_err));
    }

    #[test]
    fn only_an_abandoned_socket_is_replaced() {
        let folder = tempfile::tempdir().expect("a folder");
        let [socket, file] = ["socket", "file"].map(|name| folder.path().join(name));
        fs::write(&file, "data").expect("it is writable");
        // A socket that was only bound refuses connections, even while a child process has it.
        let address = SocketAddrUnix::new(&socket).expect("a short path");
        rustix::net::bind(unix_socket().expect("a socket"), &address).expect("the path is free");
        let _listening = SocketFile::listen(&socket, 0o660).expect("it is replaced");
        for taken in [&socket, &file] {
            assert!(SocketFile::listen(taken, 0o700).is_err_and(|error| error.code == Code::AddressInUse));
        }
        assert_eq!(fs::metadata(&socket).expect("it exists").permissions().mode() & 0o777, 0o660);
        assert_eq!(fs::read(&file).expect("it exists"), b"data");
    }
}
