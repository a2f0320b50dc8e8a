# promtool accepts the metrics of every kind of process, the alert rules and the dashboard's queries. The rules fire, and
# every metric that they or the dashboard use exists.
# Full only: it needs promtool
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It starts its own managers, and expects the findings of its own shape.
. "$ROOT/test/lib/harness/monitoring.sh"
. "$ROOT/test/lib/harness/replication.sh"
# shellcheck source=test/lib/harness/third_party.sh
. "$ROOT/test/lib/harness/third_party.sh"
need_debian_program promtool promtool prometheus
shipped=$ROOT/packaging/monitoring
mount_options=cache_dir=$WORK/cache,cache_size=64M
mkdir "$WORK/cache"
up_options=(--mds 3)
start_racks 3
"$tfs" set_param copies=3 "$mnt"
start_manager manager --alert-command=true
make_file "$mnt/file" 2M
start_job $'odd "name\\\n\xff' stream "$mnt/file"
# The manager's port stands in for an S3 server without that bucket, so the agent has a failed task.
printf '[default]\naws_access_key_id = id\naws_secret_access_key = secret\n' >credentials
printf '[bucket.corpus]\nurl = "s3://bucket"\nendpoint = "%s"\ncredentials-file = "credentials"\n' "$(url_of manager metrics)" >bucket.toml
AWS_EC2_METADATA_DISABLED=true minicluster start agent0 --config bucket.toml
! "$tfs" bucket link "$mnt/data" corpus || fail "a missing bucket was linked"
minicluster kill ost2
manager_has() { fetch "$(url_of manager metrics)/metrics" >manager.prom && grep -q ost_down manager.prom && grep -q odd manager.prom; }
until_true 60 manager_has
for node in mds0 mds1 mds2 ost0 client0 agent0; do
  fetch "http://127.0.0.1:$(pick "j['nodes']['$node']['metrics']" cat "$cluster/minicluster.json")/metrics" >$node.prom
done
minicluster start ost2
for page in *.prom; do promtool check metrics <"$page" || fail "promtool refuses $page"; done
expect 1 grep -c '^trainfs_mds_leader{.* 1$' <(cat mds?.prom)

promtool check rules "$shipped/trainfs-alerts.yml"
# shellcheck disable=SC2016 # These are the fences of Markdown.
sed -n '/^```yaml$/,/^```$/{/^```/!p}' "$ROOT/docs/operators/monitoring.md" | sed "s,/usr/share/trainfs/monitoring,$shipped," >prometheus.yml
grep -q scrape_configs prometheus.yml || fail "the manual has no example for Prometheus"
promtool check config prometheus.yml
pick "json.dumps({'groups': [{'name': 'panels', 'rules': [
  {'record': f'panel{p[\"id\"]}{t[\"refId\"]}', 'expr': t['expr'].replace('\$__rate_interval', '1m')}
  for p in j['panels'] for t in p['targets']]}]})" cat "$shipped/trainfs-dashboard.json" >panels.yml
promtool check rules panels.yml
grep -ohE 'trainfs_[a-z_]+' "$shipped"/* | sort -u >names
while read -r name; do grep -qE "^${name}[{ ]" ./*.prom || fail "there is no metric $name"; done <names

cat >scenario.yml <<END
rule_files: ["$shipped/trainfs-alerts.yml"]
tests:
  - interval: 1m
    input_series:
      - {series: 'trainfs_health_state{fs="a", instance="one"}', values: 0 2 2 2 2 2}
      - {series: 'trainfs_health_state{fs="a", instance="two"}', values: 0 0 0 2 2 2}
      - {series: '$(grep -m1 -o '^trainfs_health_findings{.*ost_down.*}' manager.prom)', values: 1x5}
      - {series: 'trainfs_health_check_timestamp_seconds{fs="a"}', values: 0+60x5}
    promql_expr_test:
      - {eval_time: 2m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="TrainfsDegraded"}', value: 1}]}
      - {eval_time: 5m, expr: 'count(ALERTS{alertname="TrainfsUnavailable", alertstate="firing"})', exp_samples: [{value: 1}]}
      - {eval_time: 20m, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="TrainfsNotWatched"}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'trainfs_bucket_agent_tasks_total{bucket="b", kind="restore", outcome="failed"}', values: _x4 1x25 2x25}
      - {series: 'trainfs_bucket_agent_tasks_total{bucket="b", kind="export", outcome="failed"}', values: 1+1x55}
    promql_expr_test:
      - {eval_time: 6m, expr: 'count(ALERTS{alertname="TrainfsBucketTasksFail"})', exp_samples: [{value: 1}]}
      - {eval_time: 25m, expr: 'count(ALERTS{alertname="TrainfsBucketTasksFail"})', exp_samples: []}
      - {eval_time: 35m, expr: 'count(ALERTS{alertname="TrainfsBucketTasksFail"})', exp_samples: [{value: 1}]}
END
promtool test rules scenario.yml

# An alert lasts for as long as its cause, and ends with it.
cat >days.yml <<END
rule_files: ["$shipped/trainfs-alerts.yml"]
evaluation_interval: 5m
tests:
  - interval: 5m
    input_series:
      - {series: 'trainfs_health_check_timestamp_seconds{fs="gone"}', values: 0 300}
      - {series: 'trainfs_health_check_timestamp_seconds{fs="back"}', values: 0 _x600 180300+300x300}
      - {series: 'trainfs_health_check_timestamp_seconds{fs="a", instance="stuck"}', values: 0x900}
      - {series: 'trainfs_health_check_timestamp_seconds{fs="a", instance="one"}', values: 0+300x900}
      - {series: 'trainfs_health_state{fs="a", instance="stuck"}', values: 0x900}
      - {series: 'trainfs_health_state{fs="a", instance="one"}', values: 2x900}
      - {series: 'trainfs_health_findings{fs="a", kind="ost_down", severity="degraded"}', values: 1x900}
      - {series: 'trainfs_health_findings{fs="a", kind="key_expires"}', values: 1x900}
      - {series: 'trainfs_health_findings{fs="a", kind="parity_no_margin"}', values: 1x900}
      - {series: 'trainfs_health_findings{fs="a", kind="backup_held"}', values: 1x900}
      - {series: 'trainfs_health_ost_available_bytes{fs="a"}', values: 1x900}
      - {series: 'trainfs_health_ost_capacity_bytes{fs="a"}', values: 100x900}
      - {series: 'trainfs_manager_alerts_failing{destination="slack 1"}', values: 1x900}
      - {series: 'trainfs_manager_alert_failures_total{destination="slack 1"}', values: 0 1x900}
      - {series: trainfs_mdt_available_bytes, values: 1x900}
      - {series: trainfs_mdt_capacity_bytes, values: 100x900}
      - {series: trainfs_ost_disk_failed, values: 1x900}
      - {series: trainfs_client_may_cache, values: 0x900}
      - {series: trainfs_bucket_agent_connected, values: 0x900}
      - {series: 'trainfs_bucket_agent_problem{bucket="b"}', values: 1x900}
    promql_expr_test:
      - {eval_time: 2d, expr: 'count(ALERTS{alertname="TrainfsNotWatched", alertstate="firing"})', exp_samples: [{value: 2}]}
      - eval_time: 3d
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
$(for name in NotWatched Unavailable Degraded KeyExpires BackupHeld FillingUp AlertsNotDelivered MdtFillingUp DiskFailed ClientCannotCache \
  ParityNoMargin BucketAgentDisconnected BucketUnreachable; do
  echo "          - {labels: '{alertname=\"Trainfs$name\"}', value: 1}"
done)
  - promql_expr_test:
      - {eval_time: 2d, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="TrainfsNoManager"}', value: 1}]}
END
promtool test rules days.yml
