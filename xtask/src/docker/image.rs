//! Builds the image, and prints what it weighs. Images that no registry has for this machine are made here.

use std::fs;

use super::engine::Docker;
use super::{Extent, client};
use crate::needs::Need;
use crate::shell::{Failed, has};
use crate::{notices, setup};

/// The name of the image. Test libraries read the tag as a version of Confluent's image: this one stands for Kafka 4.1.
pub(super) const IMAGE: &str = "minikafka:8.1.0";
/// The image with nothing but the program.
pub(super) const BARE: &str = "minikafka:bare";
/// The image with the program as `/minikafka`.
const PROGRAM: &str = "minikafka-program";
/// The Debian of the Dockerfile.
const DEBIAN: &str = "debian:bookworm-slim";
/// The packages that the tests need in a Debian container.
const PACKAGES: &str = "--include=bash-static,busybox-static,ca-certificates,kcat";
/// The servers of `docker/compose.zookeeper.yml`.
const ZOOKEEPER: &str = "zookeeper:3.9";

/// Builds the image with a program that is built outside of it, and the images for the tests.
pub(super) fn build(docker: &Docker<'_>, program: &str, extent: Extent) -> Result<(), Failed> {
    import_program(docker, program)?;
    let (dockerfile, copy) =
        (docker.shell.root().join("docker/Dockerfile"), docker.shell.setup_dir().join("Dockerfile"));
    let text =
        fs::read_to_string(&dockerfile).map_err(|e| Failed(format!("{}: {e}", dockerfile.display())))?;
    // Engines before version 25 do not know this option.
    let text = text.replace(" --start-interval=100ms", "");
    fs::write(&copy, text).map_err(|e| Failed(format!("{}: {e}", copy.display())))?;
    let (copy, argument) = (copy.display().to_string(), format!("PROGRAM={PROGRAM}"));
    docker.build(&["-f", &copy, "--build-arg", &argument, "-t", IMAGE, "-t", "minikafka", "."])?;
    let size = docker.read(&["image", "inspect", "-f", "{{.Size}}", IMAGE])?;
    let files = ["minikafka", "bash", "busybox"].map(|name| format!("/usr/bin/{name}"));
    let mut args = vec!["run", "--rm", IMAGE, "stat", "-c", "%s %n"];
    args.extend(files.iter().map(String::as_str));
    let parts = docker.read(&args)?;
    eprintln!("The image has {size} bytes, with\n{parts}");
    check_contents(docker, IMAGE)?;
    build_tag(docker, "bare")?;
    let size = docker.read(&["image", "inspect", "-f", "{{.Size}}", BARE])?;
    eprintln!("The image with the program alone has {size} bytes");
    client::build(docker)?;
    if extent == Extent::Full { zookeeper(docker) } else { Ok(()) }
}

/// Builds the tag of a family, after [`build`]. Returns the name of the image.
pub(super) fn build_tag(docker: &Docker<'_>, family: &str) -> Result<String, Failed> {
    let copy = docker.shell.setup_dir().join("Dockerfile").display().to_string();
    let (argument, name) = (format!("PROGRAM={PROGRAM}"), format!("minikafka:{family}"));
    docker.build(&["-f", &copy, "--build-arg", &argument, "--target", family, "-t", &name, "."])?;
    check_contents(docker, &name)?;
    Ok(name)
}

/// Fails unless the image has CA certificates, and the licenses of all its contents.
fn check_contents(docker: &Docker<'_>, image: &str) -> Result<(), Failed> {
    let mut required = notices::required(docker.shell);
    required.push("ca-certificates/copyright".to_owned());
    if image != BARE {
        required.extend(
            ["bash-static/copyright", "busybox-static/copyright", "GPL-2", "GPL-3"].map(str::to_owned),
        );
    }
    let container = docker.read(&["create", image])?;
    let listing = docker.shell.read("sh", &["-c", &format!("docker cp {container}:/usr/share - | tar -t")]);
    let bundle = docker.read(&["cp", &format!("{container}:/etc/ssl/certs/ca-certificates.crt"), "-"]);
    docker.read(&["rm", "-v", &container])?;
    if !bundle?.contains("-----BEGIN CERTIFICATE-----") {
        return Err(Failed(format!("{image} has no CA certificates")));
    }
    notices::check_listing(image, &listing?, &required)
}

/// Whether the engine has this image now, or gets it from a registry.
fn is_available(docker: &Docker<'_>, name: &str) -> Result<bool, Failed> {
    Ok(docker.has_image(name)? || docker.run(&["pull", "-q", name]).is_ok())
}

/// The base of the Dockerfile.
pub(super) fn debian(docker: &Docker<'_>) -> Result<(), Failed> {
    if is_available(docker, DEBIAN)? {
        return Ok(());
    }
    if !has("debootstrap") {
        setup::install(docker.shell, &["debootstrap"])?;
    }
    let files = docker.shell.setup_dir().join("debian").display().to_string();
    docker.shell.run("debootstrap", &["--variant=minbase", PACKAGES, "bookworm", &files])?;
    import(docker, &files, DEBIAN)?;
    docker.shell.run("rm", &["-rf", &files])
}

/// An image with nothing but the program.
fn import_program(docker: &Docker<'_>, program: &str) -> Result<(), Failed> {
    let shell = docker.shell;
    let dir = shell.setup_dir().join("program");
    shell.run("install", &["-D", "--strip", program, &dir.join("minikafka").display().to_string()])?;
    import(docker, &dir.display().to_string(), PROGRAM)
}

/// Makes an image of a folder.
fn import(docker: &Docker<'_>, dir: &str, name: &str) -> Result<(), Failed> {
    docker.shell.run("sh", &["-c", &format!("tar -C {dir} -c . | docker import - {name}")])
}

/// The official image of Apache ZooKeeper, or else a stand-in from Debian's package and the JVM of this machine.
fn zookeeper(docker: &Docker<'_>) -> Result<(), Failed> {
    // Only the official image has this variable. A stand-in from an earlier run may be outdated.
    if is_available(docker, ZOOKEEPER)?
        && docker.read(&["image", "inspect", "-f", "{{.Config.Env}}", ZOOKEEPER])?.contains("JAVA_VERSION=")
    {
        return Ok(());
    }

    let shell = docker.shell;
    setup::programs(shell, &[Need::ZooKeeper])?;
    let context = shell.setup_dir().join("zookeeper-image").display().to_string();
    shell.run("install", &["-D", "-t", &context, "docker/tests/zookeeper.sh"])?;
    let pack = "cd / && tar -cf \"$0/java.tar\" usr/lib/jvm usr/share/java etc/java-*";
    shell.run("sh", &["-c", pack, &context])?;

    docker.build(&["-f", "docker/tests/zookeeper.Dockerfile", "-t", ZOOKEEPER, &context])?;
    shell.run("rm", &["-r", &context])
}
