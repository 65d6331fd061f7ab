//! Compares the decisions with those of Apache Kafka's authorizer (`testdata/authorizer-4.1.2.jsonl`).

use serde::Deserialize;

use super::*;

#[derive(Deserialize)]
struct Case {
    allow_everyone_if_no_acl_found: bool,
    /// Type, pattern, name, principal, host, operation, permission.
    acls: Vec<[String; 7]>,
    /// Principal, host, type, name, operation; allowed for this resource, and for any resource of the type.
    asked: Vec<(String, String, String, String, String, u8, u8)>,
}

macro_rules! word {
    ($kind:ident, $name:expr) => {
        *$kind::ALL_WORDS.iter().find(|word| word.constant() == $name).unwrap()
    };
}

fn acl(
    [kind, pattern, name, principal, host, operation, permission]: [&str; 7],
) -> Arc<AccessControlEntryRecord> {
    Arc::new(AccessControlEntryRecord {
        resource_type: word!(ResourceType, kind).code(),
        pattern_type: word!(PatternType, pattern).code(),
        resource_name: name.to_owned(),
        principal: principal.to_owned(),
        host: host.to_owned(),
        operation: word!(Operation, operation).code(),
        permission_type: word!(Permission, permission).code(),
        ..AccessControlEntryRecord::default()
    })
}

#[test]
fn authorization_decisions_match_those_recorded_from_apache_kafka() {
    let mut checked = 0;
    for line in include_str!("../../testdata/authorizer-4.1.2.jsonl").lines() {
        let case: Case = serde_json::from_str(line).unwrap();
        let settings = AuthorizerSettings {
            super_users: vec![Principal::user("root")],
            allow_everyone_if_no_acl_found: case.allow_everyone_if_no_acl_found,
        };
        let acls: Vec<_> =
            case.acls.iter().map(|fields| acl(fields.each_ref().map(String::as_str))).collect();
        let authorizer = Authorizer::new(Arc::new(settings), &acls);
        for (principal, host, kind, name, operation, one, any) in &case.asked {
            let principal = Principal::parse(principal).unwrap();
            let who = Who { principal: &principal, host: host.parse().unwrap() };
            let (kind, operation) = (word!(ResourceType, kind), word!(Operation, operation));
            let rule = authorizer.decide(who, operation, Resource { kind, name });
            assert_eq!(rule.is_allowed(), *one == 1, "{who:?} {operation:?} {kind:?} {name} in {line}");
            let with_any = authorizer.may_with_any(who, operation, kind);
            assert_eq!(with_any, *any == 1, "{who:?} {operation:?} any {kind:?} in {line}");
            checked += 1;
        }
    }
    assert_eq!(checked, 960);
}

#[test]
fn audit_line_names_the_deciding_rule_like_apache_kafka() {
    let acls = [
        acl(["TOPIC", "LITERAL", "t", "User:bob", "*", "WRITE", "ALLOW"]),
        acl(["TOPIC", "PREFIXED", "t", "User:bob", "*", "WRITE", "DENY"]),
        acl(["TOPIC", "LITERAL", "t", "User:bob", "*", "WRITE", "DENY"]),
    ];
    let authorizer = Authorizer::new(Arc::default(), &acls);
    let bob = Principal::user("bob");
    let who = Who { principal: &bob, host: "::ffff:127.0.0.1".parse().unwrap() };
    let line = |operation, resource| {
        let rule = authorizer.decide(who, operation, resource);
        Action { who, operation, resource, request: "Produce", count: 2, rule }.to_string()
    };
    assert_eq!(
        line(Operation::Write, Resource::topic("t")),
        "Principal = User:bob is Denied operation = WRITE from host = 127.0.0.1 on resource = Topic:LITERAL:t for \
         request = Produce with resourceRefCount = 2 based on rule MatchingAcl(acl=StandardAcl(resourceType=TOPIC, \
         resourceName=t, patternType=LITERAL, principal=User:bob, host=*, operation=WRITE, permissionType=DENY))"
    );
    assert!(line(Operation::Describe, Resource::topic("t")).contains("permissionType=ALLOW"));
    assert!(line(Operation::Alter, Resource::CLUSTER).ends_with("based on rule DefaultDeny"));
}

#[test]
fn only_super_users_are_allowed_until_the_acls_are_loaded() {
    let settings = AuthorizerSettings {
        super_users: vec![Principal::user("root")],
        allow_everyone_if_no_acl_found: true,
    };
    let loading = Authorizer::loading(Arc::new(settings));
    let may = |name| {
        let who = Who { principal: &Principal::user(name), host: IpAddr::from([127, 0, 0, 1]) };
        loading.decide(who, Operation::Alter, Resource::CLUSTER).is_allowed()
    };
    assert!(may("root") && !may("ann"));
}

/// Prints the time of a decision: `cargo test --release -p minikafka-metadata -- --ignored --nocapture
/// decision`.
#[test]
#[ignore = "a measurement"]
#[expect(clippy::disallowed_methods, reason = "it measures")]
fn measure_decision_time() {
    let acls: Vec<_> = (0..10_000)
        .map(|i| {
            let (pattern, name, user) = match i % 4 {
                0 => ("LITERAL", format!("orders-{i}"), format!("User:u{}", i % 100)),
                1 => ("PREFIXED", format!("orders-{i}"), "User:u1".to_owned()),
                2 => ("PREFIXED", format!("o{i}"), "User:*".to_owned()),
                _ => ("LITERAL", "*".to_owned(), format!("User:u{i}")),
            };
            acl(["TOPIC", pattern, &name, &user, "*", "READ", "ALLOW"])
        })
        .collect();
    let began = std::time::Instant::now();
    let authorizer = Authorizer::new(Arc::default(), &acls);
    println!("arranged in {:?}", began.elapsed());
    let ann = Principal::user("u1");
    let who = Who { principal: &ann, host: IpAddr::from([127, 0, 0, 1]) };
    let names: Vec<_> = (0..1000).map(|i| format!("orders-{}", i * 10)).collect();
    let began = std::time::Instant::now();
    let mut allowed = 0;
    for _ in 0..1000 {
        for name in &names {
            allowed +=
                usize::from(authorizer.decide(who, Operation::Read, Resource::topic(name)).is_allowed());
        }
    }
    println!("{:?} for each decision, {allowed} allowed", began.elapsed() / 1_000_000);
}

#[test]
fn incrementally_updated_authorizer_decides_like_a_rebuilt_one() {
    let settings =
        Arc::new(AuthorizerSettings { super_users: Vec::new(), allow_everyone_if_no_acl_found: true });
    let (mut acls, mut authorizer) = (Acls::new(), Authorizer::new(settings.clone(), []));
    let mut random = (1_u64..).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29) % 1_000_003);
    for round in 0..100 {
        let old = acls.clone();
        for n in random.by_ref().take(10) {
            let id = uuid::Uuid::from_u128((n % 300).into());
            let (name, user) = (format!("t{}", n % 97), format!("User:u{}", n % 11));
            let (pattern, permission) = (["LITERAL", "PREFIXED"], ["ALLOW", "DENY", "ALLOW"]);
            let (pattern, permission) = (pattern[usize::from(n % 13 == 0)], permission[(n % 7 % 3) as usize]);
            let acl = acl(["TOPIC", pattern, &name, &user, "*", "READ", permission]);
            if round > 50 && n % 17 < 12 {
                acls.remove(&id);
            } else {
                acls.insert(id, Arc::new(AccessControlEntryRecord { id, ..(*acl).clone() }));
            }
        }
        authorizer = authorizer.changed(&old, &acls);
        let new = Authorizer::new(settings.clone(), acls.values());
        for n in (0..11 * 97).filter(|_| round % 10 == 9) {
            let (principal, name) = (Principal::user(format!("u{}", n % 11)), format!("t{}", n % 97));
            let who = Who { principal: &principal, host: [127, 0, 0, 1].into() };
            let may = |by: &Authorizer| by.decide(who, Operation::Read, Resource::topic(&name)).is_allowed();
            assert_eq!(may(&authorizer), may(&new), "{principal:?} {name} in round {round}");
        }
    }
}

#[test]
fn adding_an_acl_does_not_copy_the_existing_entries() {
    let settings =
        Arc::new(AuthorizerSettings { super_users: Vec::new(), allow_everyone_if_no_acl_found: false });
    let numbered = |n| {
        (
            uuid::Uuid::from_u128(n),
            acl(["TOPIC", "LITERAL", &n.to_string(), "User:ann", "*", "READ", "ALLOW"]),
        )
    };
    let [old, mut new]: [Acls; 2] = [(0..500).map(numbered).collect(), [numbered(500)].into_iter().collect()];
    new.extend(old.clone());
    let before = Authorizer::new(settings, old.values());
    let _after = before.changed(&old, &new);
    assert!(
        new.values().all(|acl| Arc::strong_count(acl) <= 3),
        "two maps, and one entry for both authorizers"
    );
}

#[test]
fn cidr_ranges_are_parsed_as_in_apache_kafka() {
    for (text, range) in [
        ("127.000.000.010/8", Some("127.0.0.10/8")),
        ("[::1]/128", Some("::1/128")),
        ("fe80::1%1/64", Some("fe80::1/64")),
        ("::ffff:127.0.0.0/104", None),
        ("10.0.0/8", None),
        ("10.0.0.256/8", None),
    ] {
        assert_eq!(super::parse_range(text), range.map(|range| range.parse().unwrap()), "{text}");
    }
}

#[test]
fn host_of_an_acl_matches_in_any_notation() {
    for (text, client) in [
        ("::1", "::1"),
        ("[::1]", "::1"),
        ("0:0:0:0:0:0:0:1", "::1"),
        ("2001:DB8::0A", "2001:db8::a"),
        ("::ffff:10.0.0.1", "10.0.0.1"),
    ] {
        assert_eq!(Host::parse(text), Some(Host::Address(client.parse().unwrap())), "{text}");
    }
    assert_eq!(Host::parse("localhost"), None);
}
