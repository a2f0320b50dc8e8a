"""What the measurements of snapshots and backups share."""

import contextlib
import http.client
import json
import os
import re
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lib" / "harness"))
from memory import ROOT, minicluster

TFS = f"{os.environ.get('TRAINFS_BUILD') or f'{ROOT}/build'}/tools/tfs/tfs"


def count_mds_requests(cluster, call=r"\w+"):
    """The requests of clients that all MDSs have answered. `call` is a pattern for their kind."""
    total = 0
    for node in json.loads(minicluster("status", "--json", cluster)):
        if node["name"].startswith("mds"):
            with contextlib.closing(http.client.HTTPConnection(node["metrics"], timeout=60)) as connection:
                connection.request("GET", "/metrics")
                page = connection.getresponse().read().decode()
            counts = re.findall(
                rf'^trainfs_mds_request_seconds_count\{{.*call="{call}".*\}} (\d+)$', page, re.MULTILINE
            )
            require(f"{node['name']} counts requests", bool(counts), True)
            total += sum(map(int, counts))
    return total


def require(what, found, wanted):
    if found != wanted:
        sys.exit(f"FAILED: {what}: {found}, not {wanted}")
