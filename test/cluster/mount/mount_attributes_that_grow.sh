# Who asks how long the figures of a mount are, as getfattr(1) does, gets them although they have grown since.
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the fast run down.
start_cluster 1
python3 - "$mnt" <<'PYTHON'
import ctypes, os, sys
getxattr = ctypes.CDLL(None, use_errno=True).getxattr
mount, name = sys.argv[1].encode(), b"system.trainfs.stats"
before = len(os.getxattr(mount, name))
size = getxattr(mount, name, None, 0)
os.symlink("target", mount + b"/link")
got = getxattr(mount, name, ctypes.create_string_buffer(size), size)
assert got > before, (before, size, got, os.strerror(ctypes.get_errno()))
PYTHON
