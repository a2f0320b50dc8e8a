# The parameter write-behind reaches each mount that has not opted out: while it is mounted, with a restricted key, after
# a failover and after a restart of the client.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without copies manager # It stores no data.
up_options=(--write-behind --auth --mdts 2)
mount_options=uring=off
start_cluster 1
limited=$WORK/limited opted_out=$WORK/opted-out soft=$WORK/soft
"$tfs" mkdir -i 1 "$mnt/team"
minicluster mount "$limited" -o "key=$(make_key limited --path /team --uid 1000 --gid 1000)" >/dev/null
minicluster mount "$opted_out" -o nowrite_behind >/dev/null
minicluster mount "$soft" -o soft >/dev/null

followers_show() {
  expect_soon "$1" counter "$mnt" write_behind.enabled
  expect_soon "$1" counter "$limited" write_behind.enabled
  expect 0 counter "$opted_out" write_behind.enabled
  expect 0 counter "$soft" write_behind.enabled
}
expect write-behind=1 "$tfs" get_param write-behind "$mnt"
followers_show 1
grep -Eq '^ *write_behind +yes' <("$tfs" features "$mnt") || fail "tfs features does not show write-behind"
grep -Eq '^ *write_behind +no' <("$tfs" features "$opted_out") || fail "tfs features ignores nowrite_behind"

"$tfs" set_param write-behind=off "$mnt"
followers_show 0
if cluster_has mds-replicas; then until_true 60 "$tfs" mds transfer "$mnt"; else restart mds; fi
until_true 60 "$tfs" set_param write-behind=on "$mnt"
followers_show 1

"$tfs" client restart "$mnt" "$opted_out" >/dev/null
followers_show 1
"$tfs" set_param write-behind=default "$mnt"
followers_show 0
