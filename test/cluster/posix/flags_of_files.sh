# chattr(1) and lsattr(1): `i` and `a` forbid on a mount what they forbid on a local file system, and on every mount.
. "$ROOT/test/cluster/lib.sh"
short_form_without all # It needs much CPU time.
cluster_keeps write-behind
for program in chattr lsattr; do command -v $program >/dev/null || skip "$program is not installed"; done
a=$WORK/a b=$WORK/b local=$WORK/local
start_cluster 2 "$a" "$b"
mkdir "$local" "$a/alone" "$a/shared"
chmod 755 "$WORK"
touch "$local/try"
chattr +i "$local/try" 2>/dev/null || skip "the file system of $WORK has no such flags, or root may not set them"
chattr -i "$local/try"
rm "$local/try"

until_true 60 caching "$a"
python3 "$ROOT/test/lib/workloads/flags.py" "$local" "$a/alone"
(while :; do touch "$b/busy"; sleep 0.5; done) & busy=$!
python3 "$ROOT/test/lib/workloads/flags.py" "$local" "$a/shared"

# What one sets, the other sees and is bound by; also after a restart of the server.
flags() { lsattr -d "$1" | cut -d' ' -f1 | tr -d e-; }
echo data >"$a/file"
mkdir "$a/dir"
chattr +iAd "$a/file"
chattr +a "$a/dir"
expect idA flags "$b/file"
expect a flags "$b/dir"
! echo more 2>/dev/null >>"$b/file" || fail "an immutable file was changed"
restart mds
expect idA flags "$a/file"
! rm -f "$b/file" 2>/dev/null || fail "an immutable file was removed"
touch "$b/dir/new"
! rm -f "$a/dir/new" 2>/dev/null || fail "a name was removed from a directory that only grows"
chattr -i "$b/file"
chattr -a "$b/dir"
rm "$a/file" "$a/dir/new"
kill $busy
wait $busy 2>/dev/null || true

# Only who may (CAP_LINUX_IMMUTABLE), only what is kept, and what is inherited.
touch "$a/own"
chown 3001 "$a/own"
! setpriv --reuid=3001 --clear-groups chattr +i "$a/own" 2>/dev/null || fail "anybody makes files immutable"
setpriv --reuid=3001 --clear-groups chattr +d "$a/own"
expect d flags "$a/own"
! chattr +c "$a/own" 2>/dev/null || fail "compression was promised"
chattr +d "$a/dir"
mkdir "$a/dir/below"
expect d flags "$a/dir/below"

# The kernel is told of the new ctime. FS_IOC_FSSETXATTR, which says all flags and the project at once, takes `i` away.
touch "$a/changes"
before=$(stat -c %z "$a/changes")
chattr +d "$a/changes"
[[ $(stat -c %z "$a/changes") != "$before" ]] || fail "chattr leaves ctime as it was"
python3 - "$a/changes" <<'PYTHON'
import fcntl, os, struct, sys
FS_IOC_FSGETXATTR, FS_IOC_FSSETXATTR, FS_XFLAG_IMMUTABLE = 0x801c581f, 0x401c5820, 8
fd = os.open(sys.argv[1], os.O_RDONLY)
def change(function):
    flags, *rest = struct.unpack("5I8s", fcntl.ioctl(fd, FS_IOC_FSGETXATTR, bytes(28)))
    fcntl.ioctl(fd, FS_IOC_FSSETXATTR, struct.pack("5I8s", function(flags), *rest))
change(lambda flags: flags | FS_XFLAG_IMMUTABLE)
change(lambda flags: flags & ~FS_XFLAG_IMMUTABLE)
PYTHON
rm "$a/changes"

# A mapping and fcntl(2) are no way around "append only".
python3 - "$a" <<'PYTHON'
import fcntl, mmap, os, struct, sys
os.chdir(sys.argv[1])
def change(fd, flags):
    fcntl.ioctl(fd, 0x40086602, struct.pack("i", flags))
open("log", "wb").write(b"first")
plain = os.open("log", os.O_RDONLY)
change(plain, 0x20)
fd = os.open("log", os.O_RDWR | os.O_APPEND)
assert os.write(fd, b" second") == 7
fcntl.fcntl(fd, fcntl.F_SETFL, 0)
assert os.pread(fd, 100, 0) == b"first second"
try:
    os.pwrite(fd, b"FIRST", 0)
except PermissionError:
    pass
else:
    raise AssertionError("an append-only file was written over")
assert os.pread(fd, 100, 0) == b"first second", "a refused write can be read"
assert open("log", "rb").read() == b"first second"
change(plain, 0)
PYTHON
