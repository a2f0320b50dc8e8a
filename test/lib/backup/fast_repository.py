"""python3 -m fast_repository DIRECTORY [PASSWORD]: creates an empty restic repository for a test.

`restic init` chooses a key derivation that costs each later call half a second of CPU time. This repository has a cheap
one, and is otherwise the same. The format is that of "Keys, Encryption and MAC" in restic's design document.
"""

import base64
import ctypes
import hashlib
import json
import os
import sys
from pathlib import Path

SCRYPT = {"N": 16, "r": 1, "p": 1}
CHUNKER_POLYNOMIAL = "25b468838dcb75"  # any irreducible one of degree 53
AES_SCHEDULE_BYTES = 256
POLY1305_CLAMP, POLY1305_PRIME = 0x0FFFFFFC0FFFFFFC0FFFFFFC0FFFFFFF, (1 << 130) - 5


def aes(key, block):
    library = ctypes.CDLL("libcrypto.so.3")
    schedule, result = ctypes.create_string_buffer(AES_SCHEDULE_BYTES), ctypes.create_string_buffer(16)
    library.AES_set_encrypt_key(key, 8 * len(key), schedule)
    library.AES_encrypt(block, result, schedule)
    return result.raw


def seal(key, value):
    """Encrypts JSON with AES-256-CTR and Poly1305-AES. `key` has the 32 bytes of the first, then k and r."""
    nonce, plain = b"\0" + os.urandom(15), json.dumps(value).encode()
    factor = int.from_bytes(key[48:], "little") & POLY1305_CLAMP
    encrypted, mac = b"", 0
    for offset in range(0, len(plain), 16):
        pad = aes(key[:32], (int.from_bytes(nonce) + offset // 16).to_bytes(16))
        block = bytes(one ^ other for one, other in zip(plain[offset : offset + 16], pad, strict=False))
        encrypted += block
        mac = (mac + int.from_bytes(block + b"\1", "little")) * factor % POLY1305_PRIME
    mac += int.from_bytes(aes(key[32:48], nonce), "little")
    return nonce + encrypted + (mac % (1 << 128)).to_bytes(16, "little")


def encode(data):
    return base64.b64encode(data).decode()


def create(directory, password=""):
    top, master, salt = Path(directory), os.urandom(64), os.urandom(64)
    for name in ("data", "index", "keys", "locks", "snapshots"):
        (top / name).mkdir(parents=True)
    derived = hashlib.scrypt(password.encode(), salt=salt, n=SCRYPT["N"], r=SCRYPT["r"], p=SCRYPT["p"], dklen=64)
    secret = {"encrypt": encode(master[:32]), "mac": {"k": encode(master[32:48]), "r": encode(master[48:])}}
    key = json.dumps({"kdf": "scrypt", **SCRYPT, "salt": encode(salt), "data": encode(seal(derived, secret))}).encode()
    (top / "keys" / hashlib.sha256(key).hexdigest()).write_bytes(key)
    config = {"version": 2, "id": os.urandom(32).hex(), "chunker_polynomial": CHUNKER_POLYNOMIAL}
    (top / "config").write_bytes(seal(master, config))


if __name__ == "__main__":
    create(*sys.argv[1:])
