# tfs quota, setquota, project: what users, groups and projects use is counted, limits hold on every mount, for writers
# as well as for names, also over a kill of the MDS; root is exempt.
. "$ROOT/test/cluster/lib.sh"
a=$WORK/a b=$WORK/b
chmod 755 "$WORK"
start_cluster 2 "$a" "$b"
user=3001 group=3002
as_user() { setpriv --reuid=$user --regid=$group --clear-groups "$@"; }
usage() { # usage -u|-g|-p ID: KiB, inodes
  "$tfs" quota -q "$1" "$2" "$a" | awk 'NF >= 8 {print $(NF - 7) + 0, $(NF - 3) + 0}'
}
uses() { [ "$(usage "$1" "$2")" = "$3" ]; }
refused() { # refused COMMAND...: with EDQUOT
  ! "$@" >said 2>&1 || fail "done in spite of the quota: $*"
  grep -qi "quota exceeded" said || fail "$*: $(cat said)"
}
mkdir "$a/home"
chown $user:$group "$a/home"

# Counted: by whom a file is, wherever it was written.
as_user dd if=/dev/zero of="$a/home/one" bs=1M count=3 status=none
until_true 60 uses -u $user "3076 2"
until_true 60 uses -g $group "3076 2"
chown 3003 "$b/home/one"
uses -u 3003 "3072 1" || fail "not counted for the new owner: $(usage -u 3003)"
chown $user "$a/home/one"

# Bytes: a writer goes as far as the limit, a megabyte more or less, on either mount, and root further.
"$tfs" setquota -u $user -b 8M -B 20M "$a"
refused as_user dd if=/dev/zero of="$a/home/big" bs=256K count=200 status=none
is_counted() { kib=$(usage -u $user | cut -d' ' -f1) && [ "$kib" -ge 18432 ]; }
until_true 60 is_counted
[ "$kib" -le 21504 ] || fail "$kib KiB are used of 20480"
refused as_user dd if=/dev/zero of="$b/home/other" bs=1M count=4 status=none
minicluster kill mds
minicluster start mds
refused as_user dd if=/dev/zero of="$b/home/other" bs=1M count=4 status=none
as_user dd if=/dev/zero of="$a/home/one" bs=1M count=3 conv=notrunc status=none # overwriting takes nothing
dd if=/dev/zero of="$a/home/one" bs=1M count=30 status=none
grep -q '\*' <("$tfs" quota -u $user "$a") || fail "nothing tells that more than the limit is used"
rm "$a/home/big" "$a/home/one"
as_user dd if=/dev/zero of="$b/home/other" bs=1M count=4 status=none

# Inodes, and a soft limit whose grace is over.
"$tfs" setquota -u $user -b 0 -B 0 -i 4 -I 6 "$a"
as_user touch "$a/home/"{3,4,5,6}
refused as_user mkdir "$b/home/7"
rm "$a/home/6"
"$tfs" setquota -t -u -b 1w -i 1h "$a"
"$tfs" setquota -u $user -i 3 -I 100 "$a" # from now on, with the new grace
as_user touch "$a/home/soon" || fail "refused within the grace"
# A grace period ends at a whole second, so one of 1 s may be over at once.
"$tfs" setquota -t -u -b 1w -i 1 "$a"
"$tfs" setquota -u $user -i 2 -I 100 "$a"
soft_is_over() { # The probes must not add up to the hard limit.
  as_user touch "$a/home/probe" 2>/dev/null || return 0
  rm "$a/home/probe"
  return 1
}
until_true 60 soft_is_over
"$tfs" setquota -u $user -b 0 -B 0 -i 0 -I 0 "$a"
as_user touch "$a/home/more"

# Many open files have no more room than one, and the tools obey root only.
"$tfs" setquota -u $user -B 30M "$a"
python3 - "$a/home" <<'PYTHON'
import os, sys
os.setgid(3002), os.setuid(3001)
files = [os.open(f"{sys.argv[1]}/many{i}", os.O_CREAT | os.O_WRONLY) for i in range(30)]
written = 0
try:
    for _ in range(10):
        for fd in files:
            written += os.write(fd, bytes(1 << 20))
except OSError as error:
    assert error.errno == 122, error
assert 15 << 20 <= written <= 32 << 20, f"{written >> 20} MiB were written"
PYTHON
cp "$tfs" "$WORK/tfs" # Other users may have no access to the checkout, which would look like a refusal.
tfs=$WORK/tfs
as_user "$tfs" --version >/dev/null
for as_root in "" "unshare -r"; do
  as_user $as_root "$tfs" --version >/dev/null || { skip_part "users cannot create user namespaces"; continue; }
  ! as_user $as_root "$tfs" setquota -u $user -B 0 "$a" 2>/dev/null || fail "anybody sets quotas"
  ! as_user $as_root "$tfs" changelog "$a" 2>/dev/null || fail "anybody reads the changelog"
done
rm "$a"/home/many*
"$tfs" setquota -u $user -B 0 "$a"

# Overwrites of sparse files use up every grant, but no space. None of them is refused.
truncate -s 64M "$a"/sparse{0..3}
chown 3005 "$a"/sparse?
"$tfs" setquota -u 3005 -B 2100K "$a"
python3 - "$a" <<'PYTHON'
import mmap, os, sys
from concurrent.futures import ThreadPoolExecutor
os.setuid(3005)
large_ones_are_done = False
def overwrite(number):
    global large_ones_are_done
    file = os.open(f"{sys.argv[1]}/sparse{number}", os.O_RDWR | os.O_DIRECT)
    data = mmap.mmap(-1, 4096 if number else 1 << 20)
    while number and not large_ones_are_done:
        os.pwrite(file, data, 8 << 20)
    try:
        for _ in range(0 if number else 100):
            os.pwrite(file, data, 8 << 20)
    finally:
        large_ones_are_done = True
with ThreadPoolExecutor(4) as pool:
    list(pool.map(overwrite, range(4)))
PYTHON
rm "$a"/sparse?

# The kernel has copied a write into its pages before the client refuses it.
truncate -s 64M "$b/refused"
chown 3004 "$b/refused"
"$tfs" setquota -u 3004 -B 4K "$a"
python3 - "$a/refused" <<'PYTHON'
import errno, os, sys
MIB = 1 << 20
os.setuid(3004)
file = os.open(sys.argv[1], os.O_RDWR)
for offset, was_read in (16 * MIB, False), (32 * MIB, True):
    if was_read:
        os.pread(file, 65536, offset)
    try:
        os.pwrite(file, b"x" * 20000, offset)
        sys.exit(f"the write was not refused ({was_read=})")
    except OSError as error:
        assert error.errno == errno.EDQUOT, error
    assert os.pread(file, 65536, offset) == bytes(65536), f"a refused write can be read ({was_read=})"
PYTHON
rm "$a/refused"

# Projects: of a directory, for whoever writes there.
mkdir "$a/project"
chmod 777 "$a/project"
"$tfs" project -p 77 -s "$a/project"
"$tfs" setquota -p 77 -B 5M "$a"
refused as_user dd if=/dev/zero of="$b/project/data" bs=1M count=9 status=none
expect 77 sh -c "'$tfs' project '$b/project/data' | awk '{print \$1}'"
! as_user "$tfs" project -C "$a/project/data" 2>/dev/null || fail "anybody leaves a project"
mv "$a/project/data" "$a/home/" # another project's directory would refuse it
! ln "$a/home/3" "$a/project/3" 2>/dev/null || fail "a link into another project"
mv "$a/home/3" "$a/project/" # as between file systems
expect 77 sh -c "'$tfs' project '$b/project/3' | awk '{print \$1}'"
