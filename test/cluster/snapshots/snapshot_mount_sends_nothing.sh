# A warm epoch on a snapshot mount needs no client, for any user, also after a restart or a crash of the client. The mount
# shows what an ordinary one shows, and works with mount(8), fstab and tfs.
# Old kernel: it relies on what the kernel caches, and on the bind mount of a directory.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/mount.sh
. "$ROOT/test/lib/harness/mount.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
# shellcheck source=test/lib/harness/snapshot_mounts.sh
. "$ROOT/test/lib/harness/snapshot_mounts.sh"
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
short_form_without mds-replicas copies manager
up_options=(--feature-level 15)
start_cluster 2
export PATH=$build/src/fuse_client:$PATH
data=$mnt/data snap=$WORK/snap source=$(cluster_source)/data/.snapshots/v1
fill_varied "$data"
mkdir "$data/many"
(cd "$data/many" && seq 1500 | xargs touch)
for name in granted secret; do install -m 640 /dev/stdin "$data/$name" <<<$name; done
setfacl -m u:2001:r "$data/granted"
install /bin/true "$data/program"
head -c 1M /dev/urandom >"$data/shard"
"$tfs" snapshot create "$data" v1 >/dev/null
describe "$data/.snapshots/v1" >wanted
cp "$ROOT/test/lib/workloads/warm_epoch.py" .
epoch() { timeout "$(scaled 60)" /usr/bin/python3 -S warm_epoch.py "$@"; }
user_epoch() { as_user timeout "$(scaled 60)" /usr/bin/python3 -S warm_epoch.py "$@"; }
for_root=$(epoch "$data") for_user=$(user_epoch "$data")
echo changed >"$data/wide"

echo "-- a low feature level, and sources that are no snapshot"
mkdir "$snap" "$data/.snapshots/unfinished"
fails_with "needs feature level 16" mount -t trainfs -o snapshot "$source" "$snap"
"$tfs" upgrade "$mnt" >/dev/null
for path in "" /data /data/.snapshots /data/.snapshots/unfinished; do
  fails_with "is not in a complete snapshot" mount -t trainfs -o snapshot "$(cluster_source)$path" "$snap"
done
fails_with "No such file" mount -t trainfs -o snapshot "${source}0" "$snap"
rmdir "$data/.snapshots/unfinished"

echo "-- fstab"
echo "$source $snap trainfs snapshot,nosuid,_netdev,nofail,log_file=$WORK/snap.log 0 0" >fstab
at_exit+=("umount -ql $snap")
for _ in 1 2; do timeout "$(scaled 60)" mount -a -T fstab; done
expect "fuse.trainfs ro,nosuid,relatime" findmnt -rno FSTYPE,VFS-OPTIONS "$snap"

mkdir connections
mount -t fusectl none connections
at_exit+=("umount $WORK/connections")
waiting=connections/$(findmnt -rno MAJ:MIN "$snap" | cut -d: -f2)/waiting
both_epochs() { expect "$for_user" user_epoch "$snap" && expect "$for_root" epoch "$snap"; }
ended_or_waits() { ! kill -0 "$1" 2>/dev/null || (($(<"$waiting") > 0)); }
runs_with_frozen_client() {
  local reader sent
  freeze_client "$snap"
  both_epochs &
  reader=$!
  until_true 60 ended_or_waits $reader
  sent=$(<"$waiting")
  thaw
  wait $reader || fail "an epoch has failed"
  ((sent == 0))
}
# Without the requests for pages, and those that ask for the counters.
requests() {
  getfattr --only-values -n system.trainfs.stats "$snap" 2>/dev/null |
    awk '$2 ~ /^request\./ && $2 !~ /\.(read|readlink|readdir|readdirplus|getxattr|other)$/ && $3 > 0 {print $2, $3}'
}
# The kernel may reclaim a page at any time, so not every epoch runs without a request.
needs_no_client() {
  local before
  before=$(requests)
  until_true 60 runs_with_frozen_client
  expect "$for_user" user_epoch "$snap" buffered # Its terminal ioctls count as other requests.
  expect "$before" requests
}
echo "-- the second epoch"
both_epochs
[[ $(requests) == *request.lookup* ]] || fail "no requests are counted"
needs_no_client

echo "-- the Python datasets do not ask about each large file"
before=$(counter "$snap" request.other)
PYTHONPATH=$ROOT/python python3 -B - "$snap/shard" <<'END'
import sys
from trainfs._storage import MountStorage
storage = MountStorage()
for _ in range(100):
    assert storage.read_files(sys.argv[1:]) == storage.read_ranges([(storage.open(sys.argv[1]), 0, 1 << 20)])
END
(($(counter "$snap" request.other) - before < 10)) || fail "the datasets have sent an ioctl for each file"

echo "-- restarts"
grep -q '"kept_caches": *true' <("$tfs" client restart --json "$snap") || fail "the restart has dropped the caches"
needs_no_client
exec 5<"$snap/deep/er/plain"
kill -KILL "$(mount_detail "$snap" client_pid)"
expect_soon 1 mount_detail "$snap" crashes
needs_no_client
drop_pages "$snap"
cmp - "$data/deep/er/plain" <&5
exec 5<&-
expect 1 mounts_of "$data" v1

echo "-- contents and permissions"
equals "$snap" wanted
cmp <(dd if="$snap/deep/er/plain" bs=64K iflag=direct status=none) "$data/deep/er/plain"
"$snap/program"
expect granted as_user cat "$snap/granted"
fails_with "Permission denied" as_user cat "$snap/secret"
fails_with "Read-only file system" touch "$snap/new"
expect_failure 1 "" flock "$snap/small" flock -n "$snap/small" true
flock "$snap/small" flock -n "$data/.snapshots/v1/small" true
fails_with "a snapshot is read-only" mount -o remount,rw "$snap"
mount -o remount,readahead_kb=64 "$snap"

if grep -qw overlay /proc/filesystems; then
  echo "-- as the lower layer of overlayfs"
  mkdir layers merged
  mount -t tmpfs none layers
  at_exit+=("umount -l $WORK/layers")
  mkdir layers/{upper,work}
  mount -t overlay none -o "lowerdir=$snap,upperdir=$WORK/layers/upper,workdir=$WORK/layers/work" merged
  at_exit+=("! mountpoint -q $WORK/merged || umount $WORK/merged")
  for line in 1 2; do echo $line | tee -a merged/granted "merged/many/new$line" >/dev/null; done
  rm merged/many/1
  expect $'granted\n1\n2' cat merged/granted
  umount merged
fi

echo "-- tfs"
expect "$("$tfs" getstripe -c "$data/.snapshots/v1/wide")" "$tfs" getstripe -c "$snap/wide"
expect "$snap/deep/er/plain" "$tfs" fid2path "$snap" "$("$tfs" path2fid "$snap/deep/er/plain")"
expect "$snap/deep/er/plain" "$tfs" find "$snap" -name plain
"$tfs" du "$snap" >/dev/null
"$tfs" df "$snap" >/dev/null
"$tfs" check mount "$snap" >/dev/null
fails_with "Read-only" "$tfs" migrate -c 1 "$snap/wide"

echo "-- a subdirectory, with a disk cache and over io_uring"
mount_snapshot /data/.snapshots/v1/deep "$WORK/deep" "cache_dir=$WORK/cache,cache_size=64M,uring=auto"
"$tfs" warmup "$WORK/deep/er" >/dev/null
cmp "$WORK/deep/er/plain" "$data/deep/er/plain"
(($(counter "$WORK/deep" disk_cache.hit_bytes) >= 300000)) || fail "the disk cache was not used"
expect 2 mounts_of "$data" v1

echo "-- umount and SIGTERM"
kill "$(mount_detail "$WORK/deep" supervisor_pid)"
expect_soon 0 count_lines " $WORK/deep " /proc/self/mountinfo
expect_soon 1 mounts_of "$data" v1
umount "$snap"
expect 0 count_lines " $snap " /proc/self/mountinfo
expect_soon 0 mounts_of "$data" v1
"$tfs" snapshot delete "$data" v1
