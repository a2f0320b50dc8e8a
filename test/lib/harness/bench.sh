# shellcheck shell=bash
# For the tests of tfs bench. Source this after lib.sh.
: "${WORK:?}" "${tfs:?}"
unset "${!SLURM@}"

# bench OPTION... DIRECTORY: a short run, whose JSON goes to $WORK/report. The array `as` can have a command that runs it.
as=()
bench() { "${as[@]}" "$tfs" bench --json --duration 1 --size 16M --timeout 120 "$@" >"$WORK/report"; }

# shows EXPRESSION...: each is true in Python. The keys of the report are variables.
shows() {
  python3 - "$WORK/report" "$@" <<'PYTHON' || fail "in this report: $(cat "$WORK/report")"
import json, sys
report = json.load(open(sys.argv[1]))
sys.exit("\n".join("not true: " + each for each in sys.argv[2:] if not eval(each, dict(report, MiB=1 << 20))) or 0)
PYTHON
}
is_complete() { shows "not errors" "all(value for key, value in mount.items() if key != 'read_is_cold')"; }

# fails_with STATUS TEXT COMMAND...
fails_with() {
  local status=0
  "${@:3}" 2>"$WORK/error" || status=$?
  [[ $status = "$1" && $(<"$WORK/error") == *"$2"* ]] || fail "${*:3}: status $status: $(cat "$WORK/error")"
}
# ends_with STATUS TEXT PID LOG: the same for a background job. TEXT may be empty.
ends_with() {
  local status=0
  wait "$3" || status=$?
  [[ $status = "$1" && $(<"$4") == *"$2"* ]] || fail "expected status $1 and '$2', got $status: $(cat "$4")"
}

# has_reached STEP DIRECTORY RUN-ID [RANK]: rank 0 has announced that step of plan.h, or another rank has finished it.
has_reached() {
  local message
  message=$(getfattr --only-values -n user.tfs-bench.message "$2"/.tfs-bench-*/"run-$3/rank-${4:-0}" 2>/dev/null) &&
    [[ $message =~ \"step\":([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -ge "$1" ]
}
