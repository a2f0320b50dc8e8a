# Pools: files go to the OSTs of the pool that their layout names, whichever MDT places them; a pool that is not there is
# refused to setstripe, and none to files that ask for it later.
. "$ROOT/test/cluster/lib.sh"
cluster_without copies layout keys # It reads the one OST of a file from getstripe, and checks the rule for root without keys.
cluster_without write-behind # A held directory uses the layouts of its grant for up to 5 s after a change of the pool.
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
up_options=(--mdts 2)
start_cluster 4
await_osts_of_mdt1 0 1 2 3

refused() { # refused WORDS COMMAND...
  local words=$1 said
  shift
  said=$("$@" 2>&1) && fail "$* was done"
  [[ $said == *"$words"* ]] || fail "$*: $said"
}
# The OSTs that the files have objects on, or will have.
osts_of() { for file; do "$tfs" getstripe -q "$file" | awk '$2 ~ /^[0-9]+$/ {print $1}' || exit; done | sort -un | xargs; }

mkdir "$mnt/fast"
refused "pool 'flash' does not exist" "$tfs" setstripe -p flash "$mnt/fast"
refused "no such pool 'flash'" "$tfs" pool list flash "$mnt"
refused "does not exist" "$tfs" pool add flash OST0001 "$mnt"
"$tfs" pool new flash "$mnt"
refused "already exists" "$tfs" pool_new trainfs.flash "$mnt"
refused "pool 'flash' has no OSTs" "$tfs" setstripe -p flash "$mnt/file"
[ ! -e "$mnt/file" ] || fail "a file without its layout stayed"
refused "there is no trainfs-OST0007" "$tfs" pool add flash 'OST[1-7/6]' "$mnt"
"$tfs" pool_add trainfs.flash 'OST[1-3/2]' "$mnt"
expect "Pools from trainfs:
trainfs.flash" "$tfs" pool_list "$mnt"
expect "Pool: trainfs.flash
trainfs-OST0001_UUID
trainfs-OST0003_UUID" "$tfs" pool list trainfs.flash "$mnt"
refused "only root" setpriv --reuid=65534 --clear-groups "$tfs" pool destroy flash "$mnt"

"$tfs" setstripe -p flash "$mnt/fast"
refused "does not contain OST 2" "$tfs" setstripe -p flash -i 2 "$mnt/fast"
touch "$mnt/fast"/{1..8}
expect "1 3" osts_of "$mnt/fast"/*
expect "$mnt/fast" "$tfs" find "$mnt" -maxdepth 1 -pool flash
expect "trainfs-OST0001_UUID trainfs-OST0003_UUID" sh -c "'$tfs' df -o -N -p flash --output=source '$mnt' | xargs"

# The other MDT has heard of it when the command returns.
"$tfs" mkdir -i 1 "$mnt/there"
"$tfs" setstripe -p flash -c -1 "$mnt/there"
echo x >"$mnt/there/f"
expect "1 3" osts_of "$mnt/there/f"
"$tfs" pool remove flash OST0003 "$mnt"
touch "$mnt/there/g"
expect 1 osts_of "$mnt/there/g"

# Also if it has yet to find the new leader of MDT0.
lacks_ost2() { "$tfs" pool list flash "$mnt" >members && ! grep -q OST0002 members; }
"$tfs" pool add flash OST0002 "$mnt"
freeze mdt1
restart mds
"$tfs" pool remove flash OST0002 "$mnt" &
removal=$!
until_true 60 lacks_ost2
thaw
wait $removal
echo x >"$mnt/there/h"
expect 1 osts_of "$mnt/there/h"

# After a restart as well, and also while nobody serves the pool: the first write waits.
restart mds mdt1
minicluster stop ost1
writers=()
for dir in fast there; do
  touch "$mnt/$dir/late"
  expect "" osts_of "$mnt/$dir/late"
  echo x >"$mnt/$dir/late" &
  writers+=($!)
done
for writer in "${writers[@]}"; do until_true 60 is_blocked "$writer"; done
[ "$(jobs -r | wc -l)" = 2 ] || fail "a write did not wait for the pool"
minicluster start ost1
for writer in "${writers[@]}"; do wait "$writer" || fail "a write that waited for the pool failed"; done
expect 1 osts_of "$mnt"/*/late

# What its files do without it.
refused "remove its OSTs first" "$tfs" pool destroy flash "$mnt"
"$tfs" pool remove flash trainfs-OST0001_UUID "$mnt"
"$tfs" pool destroy flash "$mnt"
touch "$mnt/fast"/any{1..8}
expect "0 1 2 3" osts_of "$mnt/fast"/any*
