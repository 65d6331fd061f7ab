//! `kafka-features`: the features of the cluster, and the levels that they have.

use std::collections::BTreeMap;

use client::messages::update_features_request::FeatureUpdateKey;
use client::messages::{ApiVersionsRequest, UpdateFeaturesRequest};
use client::{Admin, FeatureChange, Target};
use protocol::StrBytes;
use protocol::features::{
    ELR_VERSION, GROUP_VERSION, KRAFT_VERSION, METADATA_VERSION, MetadataVersion, SHARE_VERSION,
    STREAMS_VERSION, TRANSACTION_VERSION, feature,
};
use serde_json::json;

use crate::args::argparse::{Command, Commands, ParsedArgs};
use crate::args::jopt::Exit;
use crate::args::option::{Arity, Opt, Rewrite};
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON_OPTION, Listing};
use crate::output::table::Cell;
use crate::output::{advice, screen};

pub(crate) const COMMANDS: Commands = Commands {
    program: "kafka-features",
    about: "Shows and changes the feature levels of a cluster, such as metadata.version. The commands \
            that contact the cluster need --bootstrap-server or --bootstrap-controller.",
    options: &[
        Opt::HELP.short("-h"),
        Opt::BOOTSTRAP_SERVER,
        Opt::BOOTSTRAP_CONTROLLER,
        Opt::COMMAND_CONFIG,
        Opt::JSON,
        Opt::rewritten("describe", Arity::Zero, Rewrite::Command("describe")),
    ],
    commands: &[
        Command {
            name: "describe",
            about: "Print the supported range and the finalized level of each feature.",
            options: &[Opt::text("node-id", "ID", "Ask this node instead of an arbitrary one.").newer()],
        },
        Command {
            name: "upgrade",
            about: "Raise feature levels.",
            options: &[
                Opt::text("metadata", "VERSION", "Deprecated. Set only metadata.version, such as 4.1-IV1."),
                Opt::text(
                    "release-version",
                    "VERSION",
                    "Set every feature to its default level in this release, such as 4.1.",
                ),
                Opt::text(
                    "feature",
                    "NAME=LEVEL",
                    "Set one feature, such as group.version=1. Can be repeated.",
                ),
                Opt::flag("dry-run", "Only ask the controller whether it would accept the change."),
            ],
        },
        Command {
            name: "downgrade",
            about: "Lower feature levels.",
            options: &[
                Opt::text("metadata", "VERSION", "Deprecated. Set only metadata.version, such as 4.1-IV1."),
                Opt::text(
                    "release-version",
                    "VERSION",
                    "Set every feature to its default level in this release, such as 4.1.",
                ),
                Opt::text(
                    "feature",
                    "NAME=LEVEL",
                    "Set one feature, such as group.version=0. Can be repeated.",
                ),
                Opt::flag(
                    "unsafe",
                    "Request the change even if it loses metadata. The controller may still refuse.",
                ),
                Opt::flag("dry-run", "Only ask the controller whether it would accept the change."),
            ],
        },
        Command {
            name: "disable",
            about: "Set features to level 0.",
            options: &[
                Opt::text("feature", "NAME", "The feature. Can be repeated."),
                Opt::flag(
                    "unsafe",
                    "Request the change even if it loses metadata. The controller may still refuse.",
                ),
                Opt::flag("dry-run", "Only ask the controller whether it would accept the change."),
            ],
        },
        Command {
            name: "version-mapping",
            about: "Print the default feature levels of a release. Needs no cluster.",
            options: &[Opt::text(
                "release-version",
                "VERSION",
                "The release, such as 4.1. The default is the newest one.",
            )],
        },
        Command {
            name: "feature-dependencies",
            about: "Print which metadata.version a feature level requires. Needs no cluster.",
            options: &[
                Opt::text("feature", "NAME=LEVEL", "The feature and its level. Can be repeated.").required()
            ],
        },
    ],
    positional: None,
    examples: &[
        "kafka-features --bootstrap-server localhost:9092 describe",
        "kafka-features --bootstrap-server localhost:9092 upgrade --release-version 4.4 --dry-run",
    ],
};

/// The features that follow metadata.version, in the order of Apache Kafka.
const FEATURES: [&str; 6] =
    [KRAFT_VERSION, TRANSACTION_VERSION, GROUP_VERSION, ELR_VERSION, SHARE_VERSION, STREAMS_VERSION];

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    // This tool never prints more than the message.
    let report = |exception: Exception| {
        advice::on(&exception);
        screen::err(exception.outer_message());
    };
    act(arguments).await.map_err(|exit| exit.reported(report))
}

async fn act(arguments: &[String]) -> Result<(), Exit> {
    let parsed = COMMANDS.read(arguments)?;

    // These two need no cluster.
    match parsed.command {
        "version-mapping" => return Ok(print_mapping(parsed.value("--release-version"))?),
        "feature-dependencies" => {
            parsed.required("--feature")?;
            return Ok(parsed.values("--feature").into_iter().try_for_each(print_dependencies)?);
        }
        _ => {}
    }

    parsed.one_of(&["--bootstrap-server", "--bootstrap-controller"])?;
    let properties = connect::properties(parsed.value("--command-config"))?;
    let servers = parsed.value("--bootstrap-server");
    let controllers = parsed.value("--bootstrap-controller");
    let admin = connect::with_addresses(properties, servers, controllers)?;

    let is_unsafe =
        || if parsed.has("--unsafe") { FeatureChange::UnsafeDowngrade } else { FeatureChange::SafeDowngrade };
    match parsed.command {
        "describe" => describe(&admin, node(&parsed)?, Listing::new(parsed.has(JSON_OPTION))).await?,
        "upgrade" => {
            update(&admin, &parsed, FeatureChange::Upgrade, &levels(&parsed, FeatureChange::Upgrade)?).await?
        }
        "downgrade" => update(&admin, &parsed, is_unsafe(), &levels(&parsed, is_unsafe())?).await?,
        _ => {
            let levels = parsed.values("--feature").into_iter().map(|name| Ok((name.to_owned(), 0)));
            update(&admin, &parsed, is_unsafe(), &once_each(levels)?).await?;
        }
    }

    Ok(())
}

/// The node that `describe` asks.
fn node(parsed: &ParsedArgs) -> Result<Target<'static>, Exit> {
    match parsed.number::<i32>("--node-id")? {
        Some(id @ ..0) => Err(failed(format!("Invalid node id {id}: must be non-negative.")).into()),
        id => Ok(id.map_or(Target::Any, Target::Node)),
    }
}

fn failed(message: impl Into<String>) -> Exception {
    Exception::runtime(message)
}

async fn describe(admin: &Admin, node: Target<'_>, mut listing: Listing) -> Thrown<()> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("minikafka-tools"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
    let response = admin.call(node, &request).await?;

    let epoch = Some(response.finalized_features_epoch).filter(|epoch| *epoch >= 0);
    let mut supported = response.supported_features;
    supported.sort_unstable_by(|a, b| a.name.cmp(&b.name));

    for found in supported {
        let finalized = response.finalized_features.iter().find(|finalized| finalized.name == found.name);
        let level = finalized.map_or(0, |finalized| finalized.max_version_level);
        let [min, max, level] =
            [found.min_version, found.max_version, level].map(|l| level_name(&found.name, l));
        let name = &*found.name;
        listing.add(
            format!(
                "Feature: {name}\tSupportedMinVersion: {min}\tSupportedMaxVersion: {max}\tFinalizedVersionLevel: {level}\t\
                 Epoch: {}",
                epoch.text()
            ),
            || json!({"feature": name, "supportedMinVersion": min, "supportedMaxVersion": max,
                      "finalizedVersionLevel": level, "epoch": epoch}),
        );
    }

    listing.end();
    Ok(())
}

fn level_name(feature: &str, level: i16) -> String {
    if feature != METADATA_VERSION {
        return level.to_string();
    }
    MetadataVersion(level).name().map_or_else(|| format!("UNKNOWN {level}"), str::to_owned)
}

/// Features with their new levels.
type Levels = BTreeMap<String, i16>;

fn once_each(levels: impl Iterator<Item = Thrown<(String, i16)>>) -> Thrown<Levels> {
    let mut all = Levels::new();
    for level in levels {
        let (name, level) = level?;
        if all.insert(name.clone(), level).is_some() {
            return Err(failed(format!("Feature {name} was specified more than once.")));
        }
    }
    Ok(all)
}

/// The metadata.version with this name.
fn metadata_version(name: &str) -> Thrown<MetadataVersion> {
    MetadataVersion::parse(name).filter(|version| version.is_supported()).ok_or_else(|| {
        let all = MetadataVersion::MINIMUM.0..=MetadataVersion::LATEST_PRODUCTION.0;
        let names: Vec<&str> = all.filter_map(|level| MetadataVersion(level).name()).collect();
        let names = names.join(", ");
        failed(format!("Unknown metadata.version {name}. Supported metadata.version are {names}"))
    })
}

/// Reads the levels that `upgrade` and `downgrade` are given.
fn levels(parsed: &ParsedArgs, change: FeatureChange) -> Thrown<Levels> {
    let metadata = parsed.value("--metadata");
    let features = parsed.values("--feature");
    if let Some(release) = parsed.value("--release-version") {
        if metadata.is_some() || !features.is_empty() {
            return Err(failed("Can not specify `release-version` with other feature flags."));
        }
        let version = metadata_version(release)?;
        let others = FEATURES.iter().map(|name| ((*name).to_owned(), default_level(name, version)));
        // An upgrade to level 0 would be none, and a cluster of that release may not know the feature.
        let others = others.filter(|(_, level)| change != FeatureChange::Upgrade || *level > 0);
        return Ok(others.chain([(METADATA_VERSION.to_owned(), version.0)]).collect());
    }
    let mut first = None;
    if let Some(name) = metadata {
        screen::out(" `metadata` flag is deprecated and may be removed in a future release.");
        first = Some((METADATA_VERSION.to_owned(), metadata_version(name)?.0));
    }
    once_each(first.into_iter().map(Ok).chain(features.into_iter().map(name_and_level)))
}

/// Reads `group.version=1`.
fn name_and_level(text: &str) -> Thrown<(String, i16)> {
    let unparsable = |why: &str| failed(format!("Can't parse feature=level string {text}: {why}"));
    let (name, level) = text.split_once('=').ok_or_else(|| unparsable("equals sign not found."))?;
    let name = name.trim();
    let level = level.trim();
    let number = level.parse().map_err(|_| unparsable(&format!("unable to parse {level} as a short.")))?;
    Ok((name.to_owned(), number))
}

async fn update(admin: &Admin, parsed: &ParsedArgs, change: FeatureChange, levels: &Levels) -> Thrown<()> {
    let command = parsed.command;
    if levels.is_empty() {
        return Err(failed(format!("You must specify at least one feature to {command}")));
    }

    let updates = levels.iter().map(|(name, level)| {
        FeatureUpdateKey::default()
            .with_feature(StrBytes::from_string(name.clone()))
            .with_max_version_level(*level)
            .with_upgrade_type(change as i8)
    });
    let is_dry_run = parsed.has("--dry-run");
    let request = UpdateFeaturesRequest::default()
        .with_feature_updates(updates.collect())
        .with_validate_only(is_dry_run);
    let response = admin.call(Target::Controller, &request).await?;

    let whole = Exception::check(response.error_code, response.error_message.as_deref());
    let mut failures = 0;
    for (name, level) in levels {
        let own = response.results.iter().find(|result| *result.feature == **name);
        let own = own.map_or(Ok(()), |own| Exception::check(own.error_code, own.error_message.as_deref()));
        let to_level = if command == "disable" { String::new() } else { format!(" to {level}") };

        match whole.clone().and(own) {
            Ok(()) => {
                let verb = if is_dry_run { "can be" } else { "was" };
                screen::out(format!("{name} {verb} {command}d{to_level}."));
            }
            Err(exception) => {
                failures += 1;
                let verb = if is_dry_run { "Can not" } else { "Could not" };
                screen::out(format!("{verb} {command} {name}{to_level}. {}", exception.message()));
            }
        }
    }

    if failures == 0 {
        Ok(())
    } else {
        Err(failed(format!("{failures} out of {} operation(s) failed.", levels.len())))
    }
}

/// The level that a feature has in a new cluster of this version.
fn default_level(name: &str, version: MetadataVersion) -> i16 {
    feature(name).map_or(0, |feature| feature.default_level(version))
}

fn print_mapping(release: Option<&str>) -> Thrown<()> {
    let [first, last] =
        [MetadataVersion::MINIMUM, MetadataVersion::LATEST_PRODUCTION].map(|v| v.name().unwrap_or(""));
    let release = release.unwrap_or(last);
    let version =
        MetadataVersion::parse(release).filter(|version| version.is_supported()).ok_or_else(|| {
            failed(format!("Unknown release version '{release}'. Supported versions are: {first} to {last}"))
        })?;
    screen::out(format!("{METADATA_VERSION}={} ({release})", version.0));
    for name in FEATURES {
        screen::out(format!("{name}={}", default_level(name, version)));
    }
    Ok(())
}

fn print_dependencies(text: &str) -> Thrown<()> {
    let (name, level) = name_and_level(text)?;
    if name == METADATA_VERSION {
        let version = MetadataVersion(level).name();
        let version = version.ok_or_else(|| failed(format!("Unknown metadata.version {level}")))?;
        screen::out(format!("{name}={level} ({version}) has no dependencies."));
        return Ok(());
    }
    let known = feature(&name).ok_or_else(|| failed(format!("Unknown feature: {name}")))?;
    if !(0..=known.max).contains(&level) {
        return Err(failed(format!("No feature:{name} with feature level {level}")));
    }
    match known.needs_metadata_version(level) {
        0 => screen::out(format!("{name}={level} has no dependencies.")),
        needed => {
            let version = level_name(METADATA_VERSION, needed);
            screen::out(format!("{name}={level} requires:\n    {METADATA_VERSION}={needed} ({version})"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn feature_argument_needs_a_numeric_level_and_a_unique_name() {
        let read = |text: &str| name_and_level(text).map_err(|error| error.message());
        assert_eq!(read("group.version = 1"), Ok(("group.version".to_owned(), 1)));
        assert_eq!(
            read("x=y").unwrap_err(),
            "Can't parse feature=level string x=y: unable to parse y as a short."
        );
        let twice = once_each(["a=1", "a=2"].into_iter().map(name_and_level)).unwrap_err().message();
        assert_eq!(twice, "Feature a was specified more than once.");
    }

    #[test]
    fn upgrade_omits_features_that_the_release_does_not_enable() {
        let upgrade = |release: &str| {
            let parsed =
                COMMANDS.read(&["upgrade", "--release-version", release].map(str::to_owned)).unwrap();
            let levels = levels(&parsed, FeatureChange::Upgrade).unwrap();
            [METADATA_VERSION, SHARE_VERSION, STREAMS_VERSION].map(|name| levels.get(name).copied())
        };
        assert_eq!(upgrade("4.1"), [Some(27), None, None]);
        assert_eq!(upgrade("4.4"), [Some(33), Some(2), Some(1)]);
    }

    #[test]
    fn release_names_map_to_metadata_version_levels() {
        assert_eq!(metadata_version("4.1").unwrap(), MetadataVersion(27));
        assert_eq!(metadata_version("4.4").unwrap(), MetadataVersion(33));
        assert!(metadata_version("4.5").unwrap_err().message().ends_with("4.4-IV1, 4.4-IV2"));
        assert_eq!(level_name(METADATA_VERSION, 99), "UNKNOWN 99");
    }
}
