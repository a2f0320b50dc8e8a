"""Builds trainfs, starts a cluster on this machine, and trains a small model on data stored in it.

  quickstart [--dir DIR] [--mount PATH] [--corpus-mb N] [--steps N]

Run it as root. It installs missing dependencies, builds trainfs, starts a cluster with 1 MDS
and 4 OSTs in DIR (default: /var/lib/trainfs-quickstart) and mounts it at PATH (default: /mnt/trainfs). It then
copies in text files from Debian's installed packages and trains a small byte-level language model on them
with PyTorch. A second run reuses the cluster and the data, and only trains.
Unless trainfs is installed, it creates /usr/local/bin/tfs, which runs the tfs of this build.
On any Linux other than Debian 12 or 13, such as Ubuntu or RHEL, the compiler and PyTorch are installed into a minimal
Debian system (see tools/in-debian --help). The cluster and the mount still run on this machine.
`tools/minicluster down DIR` stops the cluster, and `rm -r DIR` removes it.
"""
import argparse
import os
import shlex
import shutil
import subprocess
import sys

import quickstart_estimate
from quickstart_corpus import LEAST_MIB
from quickstart_path import provide_tfs

TOOLS = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
BUILD = os.path.join(os.path.dirname(TOOLS), "build")
TFS = os.path.join(BUILD, "tools/tfs/tfs")


def step(text):
    print(f"\n\033[1m== {text}\033[0m" if sys.stdout.isatty() else f"\n== {text}", flush=True)


def run(*command):
    done = subprocess.run(command, stdin=subprocess.DEVNULL)
    if done.returncode:
        sys.exit(f"quickstart: {' '.join(command)} failed")


def announce_duration():
    if os.path.exists(TFS) and os.path.exists(os.path.join(BUILD, "src/mds/trainfs-mds")):
        return
    capacity = quickstart_estimate.measure()
    minutes = quickstart_estimate.first_run_minutes(capacity, bootstraps="TRAINFS_BOOTSTRAPS" in os.environ)
    print(f"The first run takes about {minutes} minutes with this machine's CPUs and their current load, most of it for the build.\n"
          "Slow downloads add to that, and a warm compiler cache shortens it.", flush=True)


def run_in_debian(mount, script, *arguments):
    """Runs a script of this folder with Debian's Python, which has PyTorch. The cluster itself always runs on the host."""
    run(os.path.join(TOOLS, "in-debian"), "--share", mount, "/usr/bin/python3", os.path.join(TOOLS, "dev", script), *arguments)


def main():
    parser = argparse.ArgumentParser(prog="quickstart", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--dir", default="/var/lib/trainfs-quickstart", help="the cluster's directory")
    parser.add_argument("--mount", default="/mnt/trainfs", metavar="PATH", help="the mount point")
    parser.add_argument("--corpus-mb", type=int, default=40, metavar="N", help="corpus size in MiB (default: 40)")
    parser.add_argument("--steps", type=int, default=100, metavar="N", help="training steps (default: 100)")
    args = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("quickstart: must be run as root, because it installs packages and mounts a file system")
    if args.steps < 10 or args.corpus_mb < LEAST_MIB:
        sys.exit(f"quickstart: --steps must be at least 10 and --corpus-mb at least {LEAST_MIB}")

    announce_duration()
    step("Installing missing dependencies and building")
    run("env", "TARGETS=cluster_programs", os.path.join(TOOLS, "build"))
    print(provide_tfs(TFS), flush=True)
    step("Starting a cluster: 1 MDS, 4 OSTs, mounted at " + args.mount)
    os.makedirs(os.path.dirname(os.path.realpath(args.dir)), exist_ok=True)
    is_new = not os.path.exists(os.path.join(args.dir, "minicluster.json"))
    run(os.path.join(TOOLS, "minicluster"), "up", args.dir, "--mount", args.mount, *(["--queued-renames", "--trash", "24h"] if is_new else []))
    step("Copying a text corpus to trainfs")
    mount = os.path.realpath(args.mount)
    corpus = os.path.join(mount, "corpus")
    os.makedirs(corpus, exist_ok=True)
    # The corpus is striped over all OSTs, as one does for data that many read at once.
    run(TFS, "setstripe", "-c", "-1", "-S", "1M", corpus)
    run_in_debian(mount, "quickstart_corpus.py", corpus, str(args.corpus_mb))
    step("Training a byte-level language model on the corpus")
    run_in_debian(mount, "quickstart_train.py", mount, "--steps", str(args.steps))
    step("What to try next")
    tfs, mount_point, directory = map(shlex.quote, (TFS, args.mount, args.dir))
    suggestions = [(f"{tfs} df -h {mount_point}", "show used and free space"),
                   (f"{tfs} getstripe {mount_point}/corpus.bin", "show which OSTs store a file"),
                   (f"tools/minicluster kill {directory} ost2", "crash an OST during a read"),
                   (f"tools/minicluster start {directory} ost2", "restart the OST"),
                   ("tools/in-debian /usr/bin/python3 -c 'import torch'", "use the PyTorch that trained the model"),
                   ("man -l man/trainfs.7", "read the overview"),
                   (f"tools/minicluster down {directory}", "stop the cluster (the data stays; rm -r removes it)")]
    width = max(len(command) for command, _ in suggestions)
    for command, purpose in suggestions:
        if not command.startswith("man ") or shutil.which("man"):
            print(f"  {command:{width}}  # {purpose}")


if __name__ == "__main__":
    main()
