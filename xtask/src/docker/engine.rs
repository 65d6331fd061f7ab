//! The container engine: finds or starts it, and runs its commands. An engine that this task has started ends with it.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::setup;
use crate::shell::{Failed, Shell, has};

/// The time that an engine has to start.
const START: Duration = Duration::from_secs(30);

/// The name that docker compose gives to the containers of the tests.
pub(super) const PROJECT: &str = "minikafka-test";

/// A running engine.
pub(crate) struct Docker<'a> {
    pub(super) shell: &'a Shell,
    /// The engine, if this task has started it.
    own: Option<Child>,
    /// The words that begin a command of docker compose.
    compose: Vec<String>,
}

impl<'a> Docker<'a> {
    /// Finds the running engine, or installs and starts one.
    pub(crate) fn start(shell: &'a Shell) -> Result<Self, Failed> {
        if !responses() && !has("dockerd") {
            setup::install(shell, &["docker.io"])?;
        }
        // On a machine with systemd, the installation starts the engine.
        let own = if responses() { None } else { Some(start_engine(shell)?) };
        // From here on, a failure also ends the engine.
        let mut docker = Self { shell, own, compose: Vec::new() };
        docker.compose = compose(shell)?;
        Ok(docker)
    }

    /// Runs a command of `docker`.
    pub(super) fn run(&self, args: &[&str]) -> Result<(), Failed> {
        self.shell.run(client(), args)
    }

    /// Builds an image. The builder is BuildKit: the older one makes every stage, even those that nobody needs.
    pub(super) fn build(&self, args: &[&str]) -> Result<(), Failed> {
        let args: Vec<&str> = ["build", "-q"].iter().chain(args).copied().collect();
        self.shell.run_with(&[("DOCKER_BUILDKIT", "1")], client(), &args)
    }

    /// Runs a command of `docker`, and returns its output.
    pub(super) fn read(&self, args: &[&str]) -> Result<String, Failed> {
        Ok(self.shell.read(client(), args)?.trim().to_owned())
    }

    /// Whether there is an image with this name.
    pub(super) fn has_image(&self, name: &str) -> Result<bool, Failed> {
        Ok(!self.read(&["image", "ls", "-q", name])?.is_empty())
    }

    /// The folder with passwords and key stores, which some compose files mount.
    pub(super) fn secrets(&self) -> String {
        self.shell.setup_dir().join("secrets").display().to_string()
    }

    /// Runs a command of docker compose for this file.
    pub(super) fn compose(&self, file: &str, args: &[&str]) -> Result<(), Failed> {
        let mut all: Vec<&str> = self.compose.iter().map(String::as_str).collect();
        all.extend(["-p", PROJECT, "-f", file]);
        all.extend(args);
        // The usual port of the third broker is one that Linux can give to an outgoing connection at any time.
        self.shell.run_with(&[("SECRETS", &self.secrets()), ("BROKER_3_PORT", "31092")], all[0], &all[1..])
    }

    /// The container of a service that docker compose has started, even if it has ended.
    pub(super) fn container_of(&self, service: &str) -> Result<String, Failed> {
        let project = format!("label=com.docker.compose.project={PROJECT}");
        let service = format!("label=com.docker.compose.service={service}");
        self.read(&["ps", "-aq", "--filter", &project, "--filter", &service])
    }
}

impl Drop for Docker<'_> {
    /// Ends the engine in order, so that it ends its own children.
    fn drop(&mut self) {
        if let Some(engine) = &mut self.own {
            let asked = self.shell.run("kill", &[&engine.id().to_string()]);
            if asked.is_ok() {
                // It has ended anyway if nobody can wait for it.
                let _ = engine.wait();
            }
        }
    }
}

/// Waits until `check` is true. The error says what did not happen.
pub(super) fn wait(what: &str, limit: Duration, mut check: impl FnMut() -> bool) -> Result<(), Failed> {
    let began = Instant::now();
    while !check() {
        if began.elapsed() > limit {
            return Err(Failed(format!("{what}: not within {} s", limit.as_secs())));
        }
        sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// The client that was installed with the engine. Another one on the path may lack its plugin for `docker build`.
fn client() -> &'static str {
    const PACKAGED: &str = "/usr/bin/docker";
    if Path::new(PACKAGED).exists() { PACKAGED } else { "docker" }
}

fn responses() -> bool {
    let info = Command::new(client()).arg("info").stdout(Stdio::null()).stderr(Stdio::null()).status();
    info.is_ok_and(|status| status.success())
}

fn start_engine(shell: &Shell) -> Result<Child, Failed> {
    let log = shell.setup_dir().join("dockerd.log");
    let failed = |e: std::io::Error| Failed(format!("dockerd: {e}"));
    fs::create_dir_all(shell.setup_dir()).map_err(failed)?;
    let output = File::create(&log).map_err(failed)?;
    let errors = output.try_clone().map_err(failed)?;
    shell.announce(&[], "dockerd", &[">", &log.display().to_string(), "&"]);
    let mut engine =
        Command::new("dockerd").stdin(Stdio::null()).stdout(output).stderr(errors).spawn().map_err(failed)?;
    let began = Instant::now();
    while !responses() {
        let has_ended = engine.try_wait().map_err(failed)?.is_some();
        if has_ended || began.elapsed() > START {
            // An engine that has ended cannot be killed again.
            let _ = engine.kill();
            let log = fs::read_to_string(&log).unwrap_or_default();
            return Err(Failed(format!(
                "dockerd does not start: {}",
                log.lines().last().unwrap_or_default()
            )));
        }
        sleep(Duration::from_millis(100));
    }
    Ok(engine)
}

/// Docker compose: the plugin, or else the program of its own.
fn compose(shell: &Shell) -> Result<Vec<String>, Failed> {
    let plugin = Command::new(client())
        .args(["compose", "version"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    if plugin.is_ok_and(|status| status.success()) {
        return Ok(vec![client().to_owned(), "compose".to_owned()]);
    }
    if !has("docker-compose") {
        setup::install(shell, &["docker-compose"])?;
    }
    Ok(vec!["docker-compose".to_owned()])
}
