# A mount streams large files once it has read more of them than can stay in the page cache. What is read again stays
# in a cache. Every fetched byte is accounted for.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
seeded

# Files count as large from 2 MiB on. The memory cache keeps two segments of 8 MiB for data that is read once.
mount_options=nolocal_reads,memory_cache=128M,stream_after=16M
start_cluster 2 "$WORK/a" "$WORK/b"
grep -q "direct_io_allow_mmap *yes" <("$tfs" features a) || skip "the kernel cannot map what goes past its cache"
until_true 60 caching a
until_true 60 caching b
python3 - "$seed" "$build/src/fuse_client/trainfs-client" <<'PYTHON'
import contextlib, os, random, subprocess, sys
from pinned_pages import pin_files, pin_range
from raw import until
MIB = 1 << 20
SIZE = 4 * MIB
data = random.Random(int(sys.argv[1])).randbytes(SIZE)

def statistic(kind, name, mount="a"):
    lines = (line.split() for line in os.getxattr(mount, "system.trainfs.stats").decode().splitlines())
    return next(int(line[2]) for line in lines if line[:2] == [kind, name])

def is_cached(path):
    before = statistic("timer", "mds.questions")
    os.stat(path)
    return statistic("timer", "mds.questions") == before

def content(path):
    return path.encode() + data[len(path):]

def make(name, count):
    os.mkdir(f"b/{name}")
    paths = [f"a/{name}/{number}" for number in range(count)]
    for path in paths:
        with open(f"b{path[1:]}", "wb") as file:
            file.write(content(path))
            os.fsync(file.fileno())
    for path in paths:
        until(lambda: is_cached(path), 60, "the MDS has the writer's close, and lets the reader cache the file")
    return paths

def check(file, call_bytes=MIB):
    assert b"".join(iter(lambda: file.read(call_bytes), b"")) == content(file.name), file.name

def read(paths, call_bytes=MIB):
    for path in paths:
        with open(path, "rb", buffering=0) as file:
            check(file, call_bytes)

@contextlib.contextmanager
def costs(what, fetched, streamed):
    """In whole files."""
    def counts():
        return [statistic("counter", name) / SIZE for name in ("bytes.fetched", "bytes.streamed")]
    before = counts()
    yield
    spent = [now - then for now, then in zip(counts(), before)]
    assert spent == [fetched, streamed], f"{what}: fetched and streamed {spent} files, should be {[fetched, streamed]}"

weights, dataset, once = make("weights", 1), make("dataset", 11), make("once", 10)
late, shared, small, sliced = make("late", 1), make("shared", 1), make("small", 2), make("sliced", 1)

with costs("weights", fetched=1, streamed=0):
    read(weights)
pin_files(weights)
with costs("the first epoch's three files that fit", fetched=3, streamed=0):
    read(dataset[:3])
pin_files(dataset[:3])
with costs("the rest of the first epoch", fetched=8, streamed=8):
    read(dataset[3:])
with costs("calls that end within pages", fetched=5, streamed=5):
    read(once[:5], 100_001)
assert statistic("counter", "memory_cache.bytes") < 32 * MIB, "the memory cache grows for data that is read once"
with costs("the weights again", fetched=0, streamed=0):
    read(weights)
# The first epoch has kept nothing of what it streamed, because nothing showed that there would be a second one.
with costs("the second epoch", fetched=8, streamed=8):
    read(dataset)
with costs("the third epoch", fetched=0, streamed=8):
    read(dataset)

with costs("weights that come late, and fill the page cache from the memory cache", fetched=1, streamed=1):
    read(late * 2)
pin_files(late)
with open(shared[0], "rb", buffering=0) as first, open(shared[0], "rb", buffering=0) as second:
    with costs("the first of two readers", fetched=1, streamed=1):
        check(first)
    with costs("more of the data set", fetched=5, streamed=5):
        read(once[5:])
    with costs("the second reader", fetched=0, streamed=0):
        check(second)
    pin_range(second.fileno(), SIZE)
requests = statistic("timer", "request.read")
read(weights + late + shared + dataset[:3])
assert statistic("timer", "request.read") == requests, "some pages have left the page cache"

with costs("small reads, which end the streaming in their directory", fetched=2, streamed=1):
    read(small, 8192)

subprocess.run([sys.argv[2], "-o", "remount,stream_min=5M", "a"], check=True)
below = make("below", 1)
with costs("a file below stream_min", fetched=1, streamed=0):
    read(below)
subprocess.run([sys.argv[2], "-o", "remount,stream_min=4M", "a"], check=True)
above = make("above", 1)
with costs("a file of stream_min", fetched=1, streamed=3):
    read(above * 3)

# A slice that is read twice uses the page cache from the next open on. The other mount has no stream_min.
for path in dataset[:5]:
    with open(f"b{path[1:]}", "rb", buffering=0) as file:
        while file.read(MIB):
            pass
before = statistic("counter", "bytes.streamed", "b")
for _ in range(2):
    with open(f"b{sliced[0][1:]}", "rb", buffering=0) as file:
        for _ in range(2):
            assert os.pread(file.fileno(), MIB // 4, MIB) == content(sliced[0])[MIB : MIB + MIB // 4]
assert statistic("counter", "bytes.streamed", "b") - before == MIB // 2
PYTHON
