# A change that a crash of the client has failed with EIO has either happened by then, or never happens. So the caller can
# check its outcome, and it overtakes no later write.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without write-behind # Each change must wait for the MDS.
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
a=$WORK/a b=$WORK/b
start_cluster 1 "$a" "$b"

cat >caller.py <<'PYTHON'
import errno, os, sys
change, path, other = sys.argv[1:]
file = os.open(path, os.O_RDWR)
os.fstat(file)
def view():
    return os.fstat(file).st_size, os.fstat(file).st_mode
print("ready", flush=True)
sys.stdin.readline()
try:
    {"grow": lambda: os.ftruncate(file, 9000), "shrink": lambda: os.ftruncate(file, 1), "chmod": lambda: os.fchmod(file, 0o600)}[change]()
except OSError as error:
    assert error.errno == errno.EIO, error
    print("failed", flush=True)
first = view()
os.pwrite(file, b"later", 0)
os.fsync(file)
os.mkdir(path + ".barrier")
settled = os.stat(other)
assert (max(first[0], 5), first[1]) == (settled.st_size, settled.st_mode) == view(), (first, settled, view())
assert open(other, "rb").read(5) == b"later"
PYTHON

for round in $(seq "$(by_form 1 5)"); do
  callers=()
  mkfifo "go$round"
  exec 5<>"go$round"
  for change in grow shrink chmod; do
    head -c 5000 /dev/urandom >"$a/$change$round"
    python3 caller.py $change "$a/$change$round" "$b/$change$round" <"go$round" >"$change$round.said" 5>&- &
    callers+=($!)
  done
  for change in grow shrink chmod; do until_true 60 grep -q ready "$change$round.said"; done
  freeze mds
  exec 5>&-
  for pid in "${callers[@]}"; do until_true 60 is_blocked "$pid"; done
  crash_client "$a"
  thaw
  for pid in "${callers[@]}"; do wait "$pid" || fail "a change has taken effect late"; done
done
grep -q failed ./*.said || fail "no change was in flight"
