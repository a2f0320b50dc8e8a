# Keys from mkfs to revocation: what `tfs key` issues, what it refuses, and the way back in without an admin key.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It decides which program gets which key.
# shellcheck source=test/lib/harness/keys.sh
. "$ROOT/test/lib/harness/keys.sh"
mkfs=$build/tools/mkfs.trainfs

echo "-- mkfs"
mkdir mdt other
refused 2 "only to the first MDT" "$mkfs" --fsname=fs --ost --index=0 --mgsnode=127.0.0.1 --auth mdt
refused 2 "only to the first MDT" "$mkfs" --fsname=fs --mdt --replica --auth mdt
refused 2 "only to the first MDT" "$mkfs" --fsname=fs --mdt --index=1 --mgsnode=127.0.0.1 --auth mdt
refused 2 "requires feature level 6" "$mkfs" --fsname=fs --mdt --mgs --feature-level=5 --auth mdt
refused 2 "requires --auth" "$mkfs" --fsname=fs --mdt --mgs --key-dir=made mdt
"$mkfs" -n --fsname=trainfs --mdt --mgs --auth --key-dir=made mdt >/dev/null
[ ! -e made ] || fail "a dry run created the key directory"
"$mkfs" --fsname=trainfs --mdt --mgs --auth --key-dir=made mdt >/dev/null
expect "600 600 600" xargs <<<"$(stat -c %a made/trainfs{,.admin,.server}.key)"
refused 1 "exists already" "$mkfs" --fsname=trainfs --mdt --mgs --auth --key-dir=made other
expect "" ls other

up_options=(--auth)
start_cluster 1
source=$(cluster_source)
expect "" find "$cluster/mds0/mdt" -perm /077
expect "required False" json '.mode .encrypt_data' "$tfs" auth status --json "$mnt"
"$tfs" auth encrypt on "$mnt"
expect True json .encrypt_data "$tfs" auth status --json "$mnt"

echo "-- create"
mkdir -p "$mnt/home/alice"
ln -s home/alice "$mnt/link"
"$tfs" key create alice --uid 2001 --gid 3001 --groups 7,5 --path "$mnt/link/" --read-only --expires 2099-01-31T12:00+01:00
expect 600 stat -c %a alice.key
expect '/home/alice 2001 3001 [5, 7] True 2099-01-31T11:00:00Z' \
  json '.path .uid .gid .groups .read_only .expires' "$tfs" key show --json alice.key
expect /home json .path "$tfs" key show --json "$(make_key home --path //home/./)"
before=$("$tfs" key list "$source")
refused 17 "alice.key exists already" "$tfs" key create alice "$source"
refused 17 "a valid key named 'alice' exists" "$tfs" key create alice -o second.key "$source"
refused 2 "cannot write" "$tfs" key create bob -o missing/bob.key "$source"
refused 2 "cannot limit the key" "$tfs" key create bob --path /nowhere "$source"
refused 40 "symbolic link" "$tfs" key create bob --path /link "$source"
refused 4 "the path is empty" "$tfs" key create bob --path "" "$source"
refused 4 "given twice" "$tfs" key create bob --path /home --path / "$source"
refused 4 "not in the future" "$tfs" key create bob --expires 2001-01-01 "$source"
refused 4 "only a client key" "$tfs" key create bob --role admin --read-only "$source"
refused 4 "user 0" "$tfs" key create bob --uid root "$source"
refused 4 "the name of a key" "$tfs" key create ../bob "$source"
refused 22 "is reserved" "$tfs" key create mdt0 "$source"
refused 4 "rotate --authority --finish" "$tfs" key rotate
expect "$before" "$tfs" key list "$source"

echo "-- which key tfs uses"
refused 1 "access denied.*found no key.*--key FILE" env -u TRAINFS_KEY "$tfs" key list "$source"
refused 1 "only an admin key.*client key 'client'" env -u TRAINFS_KEY "$tfs" key list "$mnt"
refused 1 "only an admin key.*client key 'alice'" "$tfs" key list "$source" --key alice.key
refused 1 "access denied" "$tfs" --key=made/trainfs.admin.key key list "$source"
refused 4 "missing.key" "$tfs" --key missing.key df "$mnt"
expect "$before" env -u TRAINFS_KEY TRAINFS_KEY_DIR="$cluster/keys" "$tfs" key list "$source"

echo "-- revoke"
short=$(make_expiring_key short)
minicluster mount "$WORK/home" -o "key=$cluster/keys/home.key"
sessions() { [ "$("$tfs" clients "$source" | grep -c ":$WORK/home$")" = "$1" ]; }
sessions 1 || fail "the mount has no session"
refused 2 "nothing was revoked" "$tfs" key revoke home typo "$source"
"$tfs" key revoke home alice "$source"
ending() { ! grep -q " connected .*:$WORK/home$" <("$tfs" clients "$source"); }
until_true 60 ending
[ "$TRAINFS_FORM" = short ] || until_true 60 sessions 0
minicluster kill client1
expect "the key 'alice' was revoked already" "$tfs" key revoke alice "$source"
"$tfs" key create alice -o new.key "$source"
"$tfs" --key new.key osts "$mnt" >/dev/null
refused 1 "has been revoked" "$tfs" --key alice.key key list "$source"
refused 17 "holds another key" "$tfs" key rotate alice -o alice.key "$source"

echo "-- expiry"
is_listed() { grep -Eq "^$1 " <("$tfs" key list "$source"); }
until_true 60 is_listed "short +client +expired"
refused 1 "expired" "$tfs" --key "$short" key list "$source"
refused 22 "renew it with --expires" "$tfs" key rotate short -o "$short" "$source"
"$tfs" key rotate short -o "$short" --expires 1h "$source"
"$tfs" --key "$short" osts "$mnt" >/dev/null

echo "-- the last admin key"
refused 16 "no valid server key would remain" "$tfs" key revoke server "$source"
grep -q '"event":"refused".*KeyService.revoke.*no valid server key' "$cluster/log/mds0.log" || fail "the audit log lacks the failure"
"$tfs" key create spare --role server --expires 3d "$source"
grep -q "server key 'spare'" <("$tfs" health "$source") || fail "tfs health does not mention the key that expires"
refused 16 "no valid admin key would remain" "$tfs" key revoke admin "$source"
"$tfs" key revoke --force admin "$source"
refused 1 "has been revoked" "$tfs" key list "$source"
refused 1 "only the replicas of MDT0000" "$mkfs" --rescue-key rescue.key "$cluster/ost0"
"$mkfs" --rescue-key rescue.key "$cluster/mds0"
"$tfs" --key rescue.key key create admin --role admin "$source"
TRAINFS_KEY=admin.key is_listed "admin +admin +valid" || fail "the new admin key does not work"
! grep -r -e "PRIVATE KEY" -e "$(grep -A1 'BEGIN.*PRIVATE' admin.key | tail -1)" "$cluster/log" || fail "a key is in a log"
