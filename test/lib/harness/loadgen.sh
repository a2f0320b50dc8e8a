# What the tests of tools/loadgen share. Sourced after test/cluster/lib.sh.

# loadgen OPTION...: runs it with its targets below $WORK/load, and writes its results to $WORK/results.
loadgen() {
  mkdir -p "$WORK/load"
  "$ROOT/tools/loadgen" --dir "$WORK/load" --json "$@" >"$WORK/results"
}

# results_show SCENARIO CONDITION: a Python expression over the results of that scenario and `clients` is true.
results_show() {
  python3 - "$WORK/results" "$@" <<'EOF' || fail "$1: expected $2"
import json, sys

path, scenario, condition = sys.argv[1:]
run = json.load(open(path))["runs"][0]
values = run["scenarios"][scenario]
if not eval(condition, {"clients": run["clients"], **values}):
    sys.exit(json.dumps(values))
EOF
}

# scales_linearly: the counts of a run of all scenarios. A recall storm has more recalls than clients squared.
scales_linearly() {
  results_show mount "samples == clients and recall_calls == 0"
  results_show dataset "samples > 0 and recall_calls <= 2 * clients"
  results_show checkpoint "samples == clients and 0 < recall_calls <= 24 * clients"
  results_show poll "samples == clients and 0 < recall_calls <= 8 * clients"
  results_show ost-flap "samples == 4 * clients"
  results_show failover "elections >= 1 and samples > 0"
  results_show oss-read "bytes_verified == min(clients, 1000) * 8 * 256 * 1024"
  results_show unmount "samples == clients and fence_calls == 0"
}

# has_deployed_shape EPOCH_FILES: the same run had keys, activity reports and a manager, and measured the epoch.
has_deployed_shape() {
  results_show mount "handshakes >= clients and 0 < mds_anonymous_bytes"
  results_show dataset "activity_reports >= clients"
  results_show failover "handshakes >= clients and registrations > 0 and manager_cpu_seconds > 0"
  results_show client-restart "samples == clients and handshakes >= clients"
  results_show epoch "files_opened == $1 and sent_bytes_per_file > 0 and written_bytes_per_file >= 0"
  results_show oss-read "handshakes >= min(clients, 1000)"
  results_show library-idle "requests == 0 and baseline_core_share >= 0"
}

# recovers_all_chains: the simulated OSTs of that run have resynced their chains after both outages.
recovers_all_chains() {
  results_show rack-loss "samples == clients and chain_updates > 0 and resyncs > 0"
  results_show server-start "samples == clients and elections >= 1 and resyncs > 0"
}
