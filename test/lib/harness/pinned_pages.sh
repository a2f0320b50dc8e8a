# For scripts that expect data to stay in the page cache. Source this after test/cluster/lib.sh.
# shellcheck shell=bash

# pin_pages FILE...: the kernel may reclaim a clean page at any time, and some kernels do so although memory is free.
# This reads the files, and keeps their pages in pipes until the script ends. No file stays open, and an
# invalidation still drops the pages.
pin_pages() {
  local ready
  ready=$(mktemp -p "$WORK" pinned-XXXX)
  /usr/bin/python3 -c '
import ctypes, fcntl, os, signal, sys
F_SETPIPE_SZ, PIPE_MAX, splice = 1031, 1 << 20, ctypes.CDLL(None).splice
os.closerange(3, 256)
for path in sys.argv[1:]:
    with open(path, "rb") as file:
        for left in range(os.fstat(file.fileno()).st_size, 0, -PIPE_MAX):
            size, (_, pipe) = min(left, PIPE_MAX), os.pipe()
            fcntl.fcntl(pipe, F_SETPIPE_SZ, size)
            assert splice(file.fileno(), None, pipe, None, size, 0) == size, path
print("pinned", flush=True)
signal.pause()' "$@" >"$ready" &
  at_exit=("kill $!" "${at_exit[@]}")
  until_true 60 test -s "$ready"
}
