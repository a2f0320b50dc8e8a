# Targets that earlier releases wrote (test/samples), cleanly stopped and crashed, open with all their contents, and
# can be upgraded. Without arguments this runs itself for each sample. The short form takes every crashed one,
# and the clean ones of the releases and of the newest level.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # Each sample has its own shape.
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"

if [ $# = 0 ]; then
  unshare --net true || skip "this machine does not allow network namespaces"
  [ -e /dev/fuse ] || skip "there is no /dev/fuse"
  run_samples() {
    local sample
    for sample in "$@"; do
      mkdir "$WORK/${sample##*/}"
      WORK=$WORK/${sample##*/} bash "$0" "$sample" || fail "$sample"
    done
  }
  # A sample spends most of its time waiting: for tfs fsck, and a crashed one also for the lease of its dead client.
  jobs=() status=0
  for sample in "$ROOT"/test/samples/*-crashed.tar.gz; do
    run_samples "$sample" &
    jobs+=($!)
  done
  clean=("$ROOT"/test/samples/*-clean.tar.gz)
  [ "$TRAINFS_FORM" = full ] || clean=("$ROOT"/test/samples/{896d7b4,level7,level13,level18}-clean.tar.gz)
  for ((first = 0; first < ${#clean[@]}; first += 2)); do
    run_samples "${clean[@]:first:2}" &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job" || status=1; done
  exit $status
fi

# The targets store the addresses that their servers had, which may be those of another test now.
in_own_network "$0" "$@"
cd "$WORK"
mkdir "$cluster"
tar -C "$cluster" --numeric-owner -xpzf "$1"
name=${1##*/}
level=0
[[ ! $name =~ ^level([0-9]+)- ]] || level=${BASH_REMATCH[1]}
filled_at=$level # The level whose features the sample uses.
[[ $name != *-upgraded-* ]] || filled_at=0

has_tiered_tables() {
  local file=$mnt/read_at_random seconds
  seconds=$(($(stat -c '%X - %Z' "$file")))
  ((seconds >= 0 && seconds < 120)) || fail "$name: the access time is lost"
  grep -Eq '^random_share=(1|0\.[1-9])' <(getfattr --absolute-names --only-values -n trainfs.heat "$file") ||
    fail "$name: the heat is lost"
}

has_idle_session() {
  "$tfs" clients --json "$mnt" |
    python3 -c 'import json, sys; sys.exit([each["open_files"] for each in json.load(sys.stdin) if each["idle"]] != [1])' ||
    fail "$name: the idle session or its open file is lost"
}

chains_are_healthy() { grep -Eq '"chains": ?\[\]' <("$tfs" chain list --json "$mnt"); }
continues_resync() {
  local file
  until_true 60 chains_are_healthy
  (($(metric ost0 trainfs_ost_resyncs_continued_total) > 0)) || fail "$name: the resync has started over"
  for file in "$mnt"/resyncing/{000,001,299}; do
    cmp "$(replicas_of "$file" ost0)" "$(replicas_of "$file" ost1)" || fail "$name: the replicas of $file differ"
  done
}

# There is no agent, so this must not read a released file.
has_bucket_files() (
  cd "$mnt/linked"
  grep -q s3://bucket/ <("$tfs" bucket status --json "$mnt" || true) || fail "$name: the link is lost"
  expect "added 13
dirty 11
empty 9
exported 9
exported_and_released 13
large 9
late 13
released 13
restored 9
.snapshots/kept/removed 13" bucket_flags -- * .snapshots/kept/removed
  expect $'restored\ndirty\nchanged\nexported' cat restored dirty exported
  expect $'9\n13' stat -c %s released late
  expect 1 grep -c '^195 ' large
  [ "$filled_at" -lt 15 ] || expect $'.adopted 9\n.pinned 9' bucket_flags .adopted .pinned
)
bucket_flags() {
  "$tfs" hsm_state --json "$@" | python3 -c 'import json, sys; [print(each["path"], each["flags"]) for each in map(json.loads, sys.stdin)]'
}

# The trash keeps nothing for over a year. An older sample shows that its records can expire, also during a restore.
restores_from_trash() {
  if (($(date +%s) - $(stat -c %Y "$cluster/tree") > 364 * 86400)); then
    "$tfs" trash restore "$mnt/trashed" >/dev/null 2>&1 || true
    return
  fi
  "$tfs" trash restore "$mnt/trashed" >/dev/null || fail "$name: the tree in the trash cannot be restored"
  expect "$(seq 6)" cat "$mnt"/trashed/striped/{1..6}
  expect "2 100000" stat -c '%h %s' "$mnt/trashed/remote/link"
  expect 1 grep -c '^96 ' "$mnt/trashed/clone"
  cmp "$mnt/trashed/symlink" "$mnt/trashed/clone"
  expect small cat "$mnt/trashed/on_the_mdt"
  expect value getfattr --absolute-names --only-values -n user.label "$mnt/trashed/file"
  grep -qx user:1234:r-x <(getfacl -np "$mnt/trashed/remote") || fail "$name: the ACL in the trash is lost"
}

has_its_contents() {
  python3 "$ROOT/test/samples/list_tree.py" "$mnt/tree" >found
  diff "$cluster/tree" found || fail "$name: the tree differs"
  grep -q OST0001 <("$tfs" pool list flash "$mnt") || fail "$name: the pool is lost"
  grep -qw 777 <("$tfs" quota -u 1234 "$mnt") || fail "$name: the quota is lost"
  "$tfs" changelog "$mnt" >/dev/null # It can be empty: the MDS deregisters a user that has been idle for 30 days.
  [[ $name != *-crashed.* ]] || expect synced cat "$mnt/being_written"
  [ "$filled_at" -lt 7 ] || expect "" "$tfs" snapshot diff "$mnt/tree/second" kept
  if [ "$filled_at" -ge 9 ] && [[ $name == *-crashed.* ]]; then
    expect last ls -A "$mnt/paged/.snapshots"
    expect "" "$tfs" snapshot diff "$mnt/paged" last
    expect linked cat "$mnt/paged/.snapshots/last/below/link"
  fi
  if [ "$filled_at" -ge 11 ] && [[ $name == *-crashed.* ]]; then
    [ "$filled_at" -ge 16 ] || expect link ls -A "$mnt/held/queued"
    [ "$filled_at" -lt 16 ] || expect $'link 1 target\nrenamed 1 kept' sort <(find "$mnt/held/queued" -mindepth 1 -printf '%f %n %l\n')
    expect target readlink "$mnt/held/queued/link"
    expect 751 stat -c %a "$mnt/held/queued"
    [ "$filled_at" -lt 16 ] || expect 0 stat -c %s "$mnt/held/folded"
    [ "$filled_at" -lt 16 ] || expect logged cat "$mnt/small_replica"
  fi
  [ "$level" -lt 12 ] || until_true 60 totals_match tree . # tfs fsck checks their values.
  if [ "$filled_at" -ge 12 ]; then
    has_tiered_tables
    [[ $name != *-crashed.* ]] || until_true 60 totals_match counted '"directories": ?4\b'
  fi
  [ "$filled_at" -lt 13 ] || has_bucket_files
  [ "$filled_at" -lt 17 ] || expect revived cat "$mnt/revived/file"
  expect "write-behind=$((filled_at >= 11))" "$tfs" get_param write-behind "$mnt"
  [ "$filled_at" -lt 16 ] || expect queued-renames=1 "$tfs" get_param queued-renames "$mnt"
  "$tfs" fsck "$mnt" >checked 2>&1 || fail "$name: $(cat checked)"
}

keys_keep_their_rights() {
  local name
  for name in revoked rotated; do
    fails_with "has been $name" "$tfs" --key "$cluster/keys/$name.key" health "$(cluster_source)"
  done
  "$tfs" --key "$cluster/keys/rotated-again.key" df "$mnt" >/dev/null
  minicluster mount "$WORK/limited" -o "key=$cluster/keys/limited.key" >/dev/null
  expect moved cat "$WORK/limited/moved"
  fails_with "Read-only file system" touch "$WORK/limited/new"
}

[ ! -e "$cluster/keys/admin.key" ] || export TRAINFS_KEY=$cluster/keys/admin.key
start_cluster 2
until_true 60 all_servers_up
until_true 60 levels_are "$level/$level $level/$level"
if [ "$filled_at" -ge 12 ]; then
  if [[ $name == *-crashed.* ]]; then has_idle_session; else continues_resync; fi
fi
# Mutations on both MDTs evict the dead client.
mkdir "$mnt/new"
chmod 755 "$mnt/tree" &
chmod 755 "$mnt/tree/first"
wait $!
if [ -e "$mnt/lost" ]; then
  fails_with "Input/output error" cat "$mnt/lost"
  fails_with "has been replaced" "$tfs" ost found 1 "$mnt"
  rm "$mnt/lost"
fi
has_its_contents
[ "$filled_at" -lt 17 ] || restores_from_trash
[ -z "${TRAINFS_KEY:-}" ] || keys_keep_their_rights

# The idle session of the dead process would block a higher level for minutes.
[ "$filled_at" -lt 12 ] || [[ $name != *-crashed.* ]] || "$tfs" clients evict "$(grep -Eom1 '[^ "]+:python3\[[0-9]+\]' <("$tfs" clients --json "$mnt"))" "$mnt"
"$tfs" upgrade "$mnt" >/dev/null
until_true 60 levels_are "$newest $newest"
echo written >"$mnt/new/file"
minicluster remount "$mnt"
has_its_contents
expect written cat "$mnt/new/file"
expect "" find "$cluster" -name data.damaged
