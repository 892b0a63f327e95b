//! Tests of `[security]` and `revoke`.

use super::authorizer::assert_refused;

#[test]
fn mistakes_are_refused() {
    for (keys, expected) in [
        ("", "nobody can log in"),
        ("protocol = 'SSL'\nclient_auth = 'required'", "nobody can log in"),
        ("protocol = 'SSL'\nmax_reauth = '1h'", "only SASL sessions expire"),
        ("protocol = 'SASL_PLAINTEXT'\nclient_auth = 'requested'", "need TLS"),
        ("mechanisms = ['GSSAPI']", "GSSAPI"),
        ("mechanisms = []\nusers = [{ name = 'a' }]", "mechanisms"),
        ("users = [{ name = '../a' }]", "cannot be the name of a user"),
        ("users = [{ name = 'a' }, { name = 'A' }]", "named twice"),
        ("users = [{ name = 'a', password = 'b' }]", "cannot hold a password"),
        ("users = [{ name = 'a', password_env = '$B' }]", "environment variable"),
        (
            "users = [{ name = 'a' }]\n[[faults]]\nat = '1s'\nrevoke = 'b'",
            "no user `b`",
        ),
    ] {
        assert_refused(&format!("[security]\n{keys}"), expected);
    }
}
