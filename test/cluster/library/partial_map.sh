# A library session gets only the chains that it uses. It follows their changes, also under a new leader.
# Full only: it waits for an OST lease, and for thousands of chains.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
start_racks 32
"$tfs" set_param chains-per-ost=64 "$mnt"
echo first >"$mnt/first"
has_chains() { [ "$("$tfs" chain list --all "$mnt" | wc -l)" -gt 2000 ]; }
until_true 120 has_chains
await_healthy
mkdir "$mnt/data"
for number in $(seq 200); do echo "$number" >"$mnt/data/$number"; done
sync "$mnt"/data/*

/usr/bin/python3 - "$(mds_address)" "$ROOT/tools/minicluster" "$cluster" "$(await_leader)" <<'PYTHON'
import os, random, re, subprocess, sys
import trainfs

address, program, cluster, leader = sys.argv[1:]

def minicluster(verb, node):
    subprocess.run([program, verb, cluster, node], check=True)

def received_bytes():
    sockets = subprocess.run(["ss", "-HtinpO"], check=True, capture_output=True, text=True).stdout.splitlines()
    own = "\n".join(line for line in sockets if f"pid={os.getpid()}," in line)
    return sum(map(int, re.findall(r"bytes_received:(\d+)", own)))

def read_all(numbers, suffix=""):
    for number in numbers:
        with volume.fopen(f"data/{number}", "r") as file:
            assert file.read() == f"{number}\n{suffix}".encode(), number

volume = trainfs.Volume(address, "trainfs")
volume.mount()
assert 0 < received_bytes() < 30_000, received_bytes()  # the rows alone are more than 60 kB

numbers = random.sample(range(1, 201), 200)
read_all(numbers[:100])
minicluster("kill", leader)
minicluster("kill", "ost1")
minicluster("start", leader)
for number in numbers:
    with volume.fopen(f"data/{number}", "a") as file:
        file.write(b"more")
read_all(numbers, "more")
minicluster("start", "ost1")
PYTHON
await_healthy
expect $'7\nmore' cat "$mnt/data/7"
