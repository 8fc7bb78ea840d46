"""Signs changesets with a member's own key, as a member that is not `starlingd` could: see state.proto."""

import base64
import hashlib
import os
import pathlib
import re
import subprocess
import time

from . import clusters, needs

PREFIX = b"starling/changeset/v1\0"
# An Ed25519 private key in PKCS #8 (RFC 8410) is this and its 32 bytes.
PKCS8 = bytes.fromhex("302e020100300506032b657004220420")


def varint(number):
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes(out) + bytes([number])


def number(field, value):
    return varint(field << 3) + varint(value) if value else b""


def block(field, content):
    return varint(field << 3 | 2) + varint(len(content)) + content


def encode(value):
    """A `Value` message."""
    if isinstance(value, bool):
        return b"\x08" + bytes([value])
    if isinstance(value, int):
        return b"\x10" + varint(value << 1 if value >= 0 else (-value << 1) - 1)
    if isinstance(value, str):
        return block(3, value.encode())
    if isinstance(value, list):
        return block(5, b"".join(block(1, encode(item)) for item in value))
    return block(6, b"".join(
        block(1, block(1, name.encode()) + block(2, encode(value[name])))
        for name in sorted(value)))


def write(path, value=1, counter=1):
    """Sets a register without having looked at it. `value`: also an encoded one."""
    content = value if isinstance(value, bytes) else encode(value)
    return block(1, path.encode()) + block(2, content) + number(3, counter)


def floor(grant, time, keep=b""):
    return block(1, grant) + number(2, time) + (block(3, keep) if keep else b"")


class MemberKey:
    """The key of a cluster's peer, with the grant that it acts under."""

    def __init__(self, name, seed, peer, file):
        """`peer`: any one that knows the grant. `file`: where the key is kept."""
        needs.programs("openssl")
        self.name = name
        self.file = file
        self.file.write_text(
            "-----BEGIN PRIVATE KEY-----\n"
            f"{base64.b64encode(PKCS8 + seed).decode()}\n-----END PRIVATE KEY-----\n")
        self.public = subprocess.run(
            ["openssl", "pkey", "-in", str(file), "-pubout", "-outform", "DER"], check=True,
            capture_output=True).stdout[-32:]
        self.cluster_set = bytes.fromhex(peer.api("/v1/status")["clusterSet"]["id"])
        self.grant = self.find_grant(peer)
        if not self.grant:
            peer.cli("admit", name, self.public.hex(), "--yes")
            self.grant = self.find_grant(peer)

    @classmethod
    def stolen(cls, cluster):
        """That of a running peer."""
        text = (cluster.directory / "data" / "peer.key").read_text()
        seed = bytes.fromhex(re.search(r"^seed: ([0-9a-f]{64})", text, re.MULTILINE)[1])
        return cls(cluster.name, seed, cluster, cluster.directory / "stolen.pem")

    @classmethod
    def admitted(cls, name, peer):
        """That of a new cluster whose peer never runs."""
        return cls(name, os.urandom(32), peer, peer.directory / f"{name}.pem")

    def find_grant(self, peer):
        return next((
            bytes.fromhex(grant["id"]) for grant in peer.api("/v1/grants")["grants"]
            if grant.get("subject") == self.public.hex() and grant["state"] == "valid"
            and f"own:{self.name}" in grant["capabilities"]), None)

    def sign(self, message):
        path = self.file.with_suffix(f".{os.getpid()}")
        path.write_bytes(message)
        return subprocess.run(
            ["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", str(self.file), "-in", str(path)],
            check=True, capture_output=True).stdout

    def changeset(self, writes=(), floors=(), milliseconds=None, scope="", grant=b"", message=""):
        """A `SignedChangeset`. `grant`: an encoded `Grant` that it makes."""
        now = int(time.time() * 1000) if milliseconds is None else milliseconds
        body = number(1, 1) + block(2, self.cluster_set)
        body += (block(3, scope.encode()) if scope else b"") + block(4, self.grant)
        body += block(5, self.public) + number(6, now << 16 | os.urandom(2)[0])
        body += b"".join(block(7, entry) for entry in writes)
        body += block(8, grant) if grant else b""
        body += b"".join(block(9, entry) for entry in floors)
        body += block(11, message.encode()) if message else b""
        return block(1, body) + block(2, block(2, self.sign(PREFIX + body)))


class RootKey(MemberKey):
    """Signs as the first root what `starling` refuses to sign."""

    def __init__(self, file: pathlib.Path, peer: clusters.Cluster) -> None:
        """`file`: the root key, without a passphrase."""
        seed = bytes.fromhex(file.read_text().split("\nseed: ")[1][:64])
        super().__init__("root", seed, peer, file.with_suffix(".pem"))

    def find_grant(self, peer: clusters.Cluster) -> bytes:
        return self.cluster_set


def identity(changeset):
    """The ID of a changeset that `MemberKey.changeset` made."""
    length = shift = 0
    for at in range(1, 6):
        length |= (changeset[at] & 0x7F) << shift
        shift += 7
        if changeset[at] < 0x80:
            return hashlib.sha256(PREFIX + changeset[at + 1:at + 1 + length]).hexdigest()
    raise ValueError("this is not a changeset")
