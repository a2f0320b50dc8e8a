#!/usr/bin/env bash
# Measures how fast a reader is while a rebalance runs at move-rate=100M, relative to its speed before and after.
#   sudo test/long/rebalance_reader.sh [OST_MIB]
# Four OSTs of OST_MIB (default: 768) on tmpfs are filled to 80%, and two empty ones are added. That needs about 3.5 times
# OST_MIB of memory. The reader uses O_DIRECT over the network path, and reads the files that are being moved.
ROOT=$(realpath "$(dirname "$0")/../..")
WORK=$(mktemp -d -p /var/tmp rebalance-reader-XXXX)
cd "$WORK" || exit
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It measures speeds.
. "$ROOT/test/lib/harness/rebalancing.sh"
mib=${1:-768}

small_osts "$mib" 0 1 2 3 4 5
after_stop+=("rm -rf --one-file-system $WORK")
mount_options=noatime,nolocal_reads
start_cluster --manager 4
"$tfs" set_param move-rate=100M "$mnt" >/dev/null
write_files "$mnt/data" $(((mib * 8 / 10 - 16) * 4 / 8)) 8192
sync "$mnt"/data/*
minicluster add >/dev/null
minicluster add >/dev/null

python3 - "$tfs" "$mnt" <<'PYTHON'
import glob, itertools, json, mmap, os, subprocess, sys, threading, time
tfs, mount = sys.argv[1:]
MIB, BASELINE_SECONDS = 1 << 20, 4
read_bytes, stopping = 0, False


def read_files():
    global read_bytes
    buffer = mmap.mmap(-1, MIB)
    for path in itertools.cycle(sorted(glob.glob(f"{mount}/data/*"))):
        if stopping:
            return
        file = os.open(path, os.O_RDONLY | os.O_DIRECT)
        while count := os.readv(file, [buffer]):
            read_bytes += count
        os.close(file)


def speed_during(wait):
    """Returns MiB/s and seconds."""
    first, start = read_bytes, time.monotonic()
    wait()
    seconds = time.monotonic() - start
    return (read_bytes - first) / MIB / seconds, seconds


def job():
    return json.loads(subprocess.check_output([tfs, "rebalance", "--status", "--json", mount]))["job"]


def wait_for(condition):
    while not condition(current := job()):
        if current["state"] != "running":
            sys.exit(f"the job has ended too early: {current}")
        time.sleep(0.25)


reader = threading.Thread(target=read_files, daemon=True)
reader.start()
time.sleep(1)
before, _ = speed_during(lambda: time.sleep(BASELINE_SECONDS))
subprocess.run([tfs, "rebalance", "--no-wait", mount], check=True, stdout=subprocess.DEVNULL)
# The time in which the manager only measures does not count.
wait_for(lambda current: current["bytes_moved"] > 0)
moved = job()["bytes_moved"]
during, seconds = speed_during(lambda: wait_for(lambda current: current["message"] != "moving files"))
moved = job()["bytes_moved"] - moved
wait_for(lambda current: current["state"] == "done")
after, _ = speed_during(lambda: time.sleep(BASELINE_SECONDS))
if not reader.is_alive():
    sys.exit("the reader has failed")
stopping = True
reader.join()
print(f"reader: {before:.0f} MiB/s before, {during:.0f} during, {after:.0f} after")
print(f"manager: {moved / MIB / seconds:.0f} MiB/s for {seconds:.1f} s")
print(f"ratio: {2 * during / (before + after):.2f}")
PYTHON
