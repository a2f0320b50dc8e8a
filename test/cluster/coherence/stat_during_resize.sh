# While a process extends a file, stat on its own mount shows at least the size that another mount has shown.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without all # The race is between one client and its kernel.
cluster_keeps write-behind
start_cluster 1 "$WORK/a" "$WORK/b"
python3 - "$WORK" "$(by_form 300 3000)" <<'PYTHON'
import os, sys, threading
from concurrent.futures import ThreadPoolExecutor

os.chdir(sys.argv[1])


def compare_until(done, name):
    with open(f"a/{name}") as own, open(f"b/{name}") as other:
        while not done.is_set():
            earlier, later = os.fstat(other.fileno()).st_size, os.fstat(own.fileno()).st_size
            assert later >= earlier, f"{name}: the size went back from {earlier} to {later}"


def check(name, extend):
    done = threading.Event()
    with open(f"a/{name}", "x") as file, ThreadPoolExecutor() as pool:
        readers = [pool.submit(compare_until, done, name) for _ in range(3)]
        try:
            for size in range(1, int(sys.argv[2])):
                extend(file.fileno(), size)
        finally:
            done.set()
        for reader in readers:
            reader.result()


check("truncate", os.ftruncate)
check("fallocate", lambda fd, size: os.posix_fallocate(fd, 0, size))
PYTHON
