use alloc::format;

use proptest::prelude::*;

use super::*;

/// Parses comma-separated topic ACLs, such as `Allow ann Read Literal orders`.
fn parse(text: &str) -> Acls {
    let mut acls = Acls::default();
    for line in text.split_terminator(',') {
        let words: Vec<&str> = line.split_whitespace().collect();
        let acl = Acl {
            resource_type: ResourceType::Topic,
            permission: Permission::from_name(words[0]).unwrap(),
            principal: format!("User:{}", words[1]),
            operation: Operation::from_name(words[2]).unwrap(),
            pattern_type: PatternType::from_name(words[3]).unwrap(),
            name: words[4].into(),
            host: words.get(5).copied().unwrap_or(WILDCARD).into(),
        };
        acls.set(&acl, true);
    }
    acls
}

/// Which of Read, Write, Describe and DescribeConfigs the user `ann` may perform on the topic `orders`.
fn allowed(authorizer: &Authorizer, acls: &str) -> String {
    let operations = [
        Operation::Read,
        Operation::Write,
        Operation::Describe,
        Operation::DescribeConfigs,
    ]
    .into_iter();
    let is_allowed =
        |operation: &_| authorizer.allows(&parse(acls), "ann", *operation, (ResourceType::Topic, "orders"));
    operations
        .filter(is_allowed)
        .map(Operation::name)
        .collect::<Vec<_>>()
        .join(" ")
}

const EVERYTHING: &str = "Read Write Describe DescribeConfigs";

#[test]
fn a_denial_beats_a_permission_and_implies_nothing() {
    for (acls, expected, may_write_somewhere) in [
        ("", "", false),
        ("Allow ann Read Literal orders", "Read Describe", false),
        ("Allow * Write Prefixed ord", "Write Describe", true),
        ("Allow ann AlterConfigs Literal *", "DescribeConfigs", false),
        ("Allow ann All Literal ord, Allow ann All Prefixed *", "", true),
        ("Allow bob All Literal orders", "", false),
        (
            "Allow ann All Literal orders, Deny ann Write Prefixed o",
            "Read Describe DescribeConfigs",
            false,
        ),
        ("Allow ann All Prefixed orders, Deny * All Literal orders", "", true),
        (
            "Allow ann Write Literal orders, Deny ann Describe Literal *",
            "Write",
            true,
        ),
        ("Allow ann All Literal orders 127.0.0.1", EVERYTHING, true),
        ("Allow ann All Literal orders 192.0.2.1", "", false),
    ] {
        let authorizer = Authorizer::default();
        assert_eq!(allowed(&authorizer, acls), expected, "{acls}");
        assert_eq!(
            authorizer.allows_some_write(&parse(acls), "ann"),
            may_write_somewhere,
            "{acls}"
        );
    }
}

#[test]
fn everyone_is_allowed_only_where_nobody_has_an_acl() {
    let mut authorizer = Authorizer {
        allow_everyone_if_no_acl_found: true,
        ..Authorizer::default()
    };
    assert_eq!(allowed(&authorizer, "Deny ann All Literal ord"), EVERYTHING);
    assert_eq!(allowed(&authorizer, "Deny bob Read Prefixed ord"), "");
    authorizer.super_users.push("ann".into());
    assert_eq!(allowed(&authorizer, "Deny ann All Literal orders"), EVERYTHING);
}

#[test]
fn a_range_of_hosts_needs_a_version_that_has_them() {
    let mut authorizer = Authorizer::default();
    assert_eq!(allowed(&authorizer, "Allow ann All Literal * 127.0.0.0/31"), "");
    authorizer.version = KafkaVersion::V4_4;
    assert_eq!(allowed(&authorizer, "Allow ann All Literal * 127.0.0.0/31"), EVERYTHING);
    assert_eq!(allowed(&authorizer, "Allow ann All Literal * 127.0.0.0/32"), "");
}

#[test]
fn a_range_of_ipv4_mapped_addresses_is_invalid() {
    assert_eq!(super::host_range("::ffff:10.0.0.0/104"), None);
    assert_eq!(super::host_range("::ffff:a00:0/8"), None);
    assert!(super::host_range("2001:db8::/104").is_some());
}

proptest! {
    #[test]
    fn the_lookup_finds_what_a_scan_finds(
        acls in "(Allow ann Read (Literal|Prefixed) [*aéè]{1,3},){0,12}",
        name in "[*aéè]{0,4}",
    ) {
        let acls = parse(&acls);
        let found: crate::sorted::SortedSet<_> = acls.of_resource(ResourceType::Topic, &name, false).into_iter().collect();
        prop_assert!(found.into_iter().eq(acls.all().iter().filter(|acl| acls::covers(acl, &name))));
        prop_assert!(acls.of_resource(ResourceType::Group, &name, false).is_empty());
    }
}
