# While the MDS cannot reach a writer, the mtime comes from the OST. It is never older than the write.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The order of the clocks is the same in any cluster.
start_cluster 1 "$WORK/a" "$WORK/b"

python3 - "$(minicluster pid client0)" <<'END'
import os, signal, sys
writer = int(sys.argv[1])
files = [os.open(f"{mount}/file", os.O_RDWR | os.O_CREAT) for mount in "ab"]
os.write(files[1], b"shared")
for _ in range(2):  # The first write creates the object.
    with open("clock", "w") as clock:
        before = os.fstat(clock.fileno()).st_mtime_ns
    os.write(files[0], b"written")
by_writer = os.fstat(files[1]).st_mtime_ns
os.kill(writer, signal.SIGSTOP)
try:
    by_ost = os.fstat(files[1])
finally:
    os.kill(writer, signal.SIGCONT)
print(f"the OST's time is {by_writer - by_ost.st_mtime_ns} ns earlier")
assert by_ost.st_size == 14 and before <= by_ost.st_mtime_ns <= by_writer, (before, by_ost, by_writer)
os.fsync(files[0])
assert os.fstat(files[1]).st_mtime_ns == by_writer
END
