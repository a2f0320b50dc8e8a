# What open_by_handle_at(2) finds after the kernel has forgotten everything, as an NFS server needs it.
# Of a directory the kernel asks for its way up to the root.
. "$ROOT/test/cluster/lib.sh"
[ "$(id -u)" = 0 ] || skip "file handles are root's"
start_cluster 1

mkdir -p "$mnt/top/middle/deep"
echo hello >"$mnt/top/middle/file"
cat >handles.py <<'PYTHON'
import ctypes, os, pickle, sys
libc = ctypes.CDLL(None, use_errno=True)
AT_FDCWD = -100
class Handle(ctypes.Structure):
    _fields_ = [("bytes", ctypes.c_uint), ("type", ctypes.c_int), ("data", ctypes.c_ubyte * 128)]

def handle_of(path):
    handle, mount = Handle(bytes=128), ctypes.c_int()
    if libc.name_to_handle_at(AT_FDCWD, path.encode(), ctypes.byref(handle), ctypes.byref(mount), 0) != 0:
        sys.exit(f"{path}: {os.strerror(ctypes.get_errno())}")
    return bytes(handle)

def path_of(top, handle):
    mount = os.open(top, os.O_RDONLY)
    fd = libc.open_by_handle_at(mount, ctypes.byref(Handle.from_buffer_copy(handle)), os.O_RDONLY)
    if fd < 0:
        return os.strerror(ctypes.get_errno())
    return os.readlink(f"/proc/self/fd/{fd}")

verb, top, store = sys.argv[1:]
names = ["top", "top/middle/deep", "top/middle/file"]
if verb == "keep":
    pickle.dump([handle_of(f"{top}/{name}") for name in names], open(store, "wb"))
else:
    for name, handle in zip(names, pickle.load(open(store, "rb"))):
        found = path_of(top, handle)
        # A file is found, but nothing says by which of its names.
        if name.endswith("file"):
            assert found.startswith("/"), (name, found)
        else:
            assert found == f"{top}/{name}", (name, found)
PYTHON
python3 handles.py keep "$mnt" handles
minicluster remount "$mnt"
python3 handles.py find "$mnt" handles || fail "handles of before the remount are not found"
