//! The configuration and the status of the server in a container that replaces a ZooKeeper image.

mod variables;

pub use self::variables::JVM_OPTIONS;

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::{Access, access};
use settings::properties;

pub use self::variables::Translation;
use self::variables::{Volumes, is_for_zookeeper, translate};
use crate::{ContainerError, Pairs, data_dir, files, wait};

/// The longest time for a response, and for a start in the background.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether this container is meant for ZooKeeper, and not for a broker.
pub fn is_requested() -> bool {
    is_for_zookeeper(&properties::process_environment().collect(), &mount_points(&data_dir::mounts()))
}

fn mount_points(mounts: &str) -> Vec<&str> {
    mounts.lines().filter_map(|line| line.split(' ').nth(4)).collect()
}

/// The server's properties, from the environment and from `file` or a mounted `zoo.cfg`.
pub fn translated(file: Option<PathBuf>) -> Result<Translation, ContainerError> {
    let (variables, mounts): (Pairs, _) = (properties::process_environment().collect(), data_dir::mounts());
    let mounts = mount_points(&mounts);
    let of_wurstmeister = mounts.iter().filter(|mount_point| mount_point.starts_with("/opt/zookeeper-"));
    let dirs = ["/conf", "/opt/bitnami/zookeeper/conf"].into_iter();
    let dirs = dirs.chain(of_wurstmeister.map(|mount_point| mount_point.trim_end_matches("/zoo.cfg")));
    let file = file.or_else(|| dirs.map(|dir| Path::new(dir).join("zoo.cfg")).find(|file| file.exists()));
    let file = file.map(|file| files::read(&file)).transpose()?;
    let has_files = |dir: &str, start: &str| {
        let mut files = fs::read_dir(Path::new(dir).join("version-2")).into_iter().flatten().flatten();
        files.any(|file| file.file_name().to_string_lossy().starts_with(start))
    };
    translate(&variables, file, &Volumes { mounts, has_files: &has_files }).map_err(ContainerError::Rejected)
}

/// The old images run as other users, and a directory of the host often belongs to root.
pub fn check_writable(dir: &Path) -> Result<(), ContainerError> {
    let files = dir.join("version-2");
    let Some(existing) = files.ancestors().find(|path| path.exists()) else { return Ok(()) };
    access(existing, Access::WRITE_OK).map_err(|e| {
        let user = rustix::process::geteuid().as_raw();
        ContainerError::Rejected(format!(
            "The directory {} is not writable: {e}. Make the container's user the owner of the volume \
             (chown -R {user}), or run the container as root (in a compose file `user: root`)",
            existing.display()
        ))
    })
}

/// The lines about a server that answers.
pub fn status(file: Option<PathBuf>) -> Result<String, ContainerError> {
    let config = zookeeper::Config::new(translated(file)?.properties).map_err(io::Error::other)?;
    let (host, port) = config.address();
    let host = if ["", "0.0.0.0", "::"].contains(&host) { "localhost" } else { host };
    let mut stream = wait::connect(host, port, RESPONSE_TIMEOUT)?;
    stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
    stream.write_all(b"srvr")?;
    let mut response = String::new();
    stream.take(1 << 16).read_to_string(&mut response)?;
    let mode = response.lines().find(|line| line.starts_with("Mode: "));
    let mode = mode.ok_or_else(|| io::Error::other(response.trim().to_owned()))?;
    Ok(format!("Client port found: {port}. Client address: {host}. Client SSL: false.\n{mode}"))
}

/// Starts the server as a new process, and waits until it responds.
pub fn start_in_background(file: Option<PathBuf>) -> Result<String, ContainerError> {
    let mut command = Command::new(crate::program()?);
    let mut server =
        command.args(["zkServer", "start-foreground"]).args(&file).stdin(Stdio::null()).spawn()?;
    let began = Instant::now();
    loop {
        match status(file.clone()) {
            Ok(_) => return Ok("Starting zookeeper ... STARTED".to_owned()),
            Err(e) if server.try_wait()?.is_some() || began.elapsed() > RESPONSE_TIMEOUT => return Err(e),
            Err(_) => std::thread::sleep(Duration::from_millis(20)),
        }
    }
}
