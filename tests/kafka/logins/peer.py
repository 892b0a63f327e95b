"""A client that sends single frames, and notes what comes back."""

import base64
import hashlib
import hmac
import json
import socket
import ssl
import struct
import time
from collections.abc import Callable

from harness import PATIENCE

PASSWORD = "correct horse, bättery"
METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 3, 17, 18, 36


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def token(alg: str = "none", signature: str = "", sub: object = "billing", **times: float) -> str:
    """A JSON Web Token, whose `times` count from now."""
    claims = {"sub": sub} | {name: time.time() + seconds for name, seconds in times.items()}
    parts = (base64.urlsafe_b64encode(json.dumps(part).encode()).decode() for part in ({"alg": alg}, claims))
    return ".".join([*parts, signature]).replace("=", "")


class Peer:
    """Every method raises `OSError` once the broker has closed the connection."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), PATIENCE)
        self.seen: list[str] = []
        self._is_raw = False

    def encrypt(self, context: ssl.SSLContext) -> None:
        self.socket = context.wrap_socket(self.socket, server_hostname="localhost")

    def exchange(self, data: bytes) -> bytes:
        self.socket.sendall(data)
        with self.socket.makefile("rb") as reader:
            size = reader.read(4)
            # 21 begins a TLS alert, which a client without TLS cannot read.
            if len(size) < 4 or size[0] == 21:
                raise ConnectionResetError
            return reader.read(int.from_bytes(size))

    def call(self, api: int, version: int, body: bytes) -> bytes:
        return self.exchange(sized(struct.pack(">hhi", api, version, 7) + string("logins") + body))[4:]

    def versions(self, version: int = 0) -> None:
        response = self.call(API_VERSIONS, version, b"\0\2a\2b\0" if version else b"")
        apis = [
            api for api in struct.iter_unpack(">hhh", response[6:]) if api[0] in (SASL_HANDSHAKE, SASL_AUTHENTICATE)
        ]
        self.seen.append(f"ApiVersions {int.from_bytes(response[:2])} {apis}")

    def metadata(self) -> None:
        self.seen.append(f"Metadata with {int.from_bytes(self.call(METADATA, 1, bytes(4))[:4])} brokers")

    def handshake(self, mechanism: str, version: int = 1) -> None:
        response = self.call(SASL_HANDSHAKE, version, string(mechanism))
        offered = sorted(name[1:].decode() for name in response[6:].split(b"\0")[1:])
        self.seen.append(f"SaslHandshake {int.from_bytes(response[:2])} {offered}")
        self._is_raw = version == 0

    def authenticate(self, message: str, version: int = 1) -> str:
        if self._is_raw:
            reply = self.exchange(sized(message.encode())).decode()
            self.seen.append(f"raw {reply[:2]!r}")
            return reply
        start = time.monotonic()
        response = self.call(SASL_AUTHENTICATE, version, sized(message.encode()))
        error, length = struct.unpack_from(">hh", response)
        text, rest = response[4:][: max(length, 0)].decode(), response[4 + max(length, 0) :]
        end = 4 + int.from_bytes(rest[:4])
        reply, minutes = rest[4:end].decode(), round(int.from_bytes(rest[end:]) / 60_000)
        shown = reply if reply.startswith("{") else reply[:2]
        delay = " after a delay" if error == 58 and time.monotonic() - start > 0.05 else ""
        self.seen.append(f"SaslAuthenticate {error} {text!r} {shown!r} for {minutes} min{delay}")
        return reply

    def authenticate_flexibly(self, message: bytes) -> None:
        """Version 2, for a short message whose response has nothing random."""
        self.seen.append(repr(self.call(SASL_AUTHENTICATE, 2, bytes([0, len(message) + 1, *message, 0]))))

    def login(self, mechanism: str, message: str, version: int = 1) -> str:
        self.handshake(mechanism, version)
        return self.authenticate(message)

    def plain(self, user: str = "billing", password: str = PASSWORD, identity: str = "", version: int = 1) -> None:
        self.login("PLAIN", f"{identity}\0{user}\0{password}", version)

    def bearer(self, token: str, identity: str = "", extensions: str = "") -> None:
        if self.login("OAUTHBEARER", f"n,{identity},\1auth=Bearer {token}\1{extensions}\1"):
            self.authenticate("\1")

    def scram(
        self, bits: int = 256, password: str = PASSWORD, nonce: Callable[[str], str] = str, version: int = 1
    ) -> None:
        first, digest = "n=billing,r=abc", f"sha{bits}"
        challenge = self.login(f"SCRAM-SHA-{bits}", f"n,,{first}", version)
        if not challenge:
            return
        given, salt, iterations = (part[2:] for part in challenge.split(","))
        salted = hashlib.pbkdf2_hmac(digest, password.encode(), base64.b64decode(salt), int(iterations))
        final = f"c=biws,r={nonce(given)}"
        transcript = f"{first},{challenge},{final}".encode()
        key = hmac.digest(salted, b"Client Key", digest)
        signature = hmac.digest(hashlib.new(digest, key).digest(), transcript, digest)
        proof = base64.b64encode(bytes(one ^ other for one, other in zip(key, signature, strict=True)))
        verifier = base64.b64decode(self.authenticate(f"{final},p={proof.decode()}")[2:])
        if verifier == hmac.digest(hmac.digest(salted, b"Server Key", digest), transcript, digest):
            self.seen.append("the broker knows the password")

    def wait(self, seconds: float) -> None:
        time.sleep(seconds)
