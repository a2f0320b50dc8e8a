# One name is made and removed all the time by processes of two mounts, as lock files are: whoever opens it gets a file or, unless
# he would make one, ENOENT. (Some opens in a hundred were refused with ESTALE.) What was removed is gone afterwards.
. "$ROOT/test/cluster/lib.sh"
a=$WORK/a b=$WORK/b
start_cluster 1 "$a" "$b"
cat >take.py <<'PYTHON'
"""take.py DIRECTORY SECONDS: makes the file, or opens that of another, and removes it."""
import collections, os, sys, time
os.chdir(sys.argv[1])
end, results = time.monotonic() + float(sys.argv[2]), collections.Counter()
def attempt(what, call, *arguments):
    try:
        result = call(*arguments)
        results[what] += 1
        return result
    except OSError as error:
        results[f"{what}: {error.strerror}"] += 1
while time.monotonic() < end:
    file = attempt("create", os.open, "lock", os.O_RDWR | os.O_CREAT | os.O_TRUNC)
    if file is not None:
        os.write(file, b"held")
        os.close(file)
    attempt("unlink", os.unlink, "lock")
    file = attempt("open", os.open, "lock", os.O_RDONLY)
    if file is not None:
        os.close(file)
print(dict(results))
allowed = {"create", "unlink", "open", "unlink: No such file or directory", "open: No such file or directory"}
sys.exit(bool(results.keys() - allowed))
PYTHON
takers=()
for mount in "$a" "$a" "$b" "$b"; do python3 take.py "$mount" "${SECONDS_OF_TAKERS:-$(by_form 2 4)}" & takers+=($!); done
failed=0
for taker in "${takers[@]}"; do wait "$taker" || failed=1; done
[ $failed = 0 ] || fail "an open was refused: see above"
rm -f "$a/lock"
until_true 60 no_objects
