"""Compares a linked bucket with `rclone mount` and s3fs, on an S3 server whose requests are delayed. It measures:

  samples  a first shuffled epoch over objects of 100 KiB, with the listing and `tfs bucket link`
  shards   a first node's pass over large objects, and then a second node's

The systems run in alternation, and each result is a median. All servers run in a new network namespace.

Run it as root on an idle machine that has Debian's rclone and s3fs. It needs 35 GB of space, or 8 GB with --quick.
docs/contributors/benchmarks.md has the method.
"""

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
# The help text, and the defaults of the full and of the quick form.
SIZES = {
    "samples": ("number of small objects", 5000, 1500),
    "shards": ("number of large objects", 4, 4),
    "shard-mib": ("size of each large object", 256, 128),
    "turns": ("runs of each system", 5, 3),
    "readers": ("reader processes", 4, 4),
    "delay-ms": ("delay of each S3 request", 20, 20),
}

parser = argparse.ArgumentParser("bench-buckets", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("case", nargs="?", choices=["samples", "shards"], help="(default: both)")
parser.add_argument("--quick", action="store_true", help="less data, and no epoch with four times as many readers")
for name, (text, full, quick) in SIZES.items():
    default = full if full == quick else f"{full}, or {quick} with --quick"
    parser.add_argument(f"--{name}", type=int, metavar="N", help=f"{text} (default: {default})")
parser.add_argument("--rclone", default="", metavar="FLAGS", help="more flags, as in --rclone='--buffer-size 32M'")
parser.add_argument("--s3fs", default="", metavar="FLAGS", help="more flags, as in --s3fs='-o multipart_size=32'")
parser.add_argument("--build", default=ROOT / "build", metavar="DIR", help="the build to measure (default: build)")
parser.add_argument("--dir", default="/var/tmp", help="where all data and caches go (default: /var/tmp)")
options = vars(parser.parse_args())
for name, (_, *defaults) in SIZES.items():
    key = name.replace("-", "_")
    if options[key] is None:
        options[key] = defaults[options["quick"]]
    elif options[key] < 1:
        parser.error(f"--{name} must be at least 1")
build = options["build"] = os.path.realpath(options["build"])
if not os.path.exists(f"{build}/src/bucket_agent/trainfs-bucket-agent"):
    parser.error(f"{build} has no trainfs-bucket-agent; run tools/build, or name another directory with --build")
if not os.path.isdir(options["dir"]):
    parser.error(f"--dir {options['dir']} is not a directory")
if os.geteuid() != 0:
    sys.exit("bench-buckets: run it as root; it creates a network namespace and mounts")
if missing := [peer for peer in ("rclone", "s3fs") if not shutil.which(peer)]:
    sys.exit(f"bench-buckets: a peer is missing; run: apt-get install {' '.join(missing)}")

work = os.path.realpath(tempfile.mkdtemp(prefix="trainfs-buckets-", dir=options["dir"]))
environment = {name: value for name, value in os.environ.items() if not name.startswith(("RCLONE_", "S3FS_"))}
environment |= {"WORK": work, "ROOT": str(ROOT), "TRAINFS_BUILD": build}
environment.pop("TRAINFS_OWN_NETWORK", None)
signal.signal(signal.SIGINT, lambda *_: None)  # The children get it too, and stop the servers.
command = ["bash", HERE / "servers.sh", sys.executable, HERE / "measure.py", json.dumps(options)]
if subprocess.run(command, cwd=work, env=environment, check=False).returncode != 0:
    sys.exit(f"bench-buckets: the run has failed; its logs and data are in {work}")
shutil.rmtree(work)
