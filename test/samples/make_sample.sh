#!/bin/bash
# make_sample.sh NAME clean|crashed [upgraded]: writes test/samples/NAME.tar.gz with the programs in TRAINFS_BUILD
# (default: build/). `upgraded` formats at level 0 and runs `tfs upgrade` last, so that the log ends with its work. Needs root.
#
# A sample is a minicluster directory with two MDTs and two OSTs, and `tree`, the output of list_tree.py.
# Unless it is `upgraded`, it has write-behind, queued renames, keys and a trash.
# The keys and their authority belong to the sample alone, and protect nothing.
# Name an `upgraded` one levelN-upgraded-ENDING. From level 12 on, only those have the commands that count the totals.
# Never replace a sample: it stands for the targets that users have. Add new ones for each feature level.
ROOT=$(realpath "$(dirname "$0")/../..")
export WORK=${WORK:-$(mktemp -d -p /var/tmp)} ROOT
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
# shellcheck source=test/lib/harness/snapshot_mounts.sh
. "$ROOT/test/lib/harness/snapshot_mounts.sh"
sample=$ROOT/test/samples/${1:?NAME}.tar.gz ending=${2:?clean or crashed} upgraded=${3:-}
[ ! -e "$sample" ] || fail "$sample exists"
in_own_network "$(realpath "$0")" "$@"

# text BYTES: data that compresses well, but differs from block to block.
text() { python3 -c 'import sys; n = int(sys.argv[1]); print("".join(f"{i:<1023}\n" for i in range(n // 1024 + 1))[:n], end="")' "$1"; }

fill_tree() {
  "$tfs" mkdir -i 0 first
  "$tfs" mkdir -i 1 second
  "$tfs" mkdir -c 2 striped
  for number in $(seq 12); do echo "$number" >"striped/$number"; done
  "$tfs" setstripe -c 2 -S 64K first/wide
  text 300000 >first/wide
  "$tfs" setstripe -E 64K -L mdt -E -1 -c 2 -S 64K first/components
  text 150000 >first/components
  "$tfs" setstripe -E 64K -L mdt -E -1 -c 1 second/on_the_mdt
  text 1000 >second/on_the_mdt
  text 200000 >second/truncated
  truncate -s 70001 second/truncated
  echo end | dd of=second/sparse bs=1M seek=3 status=none
  echo moved >first/moving
  mv first/moving second/moved
  ln first/wide second/link_across_mdts
  ln -s ../first/wide second/symlink
  mkfifo first/fifo
  mknod first/device c 1 3
  touch -d 2001-02-03T04:05:06.789Z first/empty first/$'not utf-8 \xe9'
  echo gone >first/removed
  rm first/removed
  setfattr -n user.label -v value first/wide
  setfacl -m u:1234:r second/moved
  setfacl -d -m g:4321:rx second
  chown 1234:4321 first/components
  chmod 4751 first/components
}

# Leaves a lost target in the cluster configuration, and the record of a lost object on OST 1.
replace_ost1() {
  "$tfs" setstripe -i 1 -c 1 "$mnt/lost"
  echo lost >"$mnt/lost"
  sync "$mnt/lost"
  minicluster kill ost1
  "$build/tools/mkfs.trainfs" --fsname=trainfs --ost --replace --reformat --index=1 --mgsnode="$(mds_address)" "$cluster/ost1"
  minicluster start ost1
  until_true 60 mdt1_has_replacement
}
mdt1_has_replacement() { grep -q "OST0001 is up" <(sed -n '/is taking over/,$p' "$cluster/log/mdt1.log"); }

# Leaves a chain table, the marks of replicas, and replication settings in the cluster configuration.
replicate() {
  "$tfs" set_param copies=1 copies-share-nodes=1 chains-per-ost=1 "$mnt"
  "$tfs" ost maintenance 0 on "$mnt"
  for directory in first second; do
    "$tfs" setstripe --copies 2 -c 2 -S 64K "$mnt/tree/$directory/replicated"
    text 300000 >"$mnt/tree/$directory/replicated"
  done
}

# Leaves a split layout, a moved file, tiers and a rule. The heat and the atime of `read_at_random` are in the tiered tables.
relocate() {
  local number=0
  "$tfs" set_param qos-threshold-rr=100 "$mnt" # Otherwise the small OST 0 hardly ever gets a file.
  until [ $((++number)) -gt 1 ] && [ "$("$tfs" getstripe -i "$mnt/tree/first/extended")" = 0 ]; do
    rm -f "$mnt/tree/first/extended"
    text 70000 >"$mnt/tree/first/extended"
  done
  fallocate -l $(($(df -B1 --output=avail "$cluster/ost0" | tail -n 1) - 1000000)) "$cluster/ost0/ballast"
  until_true 60 is_extended
  rm "$cluster/ost0/ballast"
  "$tfs" migrate -q -o 1 "$mnt/tree/second/truncated"
  printf '[tiers]\nhot = "flash"\n[[rule]]\nname = "*.txt"\ntier = "hot"\n' >"$WORK/tiers.toml"
  "$tfs" tier load "$WORK/tiers.toml" "$mnt"
  cat "$mnt/tree/first/wide" >/dev/null
  truncate -s 1G "$mnt/read_at_random"
  touch -d 2001-02-03 "$mnt/read_at_random"
  until_true 60 has_random_reads
  sleep 25 # The client reports heat within 10 s, and the MDS logs it after 10 s more.
}
has_random_reads() {
  dd if="$mnt/read_at_random" of=/dev/null bs=4K skip=$((RANDOM * 7 + 9999)) count=1 iflag=direct status=none
  grep -Eq '^random_share=(1|0\.[1-9])' <(getfattr --absolute-names --only-values -n trainfs.heat "$mnt/read_at_random")
}
is_extended() {
  text 70000 >>"$mnt/tree/first/extended"
  [ "$(getfattr --absolute-names --only-values -n trainfs.layout "$mnt/tree/first/extended" | grep -c start=)" = 2 ]
}
is_being_moved() { ! "$tfs" migrate -q --dry-run -c 1 "$mnt/tree/first/wide" 2>/dev/null; }

# Leaves a key with every restriction, a revoked key and a rotated one.
issue_keys() {
  make_key limited --path /tree/second --read-only --uid 1234 --gid 4321 >/dev/null
  make_key revoked >/dev/null
  make_key rotated >/dev/null
  "$tfs" key revoke revoked "$mnt"
  "$tfs" key rotate rotated --grace 0 -o "$cluster/keys/rotated-again.key" "$mnt"
}

# Leaves shared objects with and without their source, and a snapshot by root.
share() {
  "$tfs" clone "$mnt/tree/first/components" "$mnt/tree/second/clone"
  text 100000 >"$mnt/tree/first/source"
  "$tfs" clone "$mnt/tree/first/source" "$mnt/tree/first/outlived"
  rm "$mnt/tree/first/source"
  "$tfs" snapshot create "$mnt/tree/second" kept
}

# Leaves a link, and in it a file in each state and a snapshot. The bucket is not part of the sample.
link_bucket() {
  local name linked=$mnt/linked
  for name in released restored dirty removed late; do put_object $name <(echo $name); done
  put_object large <(text 200000)
  put_object empty /dev/null
  bucket_settings='export = true' start_agent
  "$tfs" mkdir -i 0 "$linked"
  "$tfs" setstripe -E 64K -L mdt -E -1 -c 2 -S 64K "$linked"
  "$tfs" bucket link "$linked" corpus
  "$tfs" hsm_restore "$linked"/{restored,dirty,large}
  echo changed >>"$linked/dirty"
  for name in exported exported_and_released; do echo $name >"$linked/$name"; done
  "$tfs" bucket export "$linked"/exported{,_and_released}
  "$tfs" hsm_release "$linked"/{exported_and_released,released}
  "$tfs" snapshot create "$linked" kept
  delete_object removed
  put_object added <(echo added)
  # use_bucket then updates a version, adopts a file, and pins a clone.
  put_object restored <(echo restored)
  echo adopted >"$linked/.adopted"
  put_object .adopted "$linked/.adopted"
  "$tfs" clone "$linked/late" "$linked/.pinned"
}
# In a crashed sample, these commands are in the log of MDT0.
use_bucket() {
  "$tfs" bucket refresh "$mnt/linked"
  "$tfs" hsm_restore "$mnt/linked/late"
  echo changed >>"$mnt/linked/late"
  "$tfs" bucket export "$mnt/linked/late"
  "$tfs" hsm_release "$mnt/linked/late"
}

# Leaves the tree `trashed` in the trash, with each kind of record. It expires after a year, which is the longest time.
# The files avoid OST 0, which is so small that the MDS might purge them.
fill_trash() {
  local top=$mnt/trashed
  "$tfs" set_param trash=$((365 * 86400)) trash-min-age=0 "$mnt"
  "$tfs" mkdir -i 0 "$top"
  "$tfs" setstripe -i 1 -c 1 "$top"
  "$tfs" mkdir -i 1 "$top/remote"
  "$tfs" mkdir -c 2 "$top/striped"
  for number in $(seq 6); do echo "$number" >"$top/striped/$number"; done
  text 100000 >"$top/file"
  "$tfs" clone "$top/file" "$top/clone"
  ln "$top/file" "$top/remote/link"
  ln -s file "$top/symlink"
  "$tfs" setstripe -E 64K -L mdt -E -1 -c 1 "$top/on_the_mdt"
  echo small >"$top/on_the_mdt"
  setfattr -n user.label -v value "$top/file"
  setfacl -m u:1234:rx "$top/remote"
  "$tfs" mkdir -i 0 "$mnt/revived"
  "$tfs" mkdir -i 1 "$mnt/revived/remote"
  "$tfs" setstripe -i 1 -c 1 "$mnt/revived/file"
  echo revived >"$mnt/revived/file"
  find "$top" "$mnt/revived" -type f -exec sync {} +
  sleep 5 # MDT1 gets the parameters within two seconds.
  rm -r "$top"
  sync "$mnt"
}
# In a crashed sample, these commands are in the log of MDT0.
use_trash() {
  rm -r "$mnt/revived"
  sync "$mnt"
  "$tfs" trash restore "$mnt/revived" >/dev/null
}

# Leaves a resync cursor on both OSTs, and on OST 0 an owed mark with an epoch behind it. A crashed sample cannot use
# them, because its OSTs get new verifiers.
interrupt_resync() {
  local files=("$mnt"/resyncing/{000..299}) file
  "$tfs" mkdir -i 0 "$mnt/resyncing"
  "$tfs" setstripe --copies 2 -c 1 -i 0 "$mnt/resyncing"
  for file in "${files[@]}"; do echo old >"$file"; done
  sync "${files[@]}"
  await_settled # Open objects are resynced first, without a cursor.
  minicluster stop ost1
  text 32768 >"$WORK/new"
  for file in "${files[@]}"; do cat "$WORK/new" >"$file"; done
  sync "${files[@]}"
  await_settled
  "$tfs" set_param rebuild-rate=1 "$mnt"
  minicluster start ost1
  until_true 60 has_cursors
  minicluster stop ost1
  ! grep "resync finished" "$cluster/log/ost0.log" || fail "the resync has ended; run this script again"
  echo "behind the cursor" | dd of="${files[0]}" conv=notrunc,fsync status=none
  await_settled
  "$tfs" set_param rebuild-rate=200 "$mnt"
}
has_cursors() {
  [ "$(metric ost0 trainfs_ost_resync_objects_total)" -ge 100 ] || return
  python3 - "$cluster"/ost[01]/index/data.mdb <<'PYTHON'
import pathlib, re, sys
sys.exit(not all(re.search(rb"(?s)\xff\xff....r\x01", pathlib.Path(path).read_bytes()) for path in sys.argv[1:]))
PYTHON
}

# Leaves a session record of version 5 with one open file. The process must outlive the MDS, or its session ends.
start_idle_session() {
  local key
  key=$(make_key idler)
  TRAINFS_KEY=$key /usr/bin/python3 -c '
import sys, time, trainfs
volume = trainfs.Volume([sys.argv[1]], "trainfs").mount()
file = volume.fopen("read_at_random")
time.sleep(240)' "$(mds_address)" &
  idler=$!
  until_true 60 has_idle_session
}
has_idle_session() { grep -Eq '"idle": ?true' <("$tfs" clients --json "$mnt"); }

# Leaves TreeOps that make and delete snapshots in the log of MDT0, after its last checkpoint. The totals of one more
# directory go from MDT0 to MDT1 and back meanwhile, so MDT0 also logs the commands that pass, acknowledge and receive them.
log_tree_steps() {
  "$tfs" mkdir -i 0 "$mnt/counted"
  "$tfs" mkdir -i 1 "$mnt/counted/remote"
  "$tfs" mkdir -i 0 "$mnt/counted/remote/back"
  "$tfs" mkdir -i 0 "$mnt/paged"
  "$tfs" mkdir -i 0 "$mnt/paged/below"
  "$tfs" mkdir -i 0 "$mnt/paged/below/empty"
  echo plain >"$mnt/paged/plain"
  echo linked >"$mnt/paged/file"
  ln "$mnt/paged/file" "$mnt/paged/below/link"
  sync "$mnt/paged/plain" "$mnt/paged/file"
  "$tfs" mkdir -i 0 "$mnt/reserving"
  "$tfs" setstripe -p flash "$mnt/reserving"
  reserve_numbers
  cp "$cluster/mds0/mdt/checkpoint" "$WORK/checkpoint"
  until_true 60 provokes_checkpoint # The next one is then five seconds away.
  cp "$cluster/mds0/mdt/checkpoint" "$WORK/checkpoint"
  use_bucket &
  local using=$!
  use_trash &
  local restoring=$!
  "$tfs" mkdir -i 0 "$mnt/counted/remote/back/new"
  for name in deleted last; do "$tfs" snapshot create "$mnt/paged" $name; done
  "$tfs" snapshot delete "$mnt/paged" deleted
  pin_snapshot # While the totals travel, because the crash must come before the next checkpoint.
  until_true 60 totals_match counted '"directories": ?4\b'
  wait $using
  wait $restoring
}
# Leaves a batch with each kind of change of write-behind in the log of MDT0. It takes the hold of `held`.
log_queued_tree() {
  python3 - "$mnt/held" <<'PYTHON'
import os, sys
from async_dirops import requests, take_hold
top = sys.argv[1]
take_hold(top)
kinds = "create", "link", "unlink", "rename"
before = [requests(top, kind) for kind in kinds]
os.makedirs(f"{top}/queued/gone")
os.rmdir(f"{top}/queued/gone")
os.symlink("target", f"{top}/queued/link")
os.symlink("replaced", f"{top}/queued/renamed")
os.symlink("kept", f"{top}/draft")
os.link(f"{top}/draft", f"{top}/second", follow_symlinks=False)
os.unlink(f"{top}/draft")
os.rename(f"{top}/second", f"{top}/queued/renamed")
open(f"{top}/folded", "x").close()
os.chmod(f"{top}/queued", 0o751)
os.fsync(os.open(f"{top}/queued", os.O_RDONLY))
if [requests(top, kind) for kind in kinds] != before:
    sys.exit("the tree was not queued; run this script again")
PYTHON
}
# Leaves the pin of a mounted snapshot on MDT0, and its command in the log. crash_snapshot_mount ends its client.
pin_snapshot() {
  mount_snapshot /paged/.snapshots/last "$WORK/pinned" "key=$cluster/keys/admin.key"
  pinning=("$(mount_detail "$WORK/pinned" supervisor_pid)" "$(mount_detail "$WORK/pinned" client_pid)")
}
crash_snapshot_mount() {
  kill -KILL "${pinning[@]}"
  umount -l "$WORK/pinned"
}
# Leaves an object record in the mark log of both OSTs. The next transaction of an index would take it over.
log_small_replica() {
  "$tfs" setstripe --copies 2 -c 1 "$mnt/small_replica"
  echo logged | dd of="$mnt/small_replica" conv=notrunc,fsync status=none
}
has_same_checkpoint() { cmp -s "$cluster/mds0/mdt/checkpoint" "$WORK/checkpoint"; }
# While the hold lasts, a checkpoint has a range of reserved numbers, of which some are used.
reserve_numbers() { python3 -c 'import sys, async_dirops; async_dirops.take_hold(sys.argv[1])' "$mnt/reserving"; }
provokes_checkpoint() { reserve_numbers && touch "$mnt/paged" && ! has_same_checkpoint; }

mkdir -p "$cluster/ost0"
mount -t tmpfs -o size=64m small "$cluster/ost0"
trap 'minicluster down; [ -n "$upgraded" ] || stop_bucket_server' EXIT
[ -n "$upgraded" ] || start_bucket_server versioned
if [ -n "$upgraded" ]; then up_options=(--feature-level 0); else up_options=(--auth --queued-renames --metrics); fi
minicluster up --mdts 2 --osts 2 --mount "$mnt" -o async_dirops "${up_options[@]}" >/dev/null
until_true 60 "$tfs" mkdir -i 1 "$mnt/tree"
"$tfs" changelog_register -u indexer "$mnt" >/dev/null
"$tfs" pool new flash "$mnt"
"$tfs" pool add flash OST0001 "$mnt"
"$tfs" setquota -u 1234 -I 777 "$mnt"
[ -n "$upgraded" ] || replace_ost1
(cd "$mnt/tree" && fill_tree)
[ -n "$upgraded" ] || replicate
[ -n "$upgraded" ] || relocate
[ -n "$upgraded" ] || issue_keys
[ -n "$upgraded" ] || share
[ -n "$upgraded" ] || link_bucket
[ -n "$upgraded" ] || [ "$ending" = crashed ] || use_bucket
[ -n "$upgraded" ] || fill_trash
[ -n "$upgraded" ] || [ "$ending" = crashed ] || use_trash
find "$mnt/tree" -type f -exec sync {} +
python3 "$ROOT/test/samples/list_tree.py" "$mnt/tree" >"$cluster/tree"
[ -n "$upgraded" ] || until_true 60 totals_match tree '"settled": ?true'
[ -n "$upgraded" ] || [ "$ending" = crashed ] || interrupt_resync
if [ "$ending" = crashed ]; then
  [ -n "$upgraded" ] || start_idle_session
  [ -n "$upgraded" ] || log_tree_steps
  # The client dies with a file that it is writing and one that it has unlinked.
  exec 8>"$mnt/being_written" 9>"$mnt/unlinked"
  echo orphan >&9
  rm "$mnt/unlinked"
  sync "$mnt"
  echo synced >&8
  sync "$mnt/being_written"
  # It also holds a directory, and has reserved inode numbers.
  "$tfs" mkdir -i 0 "$mnt/held"
  "$tfs" setstripe -p flash "$mnt/held" # A tier rule by name would prevent the hold.
  [ -n "$upgraded" ] || log_queued_tree
  if [ -z "$upgraded" ]; then # And it is moving a file.
    "$tfs" migrate -q -W 1K -c 1 "$mnt/tree/first/wide" &
    until_true 60 is_being_moved
  fi
  [ -n "$upgraded" ] || log_small_replica
fi
[ -z "$upgraded" ] || "$tfs" upgrade "$mnt"
[ -z "$upgraded" ] || until_true 60 totals_match tree .
if [ "$ending" = crashed ]; then
  for name in mds0 mdt1 ost0 ost1 client0; do minicluster kill "$name"; done
  exec 8>&- 9>&-
  [ -n "$upgraded" ] || kill -KILL "$idler"
  [ -n "$upgraded" ] || crash_snapshot_mount
  [ -n "$upgraded" ] || has_same_checkpoint || fail "a checkpoint came before the crash; run this script again"
fi
minicluster down
[ -n "$upgraded" ] || stop_bucket_server
trap - EXIT

python3 - "$cluster/minicluster.json" <<'PYTHON'
import json, sys
nodes = json.load(open(sys.argv[1]))["nodes"]
servers = {name: node for name, node in nodes.items() if node["kind"] not in ("client", "agent")}
json.dump({"nodes": servers}, open(sys.argv[1], "w"))
PYTHON
# The log segments are mostly zeros.
cp -a --sparse=always "$cluster" "$WORK/packed"
tar -C "$WORK/packed" --format=posix --sparse --numeric-owner -c minicluster.json keys tree mds0 mdt1 ost0 ost1 | gzip -9 >"$sample"
umount "$cluster/ost0"
rm -r "$WORK"
ls -l "$sample"
