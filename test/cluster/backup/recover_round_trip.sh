# All metadata is lost, and the manual's procedure recovers it from a checkpoint. recover_from_checkpoint.sh also changes the
# files and the OSTs in between.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager # The procedure begins by stopping it.
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
# shellcheck source=test/lib/harness/procedures.sh
. "$ROOT/test/lib/harness/procedures.sh"
. "$ROOT/test/lib/harness/monitoring.sh"
start_racks 3
mkdir nas backup
printf 'source = "%s"\n[destination.nas]\npath = "%s"\n' "$mnt" "$WORK/nas" | tee backup/backup.toml >"$policy"
"$tfs" setquota -u 1234 -I 777 "$mnt"
fill_varied "$mnt/varied"
describe "$mnt/varied" >varied
backup run --class metadata
echo lost >"$mnt/later"

minicluster stop client0
lose_disk mds0 mds1 mds2
kill_osts
for number in 0 1 2; do minicluster start "ost$number" >/dev/null 2>&1 & done
follow "All metadata is lost"
until_true 60 has_leader "$(address mds0)"
minicluster start client0
await_healthy
expect varied ls "$mnt"
equals "$mnt/varied" varied
grep -qw 777 <("$tfs" quota -u 1234 "$mnt") || fail "the quota is lost"
du_counts() { pick "j[0]['source'], j[0]['settled'], j[0]['files'], j[0]['apparent_bytes']" "$tfs" du --json "$@" "$mnt"; }
walked=$(du_counts --walk)
expect_soon "${walked/walk/totals}" du_counts
"$tfs" recover discard "$mnt" >/dev/null
fsck_is_clean
