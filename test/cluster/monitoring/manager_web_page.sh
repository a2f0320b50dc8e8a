# The web page is read-only, keeps names as text, and needs a token beyond loopback. The metrics know what tfs health knows.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It starts its own managers, and expects the findings of its own shape.
. "$ROOT/test/lib/harness/upgrades.sh"
in_own_network "$0"
# shellcheck source=test/lib/harness/monitoring.sh
. "$ROOT/test/lib/harness/monitoring.sh"
. "$ROOT/test/lib/harness/keys.sh"
up_options=(--auth --mds 3)
start_cluster 2
manager=$build/src/manager/trainfs-manager
"$tfs" pool new trainfs.fast "$mnt"
"$tfs" pool add trainfs.fast OST0000 "$mnt"
SLURM_JOB_ID='<script>alert(1)</script>' dd if=/dev/zero of="$mnt/file" bs=1M count=1 status=none

web_options=()
start_manager open
page=http://127.0.0.1:7170
# shellcheck disable=SC2016 # for awk
expect "127.0.0.1:7170" awk '/:7170/ { print $4 }' <(ss -Hltn)
has() { grep -qF -- "$1" <(fetch "${@:2}"); }
status_of() { fetch --output /dev/null --write-out '%{http_code}' "$@"; }
until_true 60 has '&#60;script&#62;alert(1)' $page
{ has 'pool fast' $page && has 'OST0001 up' $page; } || fail "$(fetch $page)"
! grep -qE '<script|https?:' <(fetch $page) || fail "the page has a script or an outside asset"
has "default-src 'none'" --head $page || fail "there is no content security policy"
expect 405 status_of -X DELETE $page/
expect 404 status_of --path-as-is $page/../../etc/passwd
expect 403 status_of -H 'Host: 127.evil.example' $page
expect 200 status_of -H 'Host: localhost:8080' $page

refused 2 "needs web-token-file" "$manager" --source="$(cluster_source)" --web-listen=:7180 --check-config
echo short >"$WORK/token"
refused 2 "16 to 256" "$manager" --source="$(cluster_source)" --web-token-file="$WORK/token"
refused 1 "port is in use" "$manager" --source="$(cluster_source)" --web-listen=localhost:7170
printf '0123456789abcdef\r\n' >"$WORK/token"
start_manager guarded --web-listen=:7180 --web-token-file="$WORK/token"
guarded=http://127.0.0.1:7180
expect 401 status_of $guarded/status.json
[ ! -e /proc/net/if_inet6 ] || expect 401 status_of 'http://[::1]:7180'
expect 401 status_of --user any:0123456789abcde $guarded
expect 200 status_of --user any:0123456789abcdef $guarded
expect 200 status_of -H 'Authorization: Bearer 0123456789abcdef' -H 'Host: storage.example' $guarded

metrics=$(url_of guarded metrics)/metrics
until_true 60 has 'trainfs_health_state{fs="trainfs"} 0' "$metrics"
expect 1 grep -c '^trainfs_health_replica_leader.* 1$' <(fetch "$metrics")
expect 3 grep -c '^trainfs_health_replica_lag_entries' <(fetch "$metrics")
minicluster kill ost1
until_true 60 has 'trainfs_health_findings{fs="trainfs",kind="ost_down",severity="degraded",target="trainfs-OST0001"} 1' "$metrics"
until_true 60 has 'OST0001 down' $page
require "j['health']['state'] == 'degraded' and len(j['top']['rows']) > 0" fetch $page/status.json
minicluster start ost1
