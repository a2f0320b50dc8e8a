# Two mounts of one file system: a completed change on one is seen on the other, and nothing is torn.
# Old kernel: kernels without FUSE epochs cache differently.
. "$ROOT/test/cluster/lib.sh"
a=$WORK/a b=$WORK/b
start_cluster 2 "$a" "$b"

echo one >"$a/file"
expect one cat "$b/file"
echo longer text >"$b/file"
expect "longer text" cat "$a/file"
mv "$b/file" "$b/moved"
[ ! -e "$a/file" ] || fail "the old name is still there on the other mount"
mkdir "$a/dir"; touch "$a/dir/x"
expect x ls "$b/dir"
rm "$b/dir/x"
expect "" ls "$a/dir"
chmod 600 "$a/moved"
expect 600 stat -c %a "$b/moved"

# The kernel decides by the owner that it knows who may change a mode, or remove from a sticky directory.
as_nobody() { setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; }
chmod 755 "$WORK"
mkdir -m 1777 "$a/sticky"; touch "$a/sticky/"{given,taken}; chown 65534 "$a/sticky/taken"
stat "$b/sticky/"* >"$WORK/said"
chown 65534 "$a/sticky/given"; chown 0 "$a/sticky/taken"
as_nobody chmod 600 "$b/sticky/given" || fail "its new owner may not change a file"
! as_nobody chmod 600 "$b/sticky/taken" 2>"$WORK/said" || fail "its former owner may change a file"
! as_nobody rm -f "$b/sticky/taken" 2>"$WORK/said" || fail "its former owner may remove a file"
as_nobody rm "$b/sticky/given" || fail "its new owner may not remove a file"

# A directory that the other mount removes while it is open here stays what it is on a local file system: empty.
mkdir "$a/gone"
exec 7<"$b/gone"
rmdir "$a/gone"
expect 0 stat -Lc %h /proc/self/fd/7
expect "" ls /proc/self/fd/7
! touch /proc/self/fd/7/file 2>"$WORK/said" || fail "a file was made in a directory that is gone"
grep -q "No such file or directory" "$WORK/said" || fail "$(cat "$WORK/said")"
exec 7<&-

# While one mount rewrites a block, the other reads old or new, never a mixture with damaged parts.
cat >"$WORK/torn.py" <<'PYTHON'
import os, sys, multiprocessing as mp
a, b = sys.argv[1:]
size, rounds = 65536, 300
def write(path, has_written, has_finished, may_close):
    fd = os.open(path, os.O_RDWR | os.O_CREAT)
    for i in range(rounds):
        assert os.pwrite(fd, bytes([i % 251 + 1]) * size, 0) == size
        has_written.set()
    has_finished.set()
    may_close.wait()
    os.close(fd)
def read_until(event, unit):
    while True:
        with open(f"{b}/block", "rb", buffering=0) as file:
            data = file.read(size)
        assert len(data) == size, len(data)
        assert all(len(set(data[at:at + unit])) == 1 for at in range(0, size, unit)), (unit, sorted(set(data)))
        if event.is_set() or not writer.is_alive():
            return
with open(f"{a}/block", "wb") as file:
    file.write(bytes([1]) * size)
events = has_written, has_finished, may_close = mp.Event(), mp.Event(), mp.Event()
writer = mp.Process(target=write, args=(f"{a}/block", *events), daemon=True)
writer.start()
# In the page cache only a page is read atomically. A handle uses it if it is opened before the writer's, or before Linux 6.6.
read_until(has_written, 4096)
read_until(has_finished, size if tuple(map(int, os.uname().release.split(".")[:2])) >= (6, 6) else 4096)
may_close.set()
writer.join()
assert writer.exitcode == 0
with open(f"{b}/block", "rb") as file:
    assert set(file.read()) == {(rounds - 1) % 251 + 1}
PYTHON
python3 "$WORK/torn.py" "$a" "$b"

# What was exchanged lies in the other directory now, of which its cache may know nothing.
cat >"$WORK/exchange.py" <<'PYTHON'
import os, sys
from tree_view import View
os.mkdir(f"{sys.argv[1]}/exchange")
a, b = (View(f"{mount}/exchange") for mount in sys.argv[1:])
exchange = 2
for view, step in [(b, ("mkdir", "q", 0o755)), (b, ("write_file", "a", os.O_CREAT, 1, 1)), (b, ("mkdir", "p", 0o755)),
                   (a, ("write_file", "q/b", os.O_CREAT, 2, 4097)), (a, ("stat", "p/a")),
                   (b, ("write_file", "p/a", os.O_CREAT, 3, 100)), (a, ("rename", "a", "q/b", exchange)),
                   (b, ("write_file", "a", os.O_APPEND, 4, 4096))]:
    view.do(step)
seen = len(a.do(("read_file", "a")))
assert seen == 4097 + 4096, f"{seen} bytes"
# The same with the file at the other name, which is newer than what that directory was known to have.
for view, step in [(b, ("mkdir", "r", 0o755)), (b, ("write_file", "r/old", os.O_CREAT, 5, 1)), (b, ("write_file", "new", os.O_CREAT, 6, 4096)),
                   (a, ("rename", "r/old", "new", exchange)), (b, ("write_file", "r/old", 0, 7, 4097))]:
    view.do(step)
seen = len(a.do(("read_file", "r/old")))
assert seen == 4097, f"{seen} bytes"
PYTHON
python3 "$WORK/exchange.py" "$a" "$b" || fail "what was exchanged is out of date"

# The new path of a moved directory works while another call holds a lock that the kernel needs to move its entry.
python3 "$ROOT/test/lib/workloads/moved_while_locked.py" "$a" "$b" "$(minicluster pid client0)"

# One mount goes; the other is alone again and goes on.
umount "$b"
echo alone >"$a/alone"
expect alone cat "$a/alone"
