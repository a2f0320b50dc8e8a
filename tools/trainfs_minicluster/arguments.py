"""The command line."""

from __future__ import annotations

import argparse
import sys

from .machine import NAME, Failure, say
from .programs import output_of

DEFAULT_DIR = "/var/lib/trainfs-minicluster"
FSNAME = "trainfs"
KEY_FILES = {"admin": f"{FSNAME}.admin.key", "server": f"{FSNAME}.server.key", "client": f"{FSNAME}.key"}
MDS_PORT = 7171  # the default of all trainfs programs
OSTS_DEFAULT = 4
OSTS_MAX = 1000
MDSS_MAX = 7
MDTS_MAX = 16
KEYS_LEVEL = 6  # the feature level that keys need
WRITE_BEHIND_LEVEL = 11
QUEUED_RENAMES_LEVEL = 16
TRASH_LEVEL = 17

DESCRIPTION = f"""\
Runs a complete trainfs cluster in one directory on this machine, as root. The servers listen on the loopback address.
Without DIR, the directory is {DEFAULT_DIR} and the mount source is 127.0.0.1:/trainfs.

NAME is mds0, mdt1, ..., ost0, ost1, ..., manager0, client0, ... Each node logs to DIR/log/NAME.log.
`start DIR manager1` adds a standby manager.
`start DIR agent0 --config FILE` adds an agent for the S3 buckets in FILE; see trainfs-bucket-agent(8).
For kill, stop, start and pid, `mds` and `ost` name all nodes of that kind.

`stop` and `down` exit with status 1 if a node had to be killed or crashed during shutdown. `down` also does so if
a node exited unexpectedly since it was started. A client that exits after an unmount does not count.
`stop`, `remount` and `down` exit with status 3 if a client has lost changes, and list them.
"""
EPILOG = f"""\
Examples:
  {NAME} up --auth --queued-renames --trash 24h --mount /mnt/trainfs
  {NAME} up /var/tmp/tour --osts 6 --racks 3 --mount /mnt/tour
  {NAME} kill /var/tmp/tour ost2
  {NAME} down && {NAME} export --host node1

`{NAME} VERB --help` lists the options. trainfs-minicluster(1) also describes keys and the environment.
"""
VERBS = {
    "up": "create the cluster if needed, start all stopped nodes, and wait until they are ready",
    "status": "print one line per node; exit with status 1 if a node is down",
    "kill": "kill a node with SIGKILL, to simulate a crash",
    "stop": "shut down a node cleanly with SIGTERM",
    "start": "start a node and wait until it is ready",
    "pid": "print the process ID of a node",
    "add": "add one OST and start it; stopped nodes stay stopped",
    "replace": "format the wiped directory of an OST as its replacement, and start it",
    "mount": "add one client and mount it; stopped nodes stay stopped",
    "remount": "unmount and mount a client; the servers keep running",
    "down": "unmount the clients and stop all nodes; the data is kept",
    "export": "hand a stopped cluster over to the systemd units, so that other nodes can join it",
}
UP_NUMBERS = {
    "--mds": "number of servers that replicate the first MDT (default: 1)",
    "--mdts-per-mds": "replicate the first N MDTs on each of those servers (default: 1)",
    "--mdts": "total number of MDTs; each unreplicated MDT has its own server (default: 1)",
    "--osts": f"total number of OSTs (default: {OSTS_DEFAULT})",
    "--racks": "give each OST its own storage node, and deal the nodes over N racks (default: one node)",
    "--feature-level": "feature level of a new cluster (default: the highest)",
    "--port": f"port of the first MDS of a new cluster (default: {MDS_PORT} without DIR, otherwise any free port)",
}
UP_MAXIMA = {
    "mds": MDSS_MAX,
    "mdts": MDTS_MAX,
    "mdts-per-mds": MDTS_MAX,
    "osts": OSTS_MAX,
    "racks": OSTS_MAX,
    "port": 65536 - MDTS_MAX,
}


class PrintVersion(argparse.Action):
    def __call__(self, parser: argparse.ArgumentParser, *_: object, **__: object) -> None:
        say(f"{NAME} {output_of('tfs', '--version').partition(' ')[2].strip()}")
        parser.exit()


def add_up_options(up: argparse.ArgumentParser) -> None:
    add = up.add_argument
    for option, text in UP_NUMBERS.items():
        add(option, type=int, metavar="N", help=text)
    add(
        "--ost-term",
        type=int,
        metavar="SECONDS",
        help="OST lease duration of the MDSs that start from now on (default: 10)",
    )
    add(
        "--default-layout",
        metavar="LAYOUT",
        help="default layout of a new cluster, as for mkfs.trainfs (default: progressive)",
    )
    add(
        "--manager",
        action=argparse.BooleanOptionalAction,
        help="run trainfs-manager, which drains, rebalances and tiers (default: yes for a new cluster)",
    )
    add("--auth", action="store_true", help="require keys in a new cluster, and write them to DIR/keys")
    add("--write-behind", action="store_true", help="set the parameter write-behind of a new cluster")
    add("--queued-renames", action="store_true", help="set the parameters write-behind and queued-renames")
    add("--trash", metavar="DURATION", help="keep what is removed from a new cluster for this long, such as 24h")
    add("--trash-min-age", metavar="DURATION", help="keep only files that have existed this long (default: 1m)")
    add("--mount", action="append", default=[], metavar="PATH", help="mount a client at PATH; can be repeated")
    add("-o", dest="options", default="", metavar="MOUNT_OPTIONS", help="mount options for the new mounts")
    add(
        "--metrics",
        action="store_true",
        help="serve Prometheus metrics on every node; status --json shows the addresses",
    )


def add_export_options(export: argparse.ArgumentParser) -> None:
    export.add_argument("--host", help="name or address at which other nodes reach this one (default: its host name)")
    export.add_argument(
        "--config-dir",
        default="/etc/trainfs",
        metavar="DIRECTORY",
        help="where the units read their configuration (default: %(default)s)",
    )
    export.epilog = f"Example: {NAME} export --host node1"


def check_up(args: argparse.Namespace) -> None:
    for option, maximum in UP_MAXIMA.items():
        wanted = getattr(args, option.replace("-", "_"))
        if wanted is not None and not 1 <= wanted <= maximum:
            raise Failure(f"--{option} must be from 1 to {maximum}")
    if args.auth and args.feature_level is not None and args.feature_level < KEYS_LEVEL:
        raise Failure(f"--auth requires feature level {KEYS_LEVEL}; omit --feature-level")
    if args.write_behind and args.feature_level is not None and args.feature_level < WRITE_BEHIND_LEVEL:
        raise Failure(f"--write-behind requires feature level {WRITE_BEHIND_LEVEL}; omit --feature-level")
    if args.queued_renames and args.feature_level is not None and args.feature_level < QUEUED_RENAMES_LEVEL:
        raise Failure(f"--queued-renames requires feature level {QUEUED_RENAMES_LEVEL}; omit --feature-level")
    if (args.trash or args.trash_min_age) and args.feature_level is not None and args.feature_level < TRASH_LEVEL:
        raise Failure(f"the trash requires feature level {TRASH_LEVEL}; omit --feature-level")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog=NAME, description=DESCRIPTION, epilog=EPILOG, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--version", action=PrintVersion, nargs=0, help="print the version of trainfs and exit")
    subparsers = parser.add_subparsers(dest="verb", required=True, metavar="VERB")
    verbs = {name: subparsers.add_parser(name, help=text, description=text) for name, text in VERBS.items()}
    for name, verb in verbs.items():
        verb.add_argument("dir", nargs="?", metavar="DIR", help=f"the cluster's directory (default: {DEFAULT_DIR})")
        verb.set_defaults(verb=name)
    for name in ("kill", "stop", "start", "pid", "replace"):
        verbs[name].add_argument("name", metavar="NAME", help="mds0, mdt1, ost0, manager0, client0, ...")
    for name in ("mount", "remount"):
        verbs[name].add_argument("path", metavar="PATH", help="the mount point")
    verbs["mount"].add_argument("-o", dest="options", default="", metavar="MOUNT_OPTIONS", help="mount options")
    verbs["start"].add_argument("--config", metavar="FILE", help="for agent0, agent1, ...: the file with its buckets")
    verbs["status"].add_argument(
        "--json",
        action="store_true",
        help="print JSON: name, pid (null if down), log, address or mount, metrics, node, rack",
    )
    add_up_options(verbs["up"])
    add_export_options(verbs["export"])

    args, rest = parser.parse_known_args()
    if rest:  # In `mount DIR -o OPTIONS PATH`, argparse has taken DIR for PATH.
        args = verbs[args.verb].parse_intermixed_args(sys.argv[2:]) if sys.argv[1] == args.verb else parser.parse_args()
    args.dir_omitted = args.dir is None
    if args.dir_omitted:
        args.dir = DEFAULT_DIR
    if args.verb == "up":
        check_up(args)
    return args
