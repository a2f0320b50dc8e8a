#!/usr/bin/env python3
"""What a delta of 100 changes costs in a small and in a large tree, to a directory and to an S3 server.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD backup_cost.py DIR [--files N] [--factor N]

It makes --files (10,000) empty files, and later clones them until there are --factor (10) times as many. Each tree gets
a base, 100 changes in as many directories, and a delta from a mount with empty caches. For each delta it prints the
requests that the MDS has counted, and the CPU time of tfs with restic, of the client and of the MDS. It fails if a
delta needs 3,000 requests, if the large tree more than doubles the CPU time, or if a restore lacks a change.

The cluster and SeaweedFS run in DIR, an empty directory, and in their own network namespace. They end afterwards.
"""

import argparse
import json
import multiprocessing
import os
import random
import resource
import subprocess
import sys
import time
from pathlib import Path

from costs import ROOT, TFS, count_mds_requests, minicluster, require

CHANGES = DIRECTORIES = 100
CHANGE_KINDS = ("overwrite", "create", "remove", "rename")
REQUESTS_MAX, CPU_RATIO_MAX = 3000, 2
IDLE_CPU_SECONDS, IDLE_ATTEMPTS = 0.05, 600  # in each second
POLICY = """source = "{top}/mount"
deltas = true
[destination.directory-{files}]
path = "{top}/repository-{files}"
[destination.s3-{files}]
url = "{bucket}/{files}"
credentials-file = "{top}/credentials"
[class.normal]
to = ["directory-{files}", "s3-{files}"]
"""


def fill_directory(path, files):
    path.mkdir(parents=True)
    for number in range(files):
        os.close(os.open(path / str(number), os.O_WRONLY | os.O_CREAT, 0o644))


def contents_of(top, paths):
    """The files among the paths and directly below them."""
    files = [file for path in paths for file in ((top / path).iterdir() if (top / path).is_dir() else [top / path])]
    return {str(file.relative_to(top)): file.read_bytes() for file in files if file.exists()}


def cpu_of_children():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def cpu_of(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Bench:
    def __init__(self, args):
        self.args, self.random = args, random.Random(1)
        self.top = Path(args.dir).resolve()
        self.cluster, self.mount, self.policy = (self.top / name for name in ("cluster", "mount", "backup.toml"))
        self.parts = 0  # copies of the small tree

    def start(self):
        minicluster("up", self.cluster, "--osts", "1", "--no-manager", "--metrics", "--mount", self.mount)
        minicluster("mount", self.cluster, self.top / "writer", "-o", "async_dirops")

    def grow(self, parts):
        first = self.top / "writer/part0"
        if not self.parts:
            work = [(first / str(number), self.args.files // DIRECTORIES) for number in range(DIRECTORIES)]
            with multiprocessing.Pool(2) as pool:
                pool.starmap(fill_directory, work)
        for part in range(max(self.parts, 1), parts):
            subprocess.run([TFS, "clone", first, first.with_name(f"part{part}")], check=True, stdout=subprocess.DEVNULL)
        minicluster("remount", self.cluster, first.parent)  # It reports everything, and drops its delegations.
        self.parts = parts

    def backup(self, *words):
        command = [TFS, "backup", "--policy", self.policy, "--class", "normal", *words]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    def change(self):
        """Returns the paths whose restore shows the changes: the new files, and a whole directory of each kind."""
        top, paths = self.top / "writer", []
        directories = [f"part{part}/{number}" for part in range(self.parts) for number in range(DIRECTORIES)]
        chosen = self.random.sample(directories, CHANGES)
        whole = chosen[: len(CHANGE_KINDS)]
        for number, directory in enumerate(chosen):
            kind, new = CHANGE_KINDS[number % len(CHANGE_KINDS)], f"new-{self.parts}-{number}"
            old = f"{directory}/{self.random.choice(sorted(filter(str.isdigit, os.listdir(top / directory))))}"
            path = {"create": f"{directory}/{new}", "rename": f"{chosen[number - 1]}/{new}"}.get(kind, old)
            if kind == "remove":
                (top / old).unlink()
                continue
            if kind == "rename":
                (top / old).rename(top / path)
            else:
                (top / path).write_bytes(self.random.randbytes(100))
            if os.path.dirname(path) not in whole:
                paths.append(path)
        minicluster("remount", self.cluster, top)
        return whole + paths

    def await_idle(self, mds):
        """The MDS may still be removing the clones of the last run."""
        for _ in range(IDLE_ATTEMPTS):
            before = cpu_of(mds)
            time.sleep(1)
            if cpu_of(mds) - before <= IDLE_CPU_SECONDS:
                return
        sys.exit("FAILED: the MDS never becomes idle")

    def measure(self, destination):
        minicluster("remount", self.cluster, self.mount)
        client, mds = (int(minicluster("pid", self.cluster, each)) for each in ("client0", "mds0"))
        self.await_idle(mds)
        requests = count_mds_requests(self.cluster)
        before, started = (cpu_of_children(), cpu_of(client), cpu_of(mds)), time.monotonic()
        (result,) = json.loads(self.backup("run", "--json", "--destination", destination))
        after, seconds = (cpu_of_children(), cpu_of(client), cpu_of(mds)), time.monotonic() - started
        cost = {name: new - old for name, old, new in zip(("tfs", "client", "MDS"), before, after, strict=True)}
        cost["total"] = sum(cost.values())
        requests = count_mds_requests(self.cluster) - requests
        times = ", ".join(f"{name} {value:.2f} s" for name, value in cost.items())
        print(f"  {destination:17} {requests:5} requests in {seconds:.1f} s; CPU: {times}", flush=True)
        require("the form of the backup", (result["form"], result["unchanged"]), ("delta", False))
        return cost | {"requests": requests}

    def verify(self, destination, paths):
        target = self.top / f"restored-{destination}"
        self.backup("restore", "--from", destination, "--to", target, *paths)
        found, wanted = contents_of(target, paths), contents_of(self.top / "writer", paths)
        wrong = sorted(path for path in found | wanted if found.get(path) != wanted.get(path))
        require(f"files that differ in {target}", wrong, [])

    def run(self, parts):
        """Returns the cost for each kind of destination."""
        files, started, costs = parts * self.args.files, time.monotonic(), {}
        self.grow(parts)
        (self.top / f"repository-{files}").mkdir()
        self.policy.write_text(POLICY.format(top=self.top, files=files, bucket=os.environ["TRAINFS_TEST_BUCKET"]))
        require("forms", [each["form"] for each in json.loads(self.backup("run", "--json"))], ["base", "base"])
        print(f"{files} files, made and backed up in {time.monotonic() - started:.0f} s", flush=True)
        paths = self.change()
        for kind in ("directory", "s3"):
            costs[kind] = self.measure(f"{kind}-{files}")
        for kind in costs:
            self.verify(f"{kind}-{files}", paths)
        return costs


def judge(small, large):
    problems = []
    for kind in small:
        ratios = {name: large[kind][name] / max(value, 0.01) for name, value in small[kind].items()}
        print(f"large / small, {kind}:", ", ".join(f"{name} {ratio:.2f}" for name, ratio in ratios.items()))
        if ratios["total"] > CPU_RATIO_MAX:
            problems.append(f"{kind}: more than {CPU_RATIO_MAX} times the CPU time")
        if max(small[kind]["requests"], large[kind]["requests"]) >= REQUESTS_MAX:
            problems.append(f"{kind}: {REQUESTS_MAX} requests or more")
    require("limits exceeded", problems, [])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", help="an empty directory")
    parser.add_argument("--files", type=int, default=10_000, help="of the small tree")
    parser.add_argument("--factor", type=int, default=10, help="how much larger the other tree is")
    bench = Bench(args := parser.parse_args())
    if args.files < 2 * DIRECTORIES or args.factor < 2:
        parser.error(f"--files must be at least {2 * DIRECTORIES}, and --factor at least 2")
    if "TRAINFS_TEST_BUCKET" not in os.environ:
        os.environ.update(WORK=str(bench.top), ROOT=ROOT)
        os.execvp("bash", ["bash", f"{ROOT}/test/lib/backup/with_s3.sh", sys.executable, *sys.argv])
    try:
        bench.start()
        judge(bench.run(1), bench.run(args.factor))
    finally:
        minicluster("down", bench.cluster)


if __name__ == "__main__":
    main()
