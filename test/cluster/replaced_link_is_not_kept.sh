# A client has a file open, and renames another one over the only name that it knows of it. What others write by its other name it
# still sees. (Its kernel kept the pages, by the delegation of a directory that did not name the file any more.)
. "$ROOT/test/cluster/lib.sh"
a=$WORK/a b=$WORK/b
start_cluster 1 "$a" "$b"
mkdir "$b"/{seen,unseen}
echo old >"$b/unseen/file"
ln "$b/unseen/file" "$b/seen/file"
touch "$b/seen/another"
minicluster remount "$b"
python3 - "$a" "$b" <<'PYTHON'
import os, sys
a, b = sys.argv[1:]
reader = os.open(f"{a}/seen/file", os.O_RDONLY)
assert os.pread(reader, 3, 0) == b"old"
os.rename(f"{a}/seen/another", f"{a}/seen/file")
os.pwrite(os.open(f"{b}/unseen/file", os.O_WRONLY), b"new", 0)
assert os.pread(reader, 3, 0) == b"new"
PYTHON
