# Each command and subcommand of tfs either works here, with the admin key and no mount, or tfs(1) lists it as needing a mount.
# The commands run as a user who cannot mount, except those that make a private mount. backups_need_no_mount.sh has tfs backup.
# A new command fails this test until it is in one of the two places.
# The short form checks that, and runs only the commands for quotas, projects and snapshots.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The commands name its targets.
. "$ROOT/test/lib/harness/as_user.sh"

sed -n '/^.SS Commands that need a mount/,/^.SH/p' "$ROOT/man/tfs.1" | grep -oP '\\fB\K[a-z_ ]+' >"$WORK/listed"
commands=$("$tfs" --help | sed '/^Help:/q' | awk '/^  [a-z]/ {print $1}')
[ "$(wc -l <<<"$commands")" -gt 50 ] || fail "the list of commands has another format"
for command in $commands; do
  ! grep -qx "$command" "$WORK/listed" || continue
  for verb in "" $("$tfs" help "$command" | sed -nE "s/^(Usage:|      ) tfs $command ([a-z]+)( .*|$)/\2/p"); do
    grep -qx "$command $verb" "$WORK/listed" ||
      grep -qE "(admin|(says|declines) ([^ ]+|\"[^\"]*\")) $command $verb" "${BASH_SOURCE[0]}" \
        "$ROOT/test/cluster/backup/backups_need_no_mount.sh" ||
      fail "tfs $command $verb: run it below without a mount, or list it in tfs(1) as needing one"
  done
done

up_options=(--auth --mdts 2)
start_cluster 2
fs=$(cluster_source)
"$tfs" mkdir -i 0 "$mnt/tree"
mkdir -p "$mnt/tree/sub" "$mnt/other/.snapshots"
"$tfs" mkdir -i 1 "$mnt/tree/far"
touch "$mnt/tree/sub/file" "$mnt/tree/far/"{1..70}
ln -s sub "$mnt/tree/link"
ln -s /other "$mnt/tree/absolute"
ln -s loop "$mnt/tree/loop"
"$tfs" snapshot create "$mnt/tree/sub" first >/dev/null
fid=$("$tfs" path2fid "$mnt/tree/far/7")
minicluster stop client0
install -d -o 2001 "$WORK/home"
install -o 2001 -m 600 "$TRAINFS_KEY" "$WORK/home/admin.key"
install -o 2001 -m 600 "$(make_key node)" "$WORK/home/node.key"
cd "$WORK/home" || exit

admin() { user_tfs --key admin.key "$@"; }
says() { # PATTERN ARGUMENT...: the command succeeds, and a line of its output matches.
  local said
  said=$(admin "${@:2}" 2>&1) || fail "tfs ${*:2}: $said"
  grep -q -- "$1" <<<"$said" || fail "tfs ${*:2}: no '$1' in: $said"
}
# For changes that this cluster does not allow: the refusal shows that the command has reached the servers.
declines() { # PATTERN ARGUMENT...
  local said
  ! said=$(admin "${@:2}" 2>&1) || fail "tfs ${*:2} succeeded"
  grep -q -- "$1" <<<"$said" || fail "tfs ${*:2}: no '$1' in: $said"
}

# ---- quotas and projects ----
admin project -srp 7 "$fs/tree/far" "$fs/other"
expect 71 grep -c "^ *7 " <(admin project -r "$fs/tree")
expect "    7 P $fs/tree/far" admin project -d "$fs/tree/far"
expect "" admin project -cr "$fs/tree/far"
admin project -C "$fs/tree/far/7"
says "far/7 - project identifier is not set" project -c "$fs/tree/far"
declines "No such file" project "$fs/missing"
declines "absolute symbolic link" project -srp 9 "$fs/tree/absolute/"
declines "Too many levels" project "$fs/tree/loop/file"
expect "    0 - $fs/tree/link/../link/file" admin project "$fs/tree/link/../link/file"
refused 1 "not permitted" user_tfs --key node.key project -p 8 "$fs/tree/sub/file"
refused 1 "access denied" user_tfs project "$fs/tree"
admin setquota -p 7 -I 500 "$fs"
admin setquota -t -p -b 2d "$fs"
expect 500 inode_limit admin -p 7 "$fs"
says "Block grace time: 2d" quota -t -p "$fs"
expect "$fid" admin path2fid "$fs/tree/far/7"
expect "$fs/tree/far/7" admin fid2path "$fs" "$fid"
refused 1 "only root" user_tfs --key node.key fid2path "$fs" "$fid"

# ---- snapshots, on a private mount ----
root_admin() { "$tfs" "$@"; }
expect "created $fs/tree/link/.snapshots/second: 1 files, 0 B" root_admin snapshot create "$fs/tree/link" second
declines "needs root with CAP_SYS_ADMIN, and /dev/fuse" snapshot list "$fs/tree/sub"

[ "$TRAINFS_FORM" = full ] || exit 0

expect 2 grep -c complete <(root_admin snapshot list "$fs/tree/sub")
root_admin snapshot create "$fs/tree" whole >/dev/null
minicluster start client0
rm "$mnt/tree/sub/file"
minicluster stop client0
expect "- sub/file" root_admin snapshot diff "$fs/tree" whole
expect "restored 1 entries" root_admin snapshot restore "$fs/tree/sub" second file
expect "" root_admin snapshot diff "$fs/tree/sub" second
root_admin snapshot delete "$fs/tree" whole
refused 2 "$fs/tree has no snapshot 'whole'" root_admin snapshot delete "$fs/tree" whole
refused 20 "Not a directory" root_admin snapshot list "$fs/tree/sub/file"
refused 22 "holds snapshots" root_admin snapshot create "$fs/tree/sub/.snapshots" third
admin snapshot schedule "$fs/tree/far" --every 1h --keep 2 &>/dev/null
expect 1 grep -c "^created $fs/tree/far/.snapshots/auto" <(root_admin snapshot run "$fs/tree/far")
admin snapshot unschedule "$fs/tree/far"

# ---- servers ----
admin doctor -d 2 --json "$fs" >"$WORK/doctor" &
doctor=$!
says "is healthy" health "$fs"
says "OST0001-osc active" check all "$fs"
says "$fs\[OST:1\]" df "$fs"
says "^1: trainfs-OST0001" osts "$fs"
says "^1: trainfs-MDT0001" mdts "$fs"
says MDT0000 stats --server MDT0000 "$fs"
says rows top --once --interval 0 --json "$fs"
declines "no job" profile --job nobody "$fs"
says leader mds status "$fs"
declines "no other replica" mds transfer "$fs"
declines "the only replica" mds remove "$(mds_address)" "$fs"
declines "already" mds add "$(mds_address)" "$fs"
says "feature level" upgrade --status "$fs"
says '\[' clients --json "$fs"
declines "no client" clients evict nobody "$fs"
says "0 problems" fsck "$fs"
says "has started" scrub start "$fs"
says OST0001 scrub status "$fs"
says '\[' chain list --json "$fs"
declines "3-17" chain force --yes 3-17 0 "$fs"
declines "not recovered" recover report "$fs"
declines "not recovered" recover discard "$fs"
declines "/nonexistent\|metadata server" recover restore --policy /nonexistent mdt # it reads backups, and needs no server

# ---- buckets; test/cluster/buckets/links_come_and_go.sh has an agent ----
says "no bucket is linked" bucket status "$fs"
declines "no agent has the bucket" bucket link "$fs/data" corpus
declines "is not linked" bucket refresh corpus "$fs"
declines "is not linked" bucket unlink corpus "$fs"

# ---- changelogs, of both MDTs ----
for mdt in "$fs" "$fs-MDT0001"; do expect cl1 admin changelog_register -n "$mdt"; done
admin project -p 7 "$fs/tree/far/7"
says SATTR changelog "$fs-MDT0001"
admin changelog_clear "$fs-MDT0001" cl1 0
admin changelog_deregister "$fs" cl1
declines "there is no trainfs-MDT0002" changelog "$fs-MDT0002"

# ---- keys, limits and pools ----
says required auth status "$fs"
admin auth require "$fs"
admin auth encrypt off "$fs"
declines "require" auth enable "$fs"
admin key create job --path /tree -o job.key "$fs"
refused 1 "limited to a directory" user_tfs --key job.key path2fid "$fs/tree"
admin key rotate job -o next.key "$fs"
says "directory /tree" key show next.key
admin key revoke job "$fs"
says revoked key list "$fs"
admin qos set --job big --ops 100 "$fs"
says big qos list "$fs"
admin qos clear --all "$fs"
for pool in fast spare; do admin pool new $pool "$fs"; done
admin pool add fast OST0000 OST0001 "$fs"
admin pool remove fast OST0001 "$fs"
admin pool copies fast default "$fs"
admin pool destroy spare "$fs"
says OST0000 pool list fast "$fs"
admin ost maintenance 1 on "$fs"
admin ost maintenance 1 off "$fs"
declines "OST0001" ost lost 1 "$fs"
says "not declared lost" ost found 1 "$fs"
declines "OST0001" ost remove 1 "$fs"
says "mean fill" rebalance --dry-run "$fs"
wait $doctor || [ $? = 1 ]
grep -q '"no mount has reported"' "$WORK/doctor" || fail "doctor: $(cat "$WORK/doctor")"

# ---- what needs a manager says so, and so does tfs health ----
manager_finding() {
  { admin health --json "$fs" || true; } | python3 -c '
import json, sys
print(*(f["severity"] + f["cause"].split(":")[1] for f in json.load(sys.stdin)[0]["findings"] if f["kind"] == "no_manager"))'
}
says "until a manager is active" set_param auto-rebalance=on "$fs"
says "auto-rebalance=" get_param auto-rebalance "$fs"
expect_soon "notice auto-rebalance" manager_finding
admin set_param auto-rebalance=off "$fs"
expect "" manager_finding
says "no trainfs-manager is running" ost drain --no-wait 1 "$fs"
expect "notice a drain" manager_finding
admin ost drain --cancel 1 "$fs"

printf '[tiers]\nhot = ["fast"]\n' >tiers.toml
says "no trainfs-manager is running" tier load tiers.toml "$fs"
says fast tier show "$fs"
says fast tier status "$fs"
says "" tier plan "$fs"
says "no trainfs-manager is running" tier pin hot "$fs/tree"
declines "is in the pinned tree $fs/tree" tier unpin "$fs/tree/sub"
admin tier pin hot "$fs/other"
admin tier unpin "$fs/other"
says "no trainfs-manager is running" snapshot schedule "$fs/tree/link" --every 1h --keep 2
says " $fs/tree/sub " snapshot schedules "$fs"
declines "belongs to a snapshot" snapshot schedule "$fs/tree/sub/.snapshots" --every 1h --keep 2
declines "belongs to a snapshot" snapshot schedule "$fs/tree/sub/.snapshots/first" --every 1h --keep 2
declines "was not made by tfs" snapshot schedule "$fs/other" --every 1h --keep 2
declines "Not a directory" snapshot schedule "$fs/tree/sub/file" --every 1h --keep 2
expect "degraded tiers, snapshot schedules" manager_finding
grep -q '"check": "manager"' <(user_tfs --key node.key health --json "$fs") || fail "health hides a gap"
admin snapshot unschedule "$fs/tree/sub"
admin tier clear "$fs"
expect "" manager_finding

# ---- a mount sees the same ----
minicluster start client0
expect "    7 P $mnt/tree/far" "$tfs" project -d "$mnt/tree/far"
expect hothot getfattr --absolute-names --only-values -n trusted.trainfs.tier "$mnt/tree" "$mnt/tree/far"
expect "" getfattr -d -m trusted.trainfs.tier "$mnt/other"
