# What is set for the whole cluster holds at once, with every MDT, and over restarts.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It reads the log of the one server of each MDT.
up_options=(--mdts 2)
start_cluster 2 "$mnt" "$WORK/other"
expect "auto-rebalance=0
bucket-prefetch=1
chains-per-ost=8
copies=3
copies-in-two-racks=0
copies-share-nodes=0
evict-after=default
heat=default
heat-hour-ms=3600000
move-rate=100M
parity-after=1h
qos-threshold-rr=default
queued-renames=0
rebalance-threshold=10
rebuild-after=10m
rebuild-rate=200M
reserved-port=1
scrub-interval=30d
scrub-rate=50M
trash=0
trash-min-age=1m
write-behind=0" "$tfs" get_param "$mnt"
"$tfs" set_param rebuild-after=90 rebuild-rate=1G "$mnt"
expect "rebuild-after=1m30s
rebuild-rate=1024M" "$tfs" get_param rebuild-after rebuild-rate "$mnt"
"$tfs" set_param auto-rebalance=ON rebalance-threshold=5% heat=off "$mnt"
expect "auto-rebalance=1
heat=0
rebalance-threshold=5" "$tfs" get_param auto-rebalance heat rebalance-threshold "$mnt"
for wrong in "evict-after=0" "evict-after=x" "nothing=1" "copies=2" "scrub-rate=1K" "write-behind=2" "evict-after"; do
  "$tfs" set_param "$wrong" "$mnt" 2>/dev/null && fail "$wrong was taken"
done
"$tfs" set_param -P evict-after=12 qos-threshold-rr=100 "$mnt"
expect "evict-after=12" "$tfs" get_param evict-after "$mnt"

# A client that is gone is evicted after that time, by both.
"$tfs" mkdir -i 1 "$mnt/there"
echo x >"$WORK/other/there/f"
restart mds0 mdt1
ls "$WORK/other/there" >/dev/null
killed=$SECONDS
minicluster kill client1
evicted() { [ "$(grep -l "evicted" "$cluster"/log/mds0.log "$cluster"/log/mdt1.log | wc -l)" = 2 ]; }
until_true 45 evicted # the default is 60 s
[ $((SECONDS - killed)) -ge 6 ] || fail "it was evicted too early"
"$tfs" set_param evict-after=default "$mnt"
expect "evict-after=default" "$tfs" get_param evict-after "$mnt"
