# A read of a large object returns when its own bytes have arrived. If those were corrupt, every open descriptor fails,
# also if the agent died before its check. Small objects are restored in batches.
# Full only: the S3 server takes several seconds to start.
# Sanitized: readers, restores and checks of the same file run on several threads.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
# shellcheck source=test/lib/harness/snapshot_mounts.sh
. "$ROOT/test/lib/harness/snapshot_mounts.sh"
other=$WORK/other
start_bucket_server
start_cluster 3
minicluster mount -o "key=$(make_key limited --root-squash)" "$other"
head -c 48M /dev/urandom >object
mkdir -p "$mnt/data/mdt"
"$tfs" setstripe -E 64K -L mdt -E -1 -c 2 "$mnt/data/mdt"
for key in large mdt/large; do put_object $key object; done
fill_bucket small/ 200 5000
start_agent
"$tfs" bucket link --merge "$mnt/data" corpus
file=$mnt/data/large
late=$((40 << 20))

page_at() { timeout "$(scaled 60)" dd if="$1" bs=4K skip=$(($2 << 8)) count=1 status=none; } # FILE MIB
reads_right() { cmp <(page_at object "$2") <(page_at "$1" "$2"); }                           # FILE MIB
next_page() { timeout "$(scaled 60)" dd bs=4K count=1 status=none <&"$1"; }                  # DESCRIPTOR
rest_of() { cat <&"$1" >/dev/null; }                                                         # DESCRIPTOR
is_held() { (($(s3_count held) > 0)); }
start_over() {
  cmp object "$file"
  cmp object "$other/data/large"
  "$tfs" bucket release "$file"
  s3_reset
}

echo "-- the beginning and the middle come before the end"
for key in mdt/large large; do
  s3_fault hold kind=get from=$late
  reads_right "$mnt/data/$key" 30
  reads_right "$mnt/data/$key" 0
  reads_right "$other/data/$key" 17
  expect 1 released_files "$mnt/data/$key"
  s3_clear
  cmp object "$mnt/data/$key"
done
start_over

echo "-- but not on a snapshot mount, which could not take them back"
"$tfs" snapshot create "$mnt/data" v1 >/dev/null 2>&1
mount_snapshot /data/.snapshots/v1 "$WORK/snap"
s3_fault hold kind=get from=$late
reads_right "$WORK/snap/large" 0 &
reader=$!
until_true 60 is_held
reads_right "$mnt/data/.snapshots/v1/large" 0
kill -0 $reader || fail "the snapshot mount has returned unverified bytes"
s3_clear
wait $reader
cmp object "$WORK/snap/large"
umount "$WORK/snap"
expect_soon 0 mounts_of "$mnt/data" v1
"$tfs" snapshot delete "$mnt/data" v1
start_over

echo "-- readers of good bytes outlast the agent and the leader"
s3_fault hold kind=get from=$late
exec 3<"$file"
next_page 3 >first
kill_agent
if cluster_has mds-replicas; then restart "$(await_leader)"; fi
s3_clear
start_agent
cmp object <(cat first - <&3)
exec 3<&-
start_over

echo "-- and a restart of their client"
s3_fault hold kind=get from=$late
exec 3<"$file"
next_page 3 >first
"$tfs" client restart "$mnt"
s3_clear
cmp object <(cat first - <&3)
exec 3<&-
start_over

for outcome in checks dies; do
  echo "-- the first bytes are corrupt, and the agent $outcome"
  s3_fault hold kind=get from=$late
  s3_fault flip kind=get times=3
  exec 3<"$file" 4<"$file" 5<"$other/data/large"
  for descriptor in 3 5; do
    next_page $descriptor >first
    ! cmp -s first <(page_at object 0) || fail "the proxy has not changed the first page"
  done
  "$tfs" client restart "$other"
  [ $outcome = checks ] || kill_agent
  s3_clear
  [ $outcome = checks ] || start_agent
  for descriptor in 3 5; do refused 1 "Input/output error" rest_of $descriptor; done
  cmp object "$file"
  refused 1 "Input/output error" next_page 4
  "$tfs" client restart "$mnt"
  refused 1 "Input/output error" next_page 4
  has_finding notice:bucket_download_corrupt || fail "tfs health lacks the corrupt download"
  exec 3<&- 4<&- 5<&-
  start_over
done

echo "-- with verify-before-read, nobody sees them"
stop_agent
bucket_settings="verify-before-read = true"
start_agent
s3_fault hold kind=get from=$late
s3_fault flip kind=get times=5
reads_right "$file" 0 &
reader=$!
until_true 60 is_held
until_true 60 eval "((\$(s3_count bytes) >= $late))"
s3_clear
wait $reader
expect 1 agent_metric 'trainfs_bucket_agent_downloads_total{bucket="corpus",result="corrupt"}'

echo "-- small files take less than one command each"
commands() { "$tfs" mds status "$mnt" | awk '$2 == "leader" { sum += $3 } END { print sum }'; }
before=$(commands)
"$tfs" bucket load "$mnt/data/small"
(($(commands) - before < 200)) || fail "200 restores took $(($(commands) - before)) commands"
cmp <(get_object small/d000/f000123) "$other/data/small/d000/f000123"
