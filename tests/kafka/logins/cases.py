"""What a client does on each listener. Every case ends with a Metadata request, which shows whether it is served."""

from collections.abc import Callable

from peer import PASSWORD, Peer, sized, token

Step = Callable[[Peer], object]

CASES: dict[str, dict[str, list[Step]]] = {
    "plaintext": {
        "versions": [Peer.versions],
        "login": [Peer.plain],
        "authenticate 0": [lambda p: p.authenticate("a", 0)],
        "authenticate 2": [lambda p: p.authenticate_flexibly(b"a")],
        "handshake 0": [lambda p: p.handshake("PLAIN", 0)],
    },
    "sasl": {
        "no login": [],
        "only versions": [Peer.versions],
        "versions twice": [Peer.versions, Peer.versions],
        "versions after an unsupported one": [lambda p: p.versions(99), Peer.versions, Peer.plain, Peer.versions],
        "no handshake": [lambda p: p.authenticate(f"\0billing\0{PASSWORD}")],
        "only a handshake": [lambda p: p.handshake("PLAIN")],
        "two handshakes": [lambda p: p.handshake("PLAIN"), Peer.plain],
        "disabled mechanism": [lambda p: p.handshake("GSSAPI")],
        "mechanism in lower case": [lambda p: p.handshake("plain")],
        "handshake 2": [lambda p: p.handshake("PLAIN", 2)],
        "not a request": [lambda p: p.exchange(sized(b"\x60abc"))],
        "large frame": [lambda p: p.exchange((600_000).to_bytes(4))],
        "second login without expiry": [Peer.plain, Peer.plain],
        "plain": [Peer.versions, Peer.plain],
        "plain, version 0": [lambda p: p.handshake("PLAIN"), lambda p: p.authenticate(f"\0billing\0{PASSWORD}", 0)],
        "plain, version 2": [lambda p: p.handshake("PLAIN"), lambda p: p.authenticate_flexibly(b"\0billing\0wrong")],
        "plain, raw": [lambda p: p.plain(version=0)],
        "plain, raw, wrong password": [lambda p: p.plain(password="wrong", version=0)],
        "plain, wrong password": [lambda p: p.plain(password="wrong")],
        "plain, unknown user": [lambda p: p.plain(user="nobody")],
        "plain, no user": [lambda p: p.plain(user="")],
        "plain, no password": [lambda p: p.plain(password="")],
        "plain, same identity": [lambda p: p.plain(identity="billing")],
        "plain, other identity": [lambda p: p.plain(identity="audit")],
        "plain, empty": [lambda p: p.login("PLAIN", "")],
        "plain, six parts": [lambda p: p.login("PLAIN", "\0a" * 5)],
        "scram 256": [Peer.scram],
        "scram 512": [lambda p: p.scram(512)],
        "scram, raw": [lambda p: p.scram(version=0)],
        "scram 256, wrong password": [lambda p: p.scram(password="wrong")],
        "scram 512, wrong password": [lambda p: p.scram(512, password="wrong")],
        "scram, other nonce": [lambda p: p.scram(nonce=lambda _: "abcdef")],
        "scram, nonce of old librdkafka": [lambda p: p.scram(nonce=lambda given: "abc" + given)],
        "scram, unknown user": [lambda p: p.login("SCRAM-SHA-256", "n,,n=nobody,r=abc")],
        "scram, other identity": [lambda p: p.login("SCRAM-SHA-256", "n,a=audit,n=billing,r=abc")],
        "scram, channel binding": [lambda p: p.login("SCRAM-SHA-256", "y,,n=billing,r=abc")],
        "scram, delegation token": [lambda p: p.login("SCRAM-SHA-256", "n,,n=billing,r=abc,tokenauth=true")],
        "scram, no nonce": [lambda p: p.login("SCRAM-SHA-256", "n,,n=billing,r=")],
        "token": [lambda p: p.bearer(token(exp=7200, iat=-1))],
        "token, extensions": [lambda p: p.bearer(token(exp=600), extensions="cluster=a\1")],
        "token, undeclared user": [lambda p: p.bearer(token(sub="nobody", exp=600))],
        "token, expired": [lambda p: p.bearer(token(exp=-60))],
        "token, just expired": [lambda p: p.bearer(token(exp=-15))],
        "token, no expiry": [lambda p: p.bearer(token())],
        "token, no subject": [lambda p: p.bearer(token(sub="", exp=600))],
        "token, from the future": [lambda p: p.bearer(token(exp=600, iat=300))],
        "token, signed": [lambda p: p.bearer(token("HS256", "abcd", exp=600))],
        "token, opaque": [lambda p: p.bearer("abc")],
        "token, other identity": [lambda p: p.bearer(token(exp=600), "a=audit")],
        "token, no separators": [lambda p: p.login("OAUTHBEARER", "n,,auth=Bearer abc")],
        "token, other scheme": [lambda p: p.login("OAUTHBEARER", "n,,\1auth=Basic abc\1\1")],
        "token, session expires": [lambda p: p.bearer(token(exp=1)), lambda p: p.wait(4)],
        "token, renewed late": [
            lambda p: p.bearer(token(exp=1)),
            lambda p: p.wait(4),
            lambda p: p.bearer(token(exp=600)),
        ],
    },
    "expiring": {
        "long token": [lambda p: p.bearer(token(exp=7200))],
        "short token": [lambda p: p.bearer(token(exp=600))],
        "again": [Peer.scram, Peer.metadata, Peer.scram],
        "again, twice in a second": [Peer.plain, Peer.plain, Peer.plain],
        "again, after a second": [Peer.plain, Peer.plain, lambda p: p.wait(1.2), Peer.plain],
        "again, wrong password": [Peer.scram, lambda p: p.scram(password="wrong")],
        "again, other user": [Peer.plain, lambda p: p.plain("audit")],
        "again, other mechanism": [Peer.plain, Peer.scram],
        "again, disabled mechanism": [Peer.plain, lambda p: p.handshake("GSSAPI")],
    },
    "mutual": {"no TLS": []},
}

TIMED = {"token, session expires", "token, renewed late", "again, twice in a second"}
"""A loaded machine can change their results, so the short form leaves them out."""
DIFFERS = {"sasl: only a handshake": "request-during-login"}
