# The threads of a mount share no lock for all lookups, opens, reads or releases of different files.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
counted=$WORK/counted_locks.so
gcc -O -shared -fPIC "$ROOT/test/lib/preload/counted_locks.c" -o "$counted"

mount_options=nolocal_reads,threads=4,spin_us=0,stream_after=1M,memory_cache=16G # A smaller cache has fewer shards.
start_cluster 3 "$WORK/a" "$WORK/b"
truncate -s $((8 * 65536 * 40)) counts
LOCK_COUNTS=$WORK/counts LD_PRELOAD=$counted minicluster remount "$WORK/a"
grep -q "direct_io_allow_mmap *yes" <("$tfs" features a) || skip "the kernel cannot map what goes past its cache"
until_true 60 caching a
python3 - "$(minicluster pid client0)" <<'PYTHON'
import collections, itertools, os, struct, subprocess, sys, time
from concurrent.futures import ThreadPoolExecutor
from time_limits import HANG_SECONDS
OPCODES, ROW, THREAD_ROWS, ENOUGH = {1: "LOOKUP", 14: "OPEN", 15: "READ", 18: "RELEASE"}, struct.Struct("5Q"), 65536, 40
rounds = itertools.count()

def counts():
    with open("counts", "rb") as file:
        rows = [(number // THREAD_ROWS, *row) for number, row in enumerate(ROW.iter_unpack(file.read())) if row[0]]
    return (collections.Counter({(thread, opcode, lock): requests for thread, lock, opcode, requests, _, _ in rows}),
            {lock: caller for _, lock, _, _, _, caller in rows})

def shared_locks(work, opcodes=OPCODES):
    """Those that two threads have each taken for most requests of one kind."""
    before, end = counts()[0], time.monotonic() + HANG_SECONDS
    while True:
        work()
        now, callers = counts()
        now -= before
        busy = {opcode: [thread for thread in range(8) if now[thread, opcode, 1] >= ENOUGH] for opcode in opcodes}
        if all(len(threads) >= 2 for threads in busy.values()):
            break
        assert time.monotonic() < end, f"one thread has got nearly all requests: {busy}"
    users = collections.Counter((opcode, lock) for (thread, opcode, lock), requests in now.items()
                                if lock != 1 and thread in busy.get(opcode, ()) and requests > 0.8 * now[thread, opcode, 1])
    return [f"{OPCODES[opcode]}: {place(callers[lock])}" for (opcode, lock), threads in users.items() if threads >= 2]

def place(offset):
    return subprocess.run(f"addr2line -Cfise /proc/{sys.argv[1]}/exe {offset - 1:#x} | tail -n 2 | xargs", shell=True, text=True,
                          capture_output=True).stdout.strip() or hex(offset)

def read(path):
    with open(path, "rb", buffering=0) as file:
        while file.read(256 << 10):
            pass

def epoch(files, size):
    top = f"set{next(rounds)}"
    paths = [f"{top}/{number % 16}/{number}" for number in range(files)]
    for path in paths:
        os.makedirs(f"b/{os.path.dirname(path)}", exist_ok=True)
        with open(f"b/{path}", "wb") as file:
            file.write(b"x" * size)
    subprocess.run(["sync", *(f"b/{path}" for path in paths)], check=True)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(read, (f"a/{path}" for path in paths)))

def one_file():
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(read, ["a/set0/0/0"] * 200))

for name, work, opcodes in (("small files", lambda: epoch(320, 5000), OPCODES),
                            ("streamed files", lambda: epoch(32, 1 << 20), [15])):
    shared = shared_locks(work, opcodes)
    assert not shared, "\n".join([f"locks are shared for {name}:", *shared])
assert shared_locks(one_file, [14]), "the lock of an inode was not found"
PYTHON
(($(counter a bytes.streamed) > 0)) || fail "nothing was streamed"
