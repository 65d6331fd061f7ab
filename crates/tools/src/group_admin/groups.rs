//! `kafka-groups`: lists groups of all types.

use client::{Admin, GroupListing};

use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::args::option::{Opt, Values};
use crate::connect;
use crate::group_admin::group_type;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::table::Table;

pub(crate) const USAGE: Usage = Usage {
    about: "Lists the groups of every type, with their protocols.",
    options: &[
        Opt::flag("list", "Print the groups.").required(),
        Opt::flag("consumer", "Only groups of consumers, with either group protocol."),
        Opt::flag("share", "Only share groups."),
        Opt::flag("streams", "Only streams groups."),
        Opt::text("group-type", "TYPE", "Only groups of this type.")
            .values(Values::Choices(&["classic", "consumer", "share", "streams"])),
        Opt::text("protocol", "NAME", "Only groups with this protocol type, such as connect."),
        Opt::BOOTSTRAP_SERVER.required_by_parser(),
        Opt::COMMAND_CONFIG,
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &["kafka-groups --bootstrap-server localhost:9092 --list"],
};

const CLASS: &str = "org.apache.kafka.tools.GroupsCommand";

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments).map_err(Exit::with_usage)?;
    if !options.has("list") {
        return usage_error("Command must include exactly one action: --list.");
    }
    let filter = GroupFilter::read(&options)?;
    options.exclude("consumer", &["group-type", "protocol", "share", "streams"])?;
    options.exclude("share", &["consumer", "group-type", "protocol", "streams"])?;
    options.exclude("streams", &["consumer", "group-type", "protocol", "share"])?;
    let admin = connect::to_brokers(&options)?;
    list(&filter, &admin, options.has(JSON)).await.map_err(|error| Exit::logged(error, "groups", CLASS))
}

/// The groups that the options ask for.
#[derive(Debug, Default)]
struct GroupFilter {
    kind: Option<&'static str>,
    protocol: Option<String>,
    /// Groups of consumers of both protocols, and groups that only have offsets.
    is_for_consumers: bool,
}

impl GroupFilter {
    fn read(options: &Options) -> Thrown<Self> {
        let kind = match options.value("group-type")? {
            Some(kind) => {
                let invalid = || Exception::illegal_argument("--group-type must be a valid group type.");
                let name = Some(group_type::name(kind)).filter(|name| group_type::ALL.contains(name));
                Some(name.ok_or_else(invalid)?)
            }
            None if options.has("share") => Some("Share"),
            None if options.has("streams") => Some("Streams"),
            None => None,
        };
        let protocol = options.value("protocol")?.map(str::to_owned);
        Ok(Self { kind, protocol, is_for_consumers: options.has("consumer") })
    }

    fn includes(&self, group: &GroupListing) -> bool {
        let kind = group_type::name(&group.kind);
        let has_consumers = matches!(group.protocol.as_str(), "" | "consumer") || kind == "Consumer";
        self.kind.is_none_or(|expected| expected == kind)
            && self.protocol.as_ref().is_none_or(|expected| *expected == group.protocol)
            && (!self.is_for_consumers || has_consumers)
    }
}

async fn list(filter: &GroupFilter, admin: &Admin, is_json: bool) -> Thrown<()> {
    let mut groups = admin.list_groups().await?;
    groups.retain(|group| filter.includes(group));
    let mut table = Table::default();
    table.column("GROUP", 20, groups.iter().map(|group| &group.id));
    table.column("TYPE", 20, groups.iter().map(|group| group_type::name(&group.kind)));
    table.column("PROTOCOL", 20, groups.iter().map(|group| &group.protocol));
    let mut listing = Listing::new(is_json);
    listing.table("", &table, " ");
    listing.end();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumer_filter_matches_classic_and_consumer_groups() {
        let group = |kind: &str, protocol: &str| {
            let mut listing = GroupListing::default();
            listing.id = "readers".to_owned();
            listing.protocol = protocol.to_owned();
            listing.state = "Stable".to_owned();
            listing.kind = kind.to_owned();
            listing
        };
        let consumers = GroupFilter { is_for_consumers: true, ..GroupFilter::default() };
        assert!(
            consumers.includes(&group("classic", "")) && consumers.includes(&group("consumer", "consumer"))
        );
        assert!(!consumers.includes(&group("classic", "connect")));
        let shares = GroupFilter { kind: Some("Share"), ..GroupFilter::default() };
        assert!(shares.includes(&group("share", "share")) && !shares.includes(&group("classic", "consumer")));
    }
}
