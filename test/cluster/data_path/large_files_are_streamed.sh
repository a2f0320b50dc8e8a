# Large files are read past the page cache, until they are seen to be mapped, read in small pieces, or wanted twice from afar
# without a memory cache; -o stream= says otherwise. What is overwritten while it goes from an OST's page cache to the network is no error.
. "$ROOT/test/cluster/lib.sh"
short_form_without all # It needs much CPU time.
cluster_without tmpfs # Short-circuit reads need a disk.
seeded

cat >"$WORK/ways.py" <<'PYTHON'
import mmap, os, random, subprocess, sys
from concurrent.futures import ThreadPoolExecutor
MIB = 1 << 20
choice = random.Random(int(sys.argv[1]))
data = choice.randbytes(MIB + 1) * 64

def make(path, content=data):
    os.makedirs(os.path.dirname(f"a/{path}"), exist_ok=True)
    with open(f"a/{path}", "wb") as file:
        file.write(content)
        os.fsync(file.fileno())

def is_streamed(path):
    with open(f"a/{path}", "rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert file.read(MIB) == data[:MIB]
    return int(subprocess.check_output(["fincore", "-nbo", "RES", f"a/{path}"])) == 0

def local():
    make("one/large")
    make("one/short", data[:8 * MIB])
    assert is_streamed("one/large") and not is_streamed("one/short")
    with open("a/one/large", "rb", buffering=0) as file:
        # Each of these ends with a small request, since the memory begins within a page.
        for _ in range(2):
            file.seek(0)
            assert b"".join(iter(lambda: file.read(MIB), b"")) == data
    assert not is_streamed("one/large"), "a local file uses the page cache from its second pass on"
    make("one/other")
    assert is_streamed("one/other")

    make("one/changed")
    with open("a/one/changed", "rb") as file:
        assert file.read() == data
        with open("b/one/changed", "r+b") as other:
            os.pwrite(other.fileno(), b"new", 9 * MIB)
        assert os.pread(file.fileno(), 3, 9 * MIB) == b"new"

    make("one/mapped")
    with open("a/one/mapped", "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
        assert mapping[:] == data
        assert not is_streamed("one/mapped")
        with open("b/one/mapped", "r+b") as other:
            os.pwrite(other.fileno(), b"new", 9 * MIB)
        assert mapping[9 * MIB:9 * MIB + 3] == b"new"
    assert is_streamed("one/other")

    make("two/large")
    with open("a/one/other", "rb", buffering=0) as file:
        assert b"".join(file.read(4096) for _ in range(100)) == data[:409600]
    make("one/next")
    assert not is_streamed("one/other") and not is_streamed("one/next") and is_streamed("two/large")

def remote():
    with open("a/two/large", "rb") as file:
        assert file.read() == data
    assert not any(is_streamed("two/large") for _ in range(20))
    with open("a/one/next", "rb"):
        assert not is_streamed("one/next")
    # Looks at it were no pass. The client hears of a close only after it.
    for _ in range(2):
        assert any(is_streamed("one/next") for _ in range(200))

def overwritten(writes):
    """Each read of a MiB has blocks of the one or the other."""
    make("changing", b"0" * 8 * MIB)
    def change():
        with open("b/changing", "r+b", buffering=0) as file:
            for n in range(writes):
                os.pwrite(file.fileno(), b"01"[n % 2:n % 2 + 1] * MIB, n % 7 * MIB)
                os.fsync(file.fileno())
    with ThreadPoolExecutor() as pool, open("a/changing", "rb", buffering=0) as file:
        writer = pool.submit(change)
        while not writer.done():
            got = os.pread(file.fileno(), 8 * MIB, 0)
            assert got.count(b"0") + got.count(b"1") == 8 * MIB
        writer.result()

exec(sys.argv[2])
PYTHON
ways() { python3 "$WORK/../ways.py" "$seed" "$1"; }
reads_locally() { grep -q "local_reads.*yes.*3 OSTs" <("$tfs" features a); }

body() {
  mount_options+=,local_reads
  start_cluster 3 "$WORK/a" "$WORK/b"
  grep -q "direct_io_allow_mmap *yes" <("$tfs" features a) || skip "the kernel cannot map what goes past its cache"
  until_true 60 caching a
  until_true 60 reads_locally
  ways 'local()'
  change_options stream=local "$WORK/a"
  ways 'open("a/two/large", "rb").read(); assert is_streamed("two/large")'
  change_options stream=none "$WORK/a"
  ways 'assert not is_streamed("two/large")'

  umount a
  mount_by_hand "$mount_options,nolocal_reads,memory_cache=0" "$WORK/a"
  until_true 60 caching a
  ways 'remote()'
  [ "$(counter a bytes.found_ahead)" -gt $((32 << 20)) ] || fail "little was read ahead for the streamed reader"
  change_options stream=local "$WORK/a"
  ways 'assert not is_streamed("one/next")'
  change_options stream=auto,memory_cache=256M "$WORK/a"
  ways 'assert not is_streamed("two/large")'
  # A file that cannot stay in the page cache.
  ways 'make("three/huge", data[:MIB]); os.truncate("a/three/huge", os.sysconf("SC_PHYS_PAGES") * mmap.PAGESIZE); assert is_streamed("three/huge")'
  change_options stream_min=64M "$WORK/a"
  ways 'assert is_streamed("two/large")'
  change_options stream=all "$WORK/a"
  ways 'assert is_streamed("two/large"); overwritten('"$(by_form 30 200)"')'
}
both_transports body
