# With default options, small reads and second passes of a large remote file come from the page cache. Archives and
# programs need few requests to the OSTs.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies keys manager # They do not change what is counted.
seeded

start_cluster 2 "$WORK/a" "$WORK/b"
until_true 60 caching a
python3 - "$seed" <<'PYTHON'
import contextlib, io, mmap, os, random, sys, zipfile
from pinned_pages import pin_range
from raw import until
KIB, MIB = 1 << 10, 1 << 20
choice = random.Random(int(sys.argv[1]))
data = choice.randbytes(MIB + 1) * 12

def statistics():
    lines = (line.split() for line in os.getxattr("a", "system.trainfs.stats").decode().splitlines())
    return {line[1]: int(line[2]) for line in lines if len(line) > 2 and line[2].isdigit()}

def is_cached(path):
    before = statistics()["mds.questions"]
    os.stat(path)
    return statistics()["mds.questions"] == before

def make(name, content, size=0):
    with open(f"b/{name}", "wb") as file:
        file.write(content)
        file.truncate(max(size, len(content)))
        os.fsync(file.fileno())
    until(lambda: is_cached(f"a/{name}"), 60, "the MDS has the writer's close, and lets the reader cache the file")
    return f"a/{name}"

@contextlib.contextmanager
def counted(what):
    before, counts = statistics(), {}
    yield counts
    counts.update({name: now - before.get(name, 0) for name, now in statistics().items()})
    print(what, {name: counts[name] for name in ("request.read", "ost.read", "bytes.fetched", "memory_cache.bytes")})

def read_in_small_pieces(path, pins=False):
    with open(path, "rb", buffering=0) as file:
        for at in range(0, 8 * MIB, 8 * KIB):
            assert file.read(8 * KIB) == data[at:at + 8 * KIB]
        if pins:
            pin_range(file.fileno(), 8 * MIB)

path = make("large", data, 513 * MIB)
with counted("first pass") as counts:
    read_in_small_pieces(path, pins=True)
assert counts["request.read"] <= 100 and counts["memory_cache.bytes"] == 0
with counted("second pass") as counts:
    read_in_small_pieces(path)
assert counts["request.read"] <= 4  # the kernel may extend its read-ahead

members = [data[n * MIB:(n + 1) * MIB + n] for n in range(10)]
zipped = io.BytesIO()
with zipfile.ZipFile(zipped, "w") as archive:
    for n, content in enumerate(members):
        archive.writestr(str(n), content)
path = make("archive", zipped.getvalue())
with counted("archive") as counts, zipfile.ZipFile(path) as archive:
    for n, content in enumerate(members):
        with archive.open(str(n)) as member:
            assert b"".join(iter(lambda: member.read(8 * KIB), b"")) == content
assert counts["ost.read"] <= 24 and counts["bytes.fetched"] <= 1.1 * len(zipped.getvalue())

def fault_in(name, magic):
    content = magic + data[:4 * MIB]
    path = make(name, content)
    with counted(name) as counts, open(path, "rb", buffering=0) as file:
        assert file.read(4) == magic
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
            for n in 9, 2, 14, 5, 12, 1, 7, 15, 4, 11:
                assert mapping[n * 256 * KIB] == content[n * 256 * KIB]
    return counts

assert fault_in("program", b"\x7fELF")["ost.read"] <= 7
assert fault_in("data", b"DATA")["bytes.fetched"] <= 2 * MIB
PYTHON
