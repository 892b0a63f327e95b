//! Tests of `[authorizer]` and `revoke_acl`.

use crate::scenario::parse::parse;
use crate::toml_file::error::ScenarioError;

pub(super) fn assert_refused(text: &str, expected: &str) {
    let Err(ScenarioError::Invalid { problems, .. }) = parse("a", "a.toml", text) else {
        panic!("accepted: {text}");
    };
    assert!(
        problems.iter().any(|problem| problem.message.contains(expected)),
        "{text}: {problems:?}"
    );
}

#[test]
fn mistakes_are_refused() {
    for (keys, expected) in [
        ("allow = ['Read']", "exactly one resource"),
        ("allow = ['Read'], topic = 'a', group = 'a'", "exactly one resource"),
        ("allow = [], topic = 'a'", "no operation"),
        ("allow = ['Consume'], topic = 'a'", "Consume"),
        ("deny = ['Write'], group = 'a'", "a group has no operation `Write`"),
        ("allow = ['Read'], topic = ''", "the name of a resource"),
        ("allow = ['Read'], topic = 'a*'", "only as the whole name"),
    ] {
        assert_refused(&format!("authorizer.acls = [{{ user = 'a', {keys} }}]"), expected);
    }
    assert_refused("authorizer.super_users = ['User:a']", "not the name of a user");
    assert_refused(
        "authorizer.acls = [{ user = 'a', allow = ['All'], topic = 'b' }]
         faults = [{ at = '1s', revoke_acl = { user = 'a', allow = ['Read'], topic = 'b' } }]",
        "there is no ACL to allow User:a to Read topic b",
    );
}
