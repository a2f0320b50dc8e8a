"""The test of the whole system, which tools/soak runs.

__main__        the command line, and the summary of many seeds
plan            what a seed switches on
run             one seed: the load, with threads for actions and faults
final_checks    what must hold at the end

steps, actions, *_actions, faults, *_faults, clients        the kinds that a seed chooses from, one class each
trees, slots, homes, tree_builder, worker, views, manifest  the workloads and their models
shared_reader                                               a reader of trees that uses a shared buffer
bucket/                                                     those of directories that are linked to a bucket
caching/, losses/                                           those for stale caches, and for evictions and unmounts
cluster, counters, disks, network, machine                  the cluster, and what it runs on
"""

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LIBRARIES = ("test/lib/harness", "test/lib/model", "test/lib/preload", "test/lib/backup", "python")
sys.path[:0] = [str(ROOT / folder) for folder in LIBRARIES]
