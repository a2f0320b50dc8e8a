# A restore obeys quotas. The same command continues after EDQUOT, and after tfs, the client or the leader has died.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
up_options=(--mdts 2)
start_with_trash 2
home=$mnt/home tree=$mnt/home/tree
"$tfs" mkdir -i 0 "$home"
chown 2001:3001 "$home"
"$tfs" project -s -p 7 "$home"

echo "-- quotas"
as_user mkdir -p "$tree"/{a,b}
as_user touch "$tree"/{a,b}/{1..300} # more than one command of the MDS restores
as_user dd if=/dev/urandom of="$tree/b/data" bs=1M count=3 conv=fsync status=none
describe "$tree" >before
used_inodes() { used "$1" | cut -d' ' -f1; }
expect_soon 605 used_inodes "-u 2001"
whole=$(used "-u 2001")
for limit in "-u 2001 -I 550" "-p 7 -B 1M"; do
  read -r kind id _ <<<"$limit"
  as_user rm -r "$tree"
  expect_soon 1 used_inodes "$kind $id"
  # shellcheck disable=SC2086 # several words
  "$tfs" setquota $limit "$mnt"
  refused 122 "quota exceeded.*same command again.*with --id" user_tfs trash restore "$tree"
  read -r inodes bytes <<<"$(used "$kind $id")"
  if [ "$kind" = -u ]; then ((inodes <= 550)); else ((bytes <= 1 << 20)); fi || fail "$inodes inodes and $bytes bytes exceed $limit"
  "$tfs" setquota "$kind" "$id" -I 0 -B 0 "$mnt"
  user_tfs trash restore "$tree"
  equals "$tree" before
  expect_soon "$whole" used "$kind $id"
done

echo "-- its owner restores a read-only directory"
"$tfs" rm -r "$tree/a"
as_user chmod 555 "$tree/b"
describe "$tree/b" >before
rm -r "$tree/b"
trash_tfs=user_tfs expect "0 301 1" outcome restore "$tree/b"
equals "$tree/b" before

echo "-- the only reply is lost"
cc -shared -fPIC -o lost_restore_reply.so "$ROOT/test/lib/preload/lost_restore_reply.c" -ldl
restore_after() { # COMMAND: it runs before the repeated step.
  rm -r "$mnt/small"
  BEFORE_REPEAT=$1 LD_PRELOAD=$WORK/lost_restore_reply.so "$tfs" trash restore "$mnt/small"
}
mkdir "$mnt/small"
touch "$mnt/small/file"
restore_after "touch repeated"
[ -e repeated ] || fail "no reply was lost"
fails_with "has expired or was purged" restore_after "$tfs trash empty $mnt/small"

echo "-- interruptions"
# Half of the names in a striped directory take a cross-MDT transaction each, so the full form needs many steps.
tree=$mnt/tree
"$tfs" mkdir -i 0 "$tree"
"$tfs" mkdir -i 1 "$tree/far"
"$tfs" mkdir -c 2 -i 0 "$tree/striped"
seq -f "$tree/far/%.0f" "$(by_form 40 2000)" | xargs touch
ln "$tree"/far/* "$tree/striped"
describe "$tree" >before
has_begun() { [ -e "$tree" ] || ! kill -0 "$restoring" 2>/dev/null; }
for victim in tfs client $(! cluster_has mds-replicas || echo leader); do
  rm -r "$tree"
  "$tfs" trash restore "$tree" >"$victim.log" 2>&1 &
  restoring=$!
  until has_begun; do :; done
  case $victim in
    tfs) kill -KILL $restoring 2>/dev/null || true ;;
    client) crash_client "$mnt" ;;
    leader)
      name=$(await_leader)
      minicluster kill "$name"
      minicluster start "$name"
      ;;
  esac
  # A crash of the client can fail the calls with which tfs examines its path.
  wait $restoring || [ "$victim" != leader ] || fail "a failover has ended the restore: $(cat "$victim.log")"
  "$tfs" trash restore "$tree"
  equals "$tree" before
  expect "" entries "$tree"
done
fsck_is_clean
