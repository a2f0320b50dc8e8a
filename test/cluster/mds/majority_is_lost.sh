# The manual's procedure recovers an MDT from a survivor that lags. Running clients, OSSs and other MDTs continue, the option
# takes effect only once, and the former replicas are refused.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without copies # It stops and starts the only OST.
# shellcheck source=test/lib/harness/procedures.sh
. "$ROOT/test/lib/harness/procedures.sh"
up_options=(--mdts 2)
start_cluster 1 "$mnt" "$WORK/late"
survivor=$(address mds0)
force=(trainfs-mds --force-new-cluster "--listen=$survivor" "$cluster/mds0")
positions() { "$tfs" mds status "$survivor:/trainfs" | awk '$2 ~ /leader|voter/ { print $3 }' | sort -u | wc -l; }
replica_count() { "$tfs" mds status "$survivor:/trainfs" 2>/dev/null | grep -c 'leader\|voter' || true; }

"$tfs" mkdir -i 0 "$mnt/local"
"$tfs" mkdir -i 1 "$mnt/remote"
echo kept >"$mnt/local/kept"
sync "$mnt/local/kept"
expect_soon 1 positions

# The survivor crashes with entries that are only in its log, and then misses a session, a start of the OST and a file.
halt KILL mds0
until_true 60 has_leader "$(address mds1)"
refused "refusing --force-new-cluster" "${force[@]}"
restart ost0
minicluster remount "$WORK/late"
touch "$WORK/late/local/lost"
expect "" cat "$mnt/local/lost"
halt KILL mds1 mds2
for name in mds1 mds2; do cp -a "$cluster/$name" "$WORK/former-$name"; done
minicluster start mds0

follow "A majority is lost"
in_log mds0 "may be missing" || fail "the server does not say what may be missing"
expect_soon kept ls "$mnt/local"
expect_soon kept ls "$WORK/late/local"
expect kept cat "$WORK/late/local/kept"
echo new >"$mnt/local/new"
mv "$mnt/local/new" "$mnt/remote/new"
expect new cat "$WORK/late/remote/new"

# Former replicas that reach the recovered MDT stop by themselves.
minicluster start mds1
minicluster start mds2
until_true 60 grep -q "error: this replica no longer votes or serves" "$cluster"/log/mds[12].log
refused "former member" "$tfs" mds add "$(address mds1)" "$survivor:/trainfs"
halt TERM mds1 mds2

follow "Grow back to three replicas"
# The option is left on the command line, and all replicas restart.
halt KILL mds0 mds1 mds2
serve mds0 "${force[@]}"
in_log mds0 "ignoring --force-new-cluster" || fail "the option took effect twice"
minicluster start mds1
minicluster start mds2
expect_soon 3 replica_count
touch "$mnt/local/after"
[ "$TRAINFS_FORM" = short ] || "$tfs" fsck "$mnt"

# Former replicas that cannot reach the recovered MDT elect a leader. MDT1 remembers the generation over a restart.
minicluster stop client1
halt KILL mds0 mds1 mds2 ost0
restart mdt1
for name in mds1 mds2; do serve "former-$name" trainfs-mds "--listen=$(address $name)" "$WORK/former-$name"; done
until_true 60 has_leader "$(address mds1)"
until_true 60 in_log client0 "error: refusing the MDS .* former member"
until_true 60 in_log mdt1 "error: refusing MDT0000 .* former member"
halt TERM former-mds1 former-mds2
for name in mds0 mds1 ost0; do minicluster start $name; done
expect_soon $'after\nkept' ls "$mnt/local"
