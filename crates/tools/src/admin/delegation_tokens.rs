//! `kafka-delegation-tokens`: creates, renews, expires and describes delegation tokens (KIP-48).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Admin, DelegationToken, Principal};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::json;
use text::secrets::HIDDEN;

use crate::args::jopt::{Exit, Options, Usage, usage_error};
use crate::args::option::{Arity, Opt};
use crate::connect;
use crate::java::exception::{Exception, Thrown};
use crate::output::listing::{JSON, Listing};
use crate::output::screen;

pub(crate) const USAGE: Usage = Usage {
    about: "Manages delegation tokens. Choose one of --create, --renew, --expire and --describe. The \
            client must be authenticated, and not with a token.",
    options: &[
        Opt::flag("create", "Issue a token and print it. Needs --max-life-time-period."),
        Opt::flag("renew", "Extend a token. Needs --hmac and --renew-time-period."),
        Opt::flag("expire", "Set when a token expires. Needs --hmac and --expiry-time-period."),
        Opt::flag("describe", "Print the tokens that you are allowed to see."),
        Opt::text(
            "owner-principal",
            "PRINCIPAL",
            "With --create: who owns the token, if not you. With --describe: whose tokens to show.",
        )
        .arity(Arity::ZeroOrOne),
        Opt::text(
            "renewer-principal",
            "PRINCIPAL",
            "Who else may renew the new token, such as User:bob. Can be repeated.",
        )
        .arity(Arity::ZeroOrOne),
        Opt::text("hmac", "BASE64", "The token's secret, as --create printed it.").arity(Arity::ZeroOrOne),
        Opt::long(
            "max-life-time-period",
            "MS",
            "How long the token can be kept alive by renewals. -1 means the broker's limit.",
        )
        .arity(Arity::ZeroOrOne),
        Opt::long(
            "renew-time-period",
            "MS",
            "How long from now the token stays valid. -1 means the broker's default.",
        )
        .arity(Arity::ZeroOrOne),
        Opt::long(
            "expiry-time-period",
            "MS",
            "How long from now the token expires. -1 expires it immediately.",
        )
        .arity(Arity::ZeroOrOne),
        Opt::BOOTSTRAP_SERVER.required(),
        Opt::COMMAND_CONFIG.required(),
        Opt::JSON,
        Opt::HELP,
        Opt::VERSION,
    ],
    examples: &[
        "kafka-delegation-tokens --bootstrap-server localhost:9092 --command-config \
         client.properties --create --max-life-time-period -1 --renewer-principal User:bob",
        "kafka-delegation-tokens --bootstrap-server localhost:9092 --command-config \
         client.properties --describe",
    ],
};

/// Actions with the options that they need, and with those that they cannot have.
const ACTIONS: [(&str, &[&str], &[&str]); 4] = [
    ("create", &["max-life-time-period"], &["hmac", "renew-time-period", "expiry-time-period"]),
    (
        "renew",
        &["hmac", "renew-time-period"],
        &["renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"],
    ),
    (
        "expire",
        &["hmac", "expiry-time-period"],
        &["renew", "max-life-time-period", "renew-time-period", "owner-principal"],
    ),
    ("describe", &[], &["renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"]),
];

/// Runs the tool.
pub(crate) async fn run(arguments: &[String]) -> Result<(), Exit> {
    let options = Options::read(USAGE, arguments)?;
    let chosen: Vec<_> = ACTIONS.iter().filter(|(action, ..)| options.has(action)).collect();
    let [(action, required, excluded)] = chosen[..] else {
        let message = "Command must include exactly one action: --create, --renew, --expire or --describe";
        return usage_error(message);
    };
    options.require(&["bootstrap-server", "command-config"])?;
    options.require(required)?;
    options.exclude(action, excluded)?;
    let admin = connect::to_brokers(&options)?;
    match *action {
        "create" => create(&options, &admin).await?,
        "describe" => describe(&options, &admin).await?,
        action => prolong(&options, &admin, action == "renew").await?,
    }
    Ok(())
}

/// Principals as Java prints a list.
fn list(principals: &[Principal]) -> String {
    format!("[{}]", principals.iter().map(Principal::to_string).collect::<Vec<_>>().join(", "))
}

/// A period in milliseconds. The brokers choose it if it is -1.
fn period(options: &Options, option: &str) -> Thrown<i64> {
    Ok(options.number(option)?.unwrap_or(-1))
}

async fn create(options: &Options, admin: &Admin) -> Thrown<()> {
    let renewers = options.principals("renewer-principal")?;
    let lifetime = period(options, "max-life-time-period")?;
    let mut listing = Listing::new(options.has(JSON));
    listing.remark(format!(
        "Calling create token operation with renewers :{} , max-life-time-period :{lifetime}",
        list(&renewers)
    ));
    let owners = options.principals("owner-principal")?;
    let token = admin.create_delegation_token(owners.first(), &renewers, Some(lifetime)).await?;
    listing.remark(format!("Created delegation token with tokenId : {}", token.id));
    print(&[token], &mut listing);
    listing.end();
    Ok(())
}

/// Renews a token, or lets it end.
async fn prolong(options: &Options, admin: &Admin, renews: bool) -> Thrown<()> {
    let hmac = options.text("hmac")?;
    let secret = STANDARD
        .decode(hmac)
        .map_err(|_| Exception::illegal_argument("Input byte array has wrong 4-byte ending unit"))?;
    let (action, option) =
        if renews { ("renew", "renew-time-period") } else { ("expire", "expiry-time-period") };
    let period = period(options, option)?;
    let name = if renews { "renew-time-period" } else { "expire-time-period" };
    screen::out(format!("Calling {action} token operation with hmac :{HIDDEN} , {name} :{period}"));
    let ends_at = match renews {
        true => admin.renew_delegation_token(&secret, Some(period)).await?,
        false => admin.expire_delegation_token(&secret, Some(period)).await?,
    };
    screen::out_text(&format!("Completed {action} operation. New expiry date : {}", date(ends_at)));
    Ok(())
}

async fn describe(options: &Options, admin: &Admin) -> Thrown<()> {
    let owners = options.principals("owner-principal")?;
    let mut listing = Listing::new(options.has(JSON));
    listing.remark(match owners.is_empty() {
        true => "Calling describe token operation for current user.".to_owned(),
        false => format!("Calling describe token operation for owners: {}", list(&owners)),
    });
    let tokens = admin.describe_delegation_tokens(Some(&*owners).filter(|all| !all.is_empty())).await?;
    listing.all(|| format!("Total number of tokens : {}", tokens.len()), Vec::new);
    print(&tokens, &mut listing);
    listing.end();
    Ok(())
}

/// A time to the minute.
fn date(ms: i64) -> String {
    let time = Timestamp::from_millisecond(ms).unwrap_or_default();
    time.to_zoned_datetime(TimeZone::system()).strftime("%Y-%m-%dT%H:%M").to_string()
}

fn row(cells: [&str; 8]) -> String {
    let [id, hmac, owner, requester, renewers, issued, expires, ends] = cells;
    format!(
        "\n{id:15} {hmac:30} {owner:15} {requester:15} {renewers:25} {issued:15} {expires:15} {ends:15}\n"
    )
}

fn print(tokens: &[DelegationToken], listing: &mut Listing) {
    let line = |token: &DelegationToken| {
        let dates = [token.issued_at, token.expires_at, token.ends_at].map(date);
        row([
            &token.id,
            &STANDARD.encode(&token.hmac),
            &token.owner.to_string(),
            &token.requester.to_string(),
            &list(&token.renewers),
            &dates[0],
            &dates[1],
            &dates[2],
        ])
    };

    let value = |token: &DelegationToken| {
        json!({
            "tokenId": token.id,
            "hmac": STANDARD.encode(&token.hmac),
            "owner": token.owner.to_string(),
            "requester": token.requester.to_string(),
            "renewers": token.renewers.iter().map(Principal::to_string).collect::<Vec<_>>(),
            "issuedAt": token.issued_at,
            "expiresAt": token.expires_at,
            "endsAt": token.ends_at,
        })
    };

    let head = ["TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE"];
    listing.all(
        || row(head) + &tokens.iter().map(line).collect::<String>(),
        || tokens.iter().map(value).collect(),
    );
}
