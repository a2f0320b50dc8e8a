"""The cluster that sites deploy, for the tests in Python. test/cluster/lib.sh describes its properties."""

import json
import os
import shlex
from pathlib import Path


def has(name):
    without, kept = (os.environ.get(variable, "").split() for variable in ("TRAINFS_TEST_WITHOUT", "TRAINFS_TEST_WITH"))
    return name not in without and ("all" not in without or name in kept)


MDSS = 3 if has("mds-replicas") else 1
OSTS = 3 if has("copies") else 2


def up_options(mount_options, allow_write_behind=True):
    """Returns the options of `minicluster up`, except for the numbers of servers."""
    return [
        *(["--racks", "3"] if has("copies") else []),
        *(["--auth"] if has("keys") else []),
        *(["--queued-renames"] if allow_write_behind and has("write-behind") else []),
        f"--default-layout={'progressive' if has('layout') else 'plain'}",
        "--manager" if has("manager") else "--no-manager",
        "-o",
        ",".join(filter(None, [has("network") and "nolocal_reads", mount_options])),
    ]


def use_keys(cluster):
    """Lets the programs that this process starts from now on find the keys of that cluster."""
    os.environ["TRAINFS_KEY_DIR"] = f"{cluster}/keys"


def leader(cluster, run):
    """Returns the node that leads MDT0, or None. `run` returns the output of a line for the shell."""
    nodes = json.loads(Path(cluster, "minicluster.json").read_text())["nodes"]
    names = {
        f"{node.get('host', '127.0.0.1')}:{node['port']}": name for name, node in nodes.items() if node["kind"] == "mds"
    }
    if len(names) == 1:
        return "mds0"
    status = [f"{os.environ['TRAINFS_BUILD']}/tools/tfs/tfs", "mds", "status", f"{','.join(names)}:/trainfs"]
    rows = map(str.split, run(f"{shlex.join(status)} || true").splitlines())
    return next((names.get(row[0]) for row in rows if row[1:2] == ["leader"]), None)
