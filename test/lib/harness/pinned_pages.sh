# For scripts that expect data to stay in the page cache. Source this after test/cluster/lib.sh.
# shellcheck shell=bash

# pin_pages FILE...: reads the files, and keeps their pages until the script ends. See pinned_pages.py.
pin_pages() {
  local ready
  ready=$(mktemp -p "$WORK" pinned-XXXX)
  /usr/bin/python3 -c '
import os, signal, sys
from pinned_pages import pin_files
os.closerange(3, 256)
pin_files(sys.argv[1:])
print("pinned", flush=True)
signal.pause()' "$@" >"$ready" &
  at_exit=("kill $!" "${at_exit[@]}")
  until_true 60 test -s "$ready"
}
