"""Checksums of a release's files, and their signature: raw for OpenSSL, and in minisign's format.

Both are made with one Ed25519 key. The formats of minisign are in https://jedisct1.github.io/minisign."""

import base64
import hashlib
import pathlib
import subprocess
import sys
import tempfile

from .commands import Failure, run

SUMS, SIGNATURE, MINISIGN, PUBLIC_KEY = "SHA256SUMS", "SHA256SUMS.sig", "SHA256SUMS.minisig", "release.pub"
FILES = (SUMS, SIGNATURE, MINISIGN, PUBLIC_KEY)
# How RFC 8410 encodes Ed25519 keys, up to their 32 bytes.
PRIVATE_START = bytes.fromhex("302e020100300506032b657004220420")
PUBLIC_START = bytes.fromhex("302a300506032b6570032100")
TEST_KEY = PRIVATE_START + hashlib.sha256(b"Starling's key for tests").digest()


def identified(key: bytes) -> bytes:
    """The public key after 8 bytes that name it. minisign draws these at random; here they follow from the key."""
    done = subprocess.run(
        ["openssl", "pkey", "-passin", "pass:", "-pubout", "-outform", "DER"], input=key, capture_output=True)
    if done.returncode or not done.stdout.startswith(PUBLIC_START):
        raise Failure("the signing key is not an Ed25519 key without a password: `openssl genpkey -algorithm ed25519`")
    public = done.stdout.removeprefix(PUBLIC_START)
    return hashlib.sha256(public).digest()[:8] + public


def public_key(key: bytes) -> str:
    """As `minisign -P` takes it."""
    return base64.b64encode(b"Ed" + identified(key)).decode()


def choose(path: str, published: str, is_official: bool) -> bytes:
    """The key in `path`, which has to be the published one. Without one the key for tests, but never for a tag."""
    if not path:
        if is_official:
            raise Failure("a tag needs the signing key: set STARLING_RELEASE_KEY, or `key` in deploy/release.ini")
        return TEST_KEY
    try:
        key = pathlib.Path(path).read_bytes()
    except OSError as error:
        raise Failure(f"the signing key {path} cannot be read: {error.strerror}") from error
    public = public_key(key)
    if is_official and public == public_key(TEST_KEY):
        raise Failure("the signing key is the key for tests, which is public")
    if published and public != published:
        raise Failure(f"the signing key is {public}, but users trust {published}, `public_key` in deploy/release.ini")
    if is_official and not published:
        raise Failure(f"users have no key to trust: commit `public_key = {public}` in deploy/release.ini")
    return key


def signature(key: pathlib.Path, message: bytes) -> bytes:
    # OpenSSL 3.0 signs with Ed25519 only from a file, whose size it knows (openssl-pkeyutl(1)).
    source, target = key.with_name("message"), key.with_name("signature")
    source.write_bytes(message)
    run(["openssl", "pkeyutl", "-sign", "-inkey", key, "-rawin", "-in", source, "-out", target], "the signature")
    return target.read_bytes()


def checksums(out: pathlib.Path) -> bytes:
    paths = sorted(path for path in out.iterdir() if path.name not in (SUMS, SIGNATURE, MINISIGN))
    sums = "".join(f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in paths).encode()
    (out / SUMS).write_bytes(sums)
    return sums


def sign(out: pathlib.Path, key: bytes, release: str) -> None:
    # minisign prints this after a check, so that an older release cannot pass for this one.
    comment = f"starling {release}"
    if key == TEST_KEY:
        print("deploy/release: signed with the key for tests: set `key` in deploy/release.ini", file=sys.stderr)
        comment += ", signed with the key for tests"
    with tempfile.TemporaryDirectory() as temporary:
        path = pathlib.Path(temporary) / "key"
        path.write_bytes(key)
        run(["openssl", "pkey", "-in", path, "-pubout", "-out", out / PUBLIC_KEY], "the signing key")
        sums = checksums(out)
        (out / SIGNATURE).write_bytes(signature(path, sums))
        of_file = signature(path, hashlib.blake2b(sums).digest())
        of_comment = signature(path, of_file + comment.encode())
    (out / MINISIGN).write_text(
        f"untrusted comment: signature of {SUMS}\n{base64.b64encode(b'ED' + identified(key)[:8] + of_file).decode()}\n"
        f"trusted comment: {comment}\n{base64.b64encode(of_comment).decode()}\n")
