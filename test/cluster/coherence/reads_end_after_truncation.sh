# After another mount has truncated a file, a read through an open descriptor ends where the file does, although the kernel
# still has the old size.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without all # The race is between one client and its kernel.
cluster_keeps write-behind
start_cluster 1 "$WORK/a" "$WORK/b"
python3 - "$WORK" "$(by_form 5 50)" <<'PYTHON'
import collections, itertools, os, sys

os.chdir(sys.argv[1])


def reads_right(name, stays_open, writer, reads_first):
    with open(f"a/{name}", "x+b", 0) as own, open(f"b/{name}", "r+b", 0) as other:
        own.write(b"o" * 500_000)
        if reads_first:
            os.pread(own.fileno(), 100, 0)
        other.truncate(6000)
        expected = b"o" * 1000
        if writer:
            os.pwrite((own if writer == "own" else other).fileno(), b"new", 6100)
            expected += bytes(100) + b"new"
        if not stays_open:
            other.close()
        return os.pread(own.fileno(), 150_000, 5000) == expected


cases = list(itertools.product((True, False), ("own", "other", None), (True, False))) * int(sys.argv[2])
wrong = collections.Counter(case for name, case in enumerate(cases) if not reads_right(name, *case))
assert not wrong, wrong
PYTHON
