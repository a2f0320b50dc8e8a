"""probe.py TFS CLUSTER MOUNT: prints, as JSON, what a minicluster's client has counted since the previous call.

The workloads call it before and after each timed part. It stores its previous reading in the cluster's directory.
"""

import json
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from commands import proc_field

MINICLUSTER = str(Path(__file__).resolve().parents[3] / "tools/minicluster")
QUIET_SECONDS = 0.05
READINGS_MAX = 40


def read_counters(tfs: str, mount: str) -> dict[str, int]:
    stats = json.loads(subprocess.run([tfs, "stats", "--json", mount], check=True, stdout=subprocess.PIPE).stdout)
    mds, ost = stats["mds"], stats["ost"]
    return {
        "fuse_requests": sum(timer["count"] for timer in stats["request"].values()),
        "mds_requests": mds["questions"]["count"] + mds["changes"]["count"],
        "oss_requests": ost["requests"],
        "fetched_bytes": ost["read"]["bytes"] + mds["read"]["bytes"] + stats["bytes"]["read_locally"],
    }


def settled_counters(tfs: str, mount: str) -> tuple[dict[str, int], int]:
    """Waits for read-ahead and background requests to end. Also returns the FUSE requests that the readings caused."""
    readings = [read_counters(tfs, mount)]
    while len(readings) < READINGS_MAX:
        time.sleep(QUIET_SECONDS)
        readings.append(read_counters(tfs, mount))
        if all(readings[-1][name] == value for name, value in readings[-2].items() if name != "fuse_requests"):
            break
    per_reading = readings[-1]["fuse_requests"] - readings[-2]["fuse_requests"]
    return readings[-1], per_reading * len(readings)


def main() -> None:
    tfs, cluster, mount = sys.argv[1:]
    pid = int(subprocess.check_output([MINICLUSTER, "pid", cluster, "client0"]))
    client = f"{pid} {Path(cluster, 'run/client0').read_text()}"  # with its supervisor's ID and start time
    state = Path(cluster, "probe.json")
    previous: dict[str, Any] = json.loads(state.read_text()) if state.exists() else {}
    if previous.get("client") != client:
        previous = {}
    counters, own_requests = settled_counters(tfs, mount)
    state.write_text(json.dumps({"client": client, **counters}))

    counts = {name: value - previous.get(name, 0) for name, value in counters.items()}
    counts["fuse_requests"] = max(0, counts["fuse_requests"] - own_requests)
    counts["peak_memory_bytes"] = int(proc_field(f"/proc/{pid}/status", "VmHWM").split()[0]) << 10
    print(json.dumps(counts))


if __name__ == "__main__":
    main()
