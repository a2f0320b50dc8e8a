# Each change of health reaches a webhook and a command once, also with a standby, after a refusal, and without an MDS.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It starts its own managers, and expects the findings of its own shape.
. "$ROOT/test/lib/harness/monitoring.sh"
. "$ROOT/test/lib/harness/keys.sh"
start_cluster 2
python3 -m webhook "$WORK" 2>"$WORK/webhook.log" &
at_exit+=("kill $!")
until_true 60 test -s "$WORK/port"
export no_proxy=127.0.0.1
# shellcheck disable=SC2016 # for the manager's shell
options=(--alert-interval=1 "--alert-webhook=http://127.0.0.1:$(cat "$WORK/port")/hook?a=[1]"
  '--alert-command=echo "$TRAINFS_PREVIOUS_STATE>$TRAINFS_STATE $(wc -l)" >>'"$WORK/commands")
touch "$WORK/alerts" "$WORK/commands" "$WORK/refuse"
start_manager first "${options[@]}"
start_manager second "${options[@]}"
alerts() { echo "[$(paste -sd, "$WORK/alerts")]"; }
states() { pick "' '.join(a['manager'] + ':' + a['state'] for a in j)" alerts; }
sees() { holds "(j['health'] or {}).get('state') == '$2'" fetch "$(url_of "$1" "the web page")/status.json"; }
until_true 60 sees first healthy

minicluster kill ost1
expect_soon "healthy>degraded 1" cat "$WORK/commands"
until_true 60 grep -q "cannot send an alert to webhook 1; retrying: HTTP status 503" "$WORK/first.log"
! grep -q "/hook" "$WORK/first.log" || fail "the log has the URL"
rm "$WORK/refuse"
expect_soon first:degraded states
require "j[0]['new'][0]['kind'] == 'ost_down' and j[0]['summary'].startswith('trainfs is degraded: trainfs-OST0001')" alerts
until_true 60 sees second degraded
minicluster start ost1
expect_soon "first:degraded first:healthy" states
require "j[1]['resolved'][0]['target'] == 'trainfs-OST0001' and j[1]['previous_state'] == 'degraded'" alerts

# The next manager does not repeat that. Without MDT0 no manager is active, and then each of them reports.
until_true 60 grep -q "alert sent to webhook 1: trainfs is healthy" "$WORK/first.log"
: >"$WORK/alerts"
stop_manager first
minicluster kill mds0
expect_soon second:unavailable states
minicluster start mds0
until_true 60 holds "j[-1]['state'] == 'healthy'" alerts

refused 2 "http:// or https://" "$build/src/manager/trainfs-manager" --source="$(cluster_source)" --alert-webhook=file:///etc/passwd

# An error names the option, and never the secret.
check() { "$build/src/manager/trainfs-manager" --source="$(cluster_source)" --check-config "$@"; }
echo TOPSECRET >"$WORK/secret"
for option in webhook=ftp://TOPSECRET webhook=http://::1:80/TOPSECRET slack-file=https://localhost/TOPSECRET \
  "slack-file=$WORK/secret" pagerduty-file=TOPSECRET "pagerduty-file=$WORK/secret" alertmanager=http://a:TOPSECRET@localhost; do
  refused 2 "alert-${option%%=*}" check "--alert-$option"
  ! grep TOPSECRET <(check "--alert-$option" 2>&1) || fail "the error has the secret"
done
