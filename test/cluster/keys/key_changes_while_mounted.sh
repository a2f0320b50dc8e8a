# With three replicas and two MDTs, keys are enabled, required and rotated, and so is the authority. A job on one mount
# sees no error. The full form also does this while a replica is down, and across a failover.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It starts without keys, and hands them to each node.
# shellcheck source=test/lib/harness/keys.sh
. "$ROOT/test/lib/harness/keys.sh"
up_options=(--mds 3 --mdts 2)
start_cluster --manager 1
source=$(cluster_source) made=$WORK/made
"$tfs" mkdir -i 1 "$mnt/far"
head -c 300000 /dev/urandom >data

job() {
  local round=0
  until [ -e finished ]; do
    for file in "$mnt/file$((round % 4))" "$mnt/far/file$((round % 4))"; do
      dd if=data of="$file" bs=1M conv=fsync status=none
      dd if="$file" bs=1M iflag=direct status=none | cmp data
    done
    echo $((++round)) >rounds.new
    mv rounds.new rounds
    sleep 0.1
  done
}
job &
job_pid=$!
at_exit+=("kill $job_pid")

deliver() { # ROLE FILE: as an administrator copies it to the nodes
  cp -p "$made/$2" "$cluster/keys/$1.d/new"
  mv "$cluster/keys/$1.d/new" "$cluster/keys/$1.d/$2"
}
status_has() { grep -q -- "$1" <("$tfs" auth status "$source"); }
count_in_status() { grep -c -- "$1" <("$tfs" auth status "$source"); }
quietly() { "$@" >/dev/null 2>&1; }

echo "-- enable"
expect off json .mode "$tfs" auth status --json "$source"
refused 22 "run 'tfs auth enable' first" "$tfs" key create early "$source"
"$tfs" auth enable --key-dir "$made" "$source" | tee said
for lacking in "MDT0001 .* looks for $cluster/keys/server.d/" "OST0000" "trainfs-manager.* looks for" "client .*:$mnt "; do
  grep -q "$lacking" said || fail "'$lacking' is not listed"
done
checksums=$(md5sum "$made"/*)
"$tfs" auth enable --key-dir "$made" "$source" >/dev/null
expect "$checksums" md5sum "$made"/*
refused 1 "lock yourself out" "$tfs" auth require "$source"
# Root administers with only a client key, and with an admin key it reaches an MDS that has none.
mkdir only
cp -p "$made/trainfs.key" only
TRAINFS_KEY_DIR=$WORK/only "$tfs" pool new flash "$mnt"
export TRAINFS_KEY=$made/trainfs.admin.key
expect_soon "[]" json .unreachable "$tfs" auth status --json "$source"
refused 16 "some nodes have no key" "$tfs" auth require "$source"

echo "-- require"
deliver server trainfs.server.key
deliver client trainfs.key
deliver admin trainfs.admin.key
until_true 60 quietly "$tfs" auth require "$source"
expect_soon 4 count_in_status ": required, key"
refused 1 "access denied" env -u TRAINFS_KEY "$tfs" key list "$source"
refused 16 "add --force" "$tfs" auth enable "$source"
[ "$TRAINFS_FORM" = short ] || "$tfs" auth encrypt on "$source"

echo "-- rotate"
if [ "$TRAINFS_FORM" = full ]; then
  follower=mds0
  [ "$(await_leader)" != mds0 ] || follower=mds1
  minicluster stop "$follower"
fi
old_admin=$WORK/old.key
cp -p "$TRAINFS_KEY" "$old_admin"
"$tfs" key rotate --authority "$source"
refused 16 "neither rotated nor revoked" "$tfs" key rotate --authority --finish "$source"
"$tfs" key rotate admin -o "$TRAINFS_KEY" "$source"
"$tfs" key rotate server -o "$made/trainfs.server.key" "$source"
"$tfs" key rotate client -o "$made/trainfs.key" "$source"
until_true 60 status_has "client .* uses generation 1 of the key 'client'"
refused 16 "would lock out" "$tfs" key rotate client -o "$made/trainfs.key" "$source"
refused 16 "still on the old authority" "$tfs" key rotate --authority --finish "$source"
deliver server trainfs.server.key
deliver client trainfs.key
deliver admin trainfs.admin.key
if [ "$TRAINFS_FORM" = full ]; then
  up_to_date() { ! status_has "older generation"; }
  until_true 60 up_to_date
  refused 16 "cannot rejoin" "$tfs" key rotate --authority --finish "$source"
  minicluster start "$follower"
fi
until_true 60 quietly "$tfs" key rotate --authority --finish "$source"
# A crash returns a store to its last checkpoint, which must have the new authority.
crashed=mds2
[ "$(await_leader)" != mds2 ] || crashed=mds1
minicluster kill "$crashed"
minicluster start "$crashed"
expect_soon "[]" json .unreachable "$tfs" auth status --json "$source"
refused 1 "access denied" "$tfs" --key "$old_admin" key list "$source"

# Every replica still follows the leader, and can take over.
until_true 60 "$tfs" mds transfer "$source"
make_key late >/dev/null
if [ "$TRAINFS_FORM" = full ]; then
  echo "-- failover"
  # Each key is issued once, even if its request is repeated.
  for i in $(seq 150); do make_key "pod$i" >/dev/null 2>>errors || exit; done &
  creating=$!
  until_true 60 test -e "$cluster/keys/pod10.key"
  killed=$(await_leader)
  minicluster kill "$killed"
  wait "$creating" || fail "$(tail -n 1 errors)"
  minicluster start "$killed"
  expect 150 grep -c "^pod.* valid " <("$tfs" key list "$source")
  restart mds0 mds1 mds2 mdt1 ost0
  "$tfs" auth encrypt off "$source"
fi
expect_soon "[] []" json '.without_key .unreachable' "$tfs" auth status --json "$source"

reached=$(cat rounds)
has_advanced() { [ "$(cat rounds)" -gt $((reached + 1)) ] 2>/dev/null || ! kill -0 "$job_pid"; }
until_true 60 has_advanced
touch finished
wait "$job_pid" || fail "the job saw an error"
at_exit=()
evicted_nobody
