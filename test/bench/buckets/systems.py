"""The systems that show a prefix of the bucket. One instance serves one run, and has no data at first.

node() is a new mount with empty caches. It yields a function that returns the prefix's directory. That call is timed.
"""

import configparser
import contextlib
import itertools
import os
import shlex
import shutil
import subprocess
import time
from pathlib import Path

from testbed import ROOT, do

WORK, BUILD = Path(os.environ["WORK"]), Path(os.environ["TRAINFS_BUILD"])
PROXY, SOURCE = os.environ["BENCH_PROXY"], os.environ["BENCH_SOURCE"]
BUCKET = os.environ["BENCH_BUCKET"].rpartition("/")[2]
COPIES = 3
numbers = itertools.count()


def credentials():
    file = configparser.ConfigParser()
    file.read(WORK / "credentials")
    return file["default"]["aws_access_key_id"], file["default"]["aws_secret_access_key"]


def new_directory(kind):
    path = WORK / f"{kind}{next(numbers)}"
    path.mkdir()
    return path


class System(contextlib.ExitStack):
    def __init__(self, prefix, options):
        super().__init__()
        self.prefix, self.options = prefix, options

    def check_copies(self, key):
        """Only trainfs has any."""


class Trainfs(System):
    """Each run has a new agent and a new link. Old links stay, because their removal would slow the next run down."""

    name = "trainfs"

    def __enter__(self):
        self.link, self.is_linked = f"{self.prefix}{next(numbers)}", False
        config = WORK / "agent.toml"
        table = os.environ["BENCH_TABLE"].format(name=self.link, url=f"s3://{BUCKET}/{self.prefix}/")
        # Other files on the disk count as used space, and must not end the prefetching.
        config.write_text(f"high-watermark = 99\n{table}\n")
        do(ROOT / "tools/minicluster", "start", WORK / "cluster", "agent0", "--config", config)
        self.callback(do, ROOT / "tools/minicluster", "stop", WORK / "cluster", "agent0")
        return self

    @contextlib.contextmanager
    def node(self):
        def attach():
            if not self.is_linked:
                key = f"TRAINFS_KEY={WORK}/cluster/keys/admin.key"
                command = ["env", key, BUILD / "tools/tfs/tfs", "bucket", "link", mount / self.link, self.link]
                linked = subprocess.run(command, capture_output=True, text=True, check=False)
                assert linked.returncode == 0, linked.stderr
                self.is_linked = True
            return mount / self.link

        mount = new_directory(self.name)
        do(BUILD / "src/fuse_client/trainfs-client", "-o", f"nolocal_reads,log_file={mount}.log", SOURCE, mount)
        try:
            yield attach
        finally:
            do("umount", mount)

    def check_copies(self, key):
        copies = int(do(BUILD / "tools/tfs/tfs", "getstripe", "-N", WORK / "mnt" / self.link / key))
        assert copies == COPIES, f"{key} has {copies} copies instead of {COPIES}"


class Peer(System):
    @contextlib.contextmanager
    def node(self):
        mount, cache = new_directory(self.name), new_directory("cache")
        command = [*self.command(mount, cache), *self.flags(self.options)]
        with open(f"{mount}.log", "w") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            deadline = time.monotonic() + 60
            while not os.path.ismount(mount):
                assert process.poll() is None and time.monotonic() < deadline, f"cannot mount; see {mount}.log"
                time.sleep(0.05)
            (mount / self.prefix).stat()  # Finding the prefix is part of mounting.
            yield lambda: mount / self.prefix
        finally:
            subprocess.run(["umount", "--quiet", "--lazy", mount], check=False)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(10)
            process.kill()
            process.wait()
            shutil.rmtree(cache)

    @classmethod
    def flags(cls, options):
        return shlex.split(f"{cls.TUNING} {options[cls.name]}")


class Rclone(Peer):
    name = "rclone"
    # From "VFS File Caching", "Fingerprinting" and "VFS Performance" in rclone(1). Each object then needs one request.
    TUNING = (
        "--vfs-cache-mode full --read-only --no-modtime --no-checksum --vfs-fast-fingerprint --vfs-read-ahead 256M"
        " --dir-cache-time 1h"
    )

    def command(self, mount, cache):
        key, secret = credentials()
        access = ["--s3-provider=SeaweedFS", f"--s3-endpoint={PROXY}", "--s3-region=us-east-1", "--s3-env-auth=false"]
        access += [f"--s3-access-key-id={key}", f"--s3-secret-access-key={secret}", "--config=/dev/null"]
        access += ["--s3-list-version=2"]  # The proxy counts only these as listings.
        return ["rclone", "mount", f":s3:{BUCKET}", mount, f"--cache-dir={cache}", *access]


class S3fs(Peer):
    name = "s3fs"
    # From s3fs(1). A listing sends a HEAD for each object, here as many at once as an agent has requests.
    TUNING = "-o ro,enable_noobj_cache,complement_stat,listobjectsv2,multireq_max=64,parallel_count=16"

    def command(self, mount, cache):
        passwords = WORK / "s3fs-passwords"
        passwords.touch(0o600)
        passwords.write_text(":".join(credentials()) + "\n")
        access = f"url={PROXY},endpoint=us-east-1,use_path_request_style,passwd_file={passwords}"
        return ["s3fs", BUCKET, mount, "-f", "-o", f"{access},use_cache={cache}"]


PEERS = [Rclone, S3fs]
SYSTEMS = [Trainfs, *PEERS]
