"""Builds trainfs, starts a cluster on this machine, and trains a small model on data stored in it.

  quickstart [--dir DIR] [--mount PATH] [--corpus-mb N] [--steps N]

Run it as root on Debian 12 or 13. It installs missing dependencies, builds trainfs, starts a cluster with 1 MDS
and 4 OSTs in DIR (default: /var/lib/trainfs-quickstart) and mounts it at PATH (default: /mnt/trainfs). It then
copies in text files from this machine's installed packages and trains a small byte-level language model on them
with PyTorch. A second run reuses the cluster and the data, and only trains.
`tools/minicluster down DIR` stops the cluster, and `rm -r DIR` removes it.
"""
import argparse
import os
import shutil
import subprocess
import sys
import time

TOOLS = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
MIB = 1 << 20
# Where a Debian machine keeps plain text, and how its files end.
SOURCES = [("/usr/share/doc", ("copyright", ".txt", "README", ".md", ".html")),
           ("/usr/share/common-licenses", ("",)), ("/usr/share/perl", (".pm", ".pl", ".pod")),
           ("/usr/lib/python3", (".py", ".txt")), ("/usr/lib/python3.11", (".py", ".txt")),
           ("/usr/lib/python3.13", (".py", ".txt")), ("/usr/include", (".h", ".hpp"))]
LEAST_MIB = 8  # less text than this is no corpus


def step(text):
    print(f"\n\033[1m== {text}\033[0m" if sys.stdout.isatty() else f"\n== {text}", flush=True)


def run(*command):
    done = subprocess.run(command, stdin=subprocess.DEVNULL)
    if done.returncode:
        sys.exit(f"quickstart: {' '.join(command)} failed")


def text_files(limit):
    """(path, bytes) of plain text files of the machine's packages, each file once, up to `limit` bytes in all."""
    total, seen = 0, set()
    for top, endings in SOURCES:
        for folder, folders, names in os.walk(top):
            folders.sort()
            for name in sorted(names):
                path = os.path.join(folder, name)
                if not name.endswith(endings) or os.path.islink(path):
                    continue
                status = os.stat(path)
                if status.st_size == 0 or (status.st_dev, status.st_ino) in seen:
                    continue
                seen.add((status.st_dev, status.st_ino))
                yield path, status.st_size
                total += status.st_size
                if total >= limit:
                    return


def copy_corpus(corpus, limit):
    """Copies what is not there yet; a file counts as there when its size is right."""
    from tqdm import tqdm
    files = list(text_files(limit))
    total = sum(size for _, size in files)
    if total < LEAST_MIB * MIB:
        sys.exit(f"quickstart: only {total / MIB:.1f} MiB of plain text under "
                 f"{', '.join(top for top, _ in SOURCES)}: not enough to train on")
    started, copied = time.monotonic(), 0
    with tqdm(total=total, unit="B", unit_scale=True, desc="copying", delay=1, mininterval=1 if sys.stderr.isatty() else 10) as bar:
        for path, size in files:
            target = corpus + path
            if not (os.path.exists(target) and os.path.getsize(target) == size):
                os.makedirs(os.path.dirname(target), exist_ok=True)
                shutil.copyfile(path, target)
                copied += size
            bar.update(size)
    seconds = time.monotonic() - started
    print(f"{len(files)} files, {total / MIB:.1f} MiB of text in {corpus}; copied {copied / MIB:.1f} MiB"
          + (f" at {copied / MIB / seconds:.0f} MiB/s" if copied else ": already up to date"))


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

    print("The first run takes about 10 minutes on two cores, most of it for the build.")
    step("Installing missing dependencies and building")
    run("env", "TARGETS=cluster_programs", os.path.join(TOOLS, "build"))
    step("Starting a cluster: 1 MDS, 4 OSTs, mounted at " + args.mount)
    os.makedirs(os.path.dirname(os.path.realpath(args.dir)), exist_ok=True)
    is_new = not os.path.exists(os.path.join(args.dir, "minicluster.json"))
    run(os.path.join(TOOLS, "minicluster"), "up", args.dir, "--mount", args.mount, *(["--write-behind"] if is_new else []))
    step("Copying a text corpus to trainfs")
    corpus = os.path.join(args.mount, "corpus")
    os.makedirs(corpus, exist_ok=True)
    # The corpus is striped over all OSTs, as one does for data that many read at once.
    tfs = os.path.join(os.path.dirname(TOOLS), "build/tools/tfs/tfs")
    run(tfs, "setstripe", "-c", "-1", "-S", "1M", corpus)
    copy_corpus(corpus, args.corpus_mb * MIB)
    step("Training a byte-level language model on the corpus")
    run(sys.executable, os.path.join(TOOLS, "dev/quickstart_train.py"), args.mount, "--steps", str(args.steps))
    step("What to try next")
    print(f"""  {tfs} df -h {args.mount}                 show used and free space
  {tfs} getstripe {args.mount}/corpus.bin  show which OSTs store a file
  tools/minicluster kill {args.dir} ost2           crash an OST during a read
  tools/minicluster start {args.dir} ost2          restart the OST
  man -l man/trainfs.7                             read the overview
  tools/minicluster down {args.dir}                stop the cluster (the data stays; rm -r removes it)""")


if __name__ == "__main__":
    main()
