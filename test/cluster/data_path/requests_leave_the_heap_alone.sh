# Once a mount is warm, opening, reading, writing and closing neither call for memory nor touch new pages.
. "$ROOT/test/cluster/lib.sh"
short_form_without all # It needs much CPU time.
counted=$WORK/counted_heap.so
gcc -O -shared -fPIC "$ROOT/test/lib/preload/counted_heap.c" -o "$counted"

body() {
  start_cluster 2
  "$tfs" setstripe -c 2 -S 64K "$mnt/file"
  head -c 8M /dev/urandom >"$mnt/file"
  head -c 8 /dev/zero >calls
  HEAP_CALLS=$WORK/calls LD_PRELOAD=$counted minicluster remount "$mnt"
  python3 - "$mnt/file" "$(minicluster pid client0)" <<'PYTHON'
import mmap, os, sys
path, client = sys.argv[1:]
ROUNDS, memory = 2000, mmap.mmap(-1, 128 << 10)

def used():
    with open("calls", "rb") as calls, open(f"/proc/{client}/stat") as stat:
        return int.from_bytes(calls.read(), sys.byteorder), int(stat.read().split()[9])

def check(what, work, pool_pages=0):
    """A pool is still warming up while it has touched fewer than `pool_pages` pages."""
    tries = 3  # a thread may have its first request late
    while tries:
        before = used()
        for round in range(ROUNDS):
            work(round % 64 * len(memory))
        calls, faults = (now - then for now, then in zip(used(), before))
        print(f"{ROUNDS} times {what}: {calls} calls of the heap, {faults} page faults")
        if max(calls, faults) < ROUNDS / 10:
            return
        pool_pages -= faults
        if calls >= ROUNDS / 10 or pool_pages < 0:
            tries -= 1
    sys.exit(1)

assert used()[0] > 0, "nothing is counted"
check("open and close", lambda offset: os.close(os.open(path, os.O_RDONLY)))
reader = os.open(path, os.O_RDONLY)
os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_RANDOM)
check("read", lambda offset: (os.preadv(reader, [memory], offset), os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_DONTNEED)))
writer = os.open(path, os.O_WRONLY)
# Write-behind takes more buffers whenever the OSSs fall further behind than before, up to a grant of 32 MiB for each stripe.
check("write", lambda offset: os.pwritev(writer, [memory], offset), pool_pages=2 * (32 << 20) // mmap.PAGESIZE)
PYTHON
}
both_transports body
