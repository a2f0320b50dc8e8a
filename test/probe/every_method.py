"""every_method.py PROGRAM TFS CLUSTER MOUNT KEYS MDT0_PORT MDT1_PORT: see test/cluster/keys/every_method.sh.

Each key tries every request that it may not make. No reply may have a marker of something forbidden, and a snapshot of
the file system must not change. The requests that it may make must succeed. Then an admin key repeats the forbidden
requests, to show that they would have seen the markers and changed the snapshot.
"""

import os
import subprocess
import sys
from pathlib import Path

import bulk_probes
import invalid_keys
import mds_probes
import session_probes
import valid_keys
from probe_client import Cluster
from probe_files import ADMIN_MARKER, OTHER_USER, QUOTA_MARKER, Files
from probe_run import MOUNTING_KEYS, Run

ROOT = Path(os.environ["ROOT"])
FAILURES_SHOWN = 200


def check_coverage(run: Run) -> None:
    schemas = run.description["schemas"]
    mds_probes.check_interfaces(schemas, run.rules, run.verdict)
    wanted = {*run.interfaces["Session"], *(f"op.{name}" for name in schemas["unions"]["Operation"])}
    wanted |= {f"batch.{name}" for name in schemas["enums"]["BatchedChange.Kind"]}
    wanted |= {f"bucket.{name}" for name in schemas["unions"]["bucket.Request"]}
    unmatched = (wanted ^ session_probes.covered()) | (set(run.description["bulk"]) ^ bulk_probes.COVERED)
    run.verdict.require(not unmatched, f"requests without a probe, or the reverse: {unmatched}")


def prepare(files: Files) -> None:
    files.create([*MOUNTING_KEYS, "admin"])
    files.tfs("setquota", "-u", OTHER_USER, "-I", QUOTA_MARKER, files.mount)
    files.tfs("changelog_register", "--user", ADMIN_MARKER, files.mount)
    (files.mount / ADMIN_MARKER).touch()
    (files.mount / ADMIN_MARKER).unlink()


def probe_all(run: Run, directory: str) -> None:
    def restart_mdt0() -> None:
        for verb in ("kill", "start"):
            subprocess.run([ROOT / "tools/minicluster", verb, directory, "mds0"], check=True)

    check_coverage(run)
    valid_keys.probe_claims_after_restart(run, restart_mdt0)
    # A reclaimed delegation may cover large files, so the MDS would grant the probes no hold there.
    subprocess.run([ROOT / "tools/minicluster", "remount", directory, run.files.mount], check=True)
    run.watch_files()
    invalid_keys.revoke(run, "revoked")
    invalid_keys.check_unverifying_client(run)
    invalid_keys.probe_invalid_key(run, "none")
    invalid_keys.probe_invalid_key(run, "none", reserved_port=True)
    for key in ("foreign", "revoked", "expired"):
        invalid_keys.probe_invalid_key(run, key)
    run.require_unchanged("a client without a valid key")
    for key in MOUNTING_KEYS:
        valid_keys.probe_client_key(run, key)
    valid_keys.probe_server_key(run)
    valid_keys.probe_admin_key(run)
    run.victim.client.close()
    run.require_changed("session")
    run.admin.close()


def main() -> int:
    program, tfs, directory, mount, keys, *ports = sys.argv[1:]
    files = Files(Path(mount), tfs)
    prepare(files)
    run = Run(Cluster(program, str(ROOT / "include/trainfs/protocol"), list(map(int, ports))), files, Path(keys))
    try:
        probe_all(run, directory)
    finally:
        failures = run.verdict.failures
        print(*failures[:FAILURES_SHOWN], f"{run.verdict.checks} checks, {len(failures)} failed", sep="\n")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
