# An OSS with several OSTs and one worker, beside those of minicluster. Source it after lib.sh.
# shellcheck shell=bash disable=SC2154

# start_oss "INDEX..." [OPTION...]: formats the OSTs, serves them and waits until they are active.
start_oss() {
  local index targets=()
  for index in $1; do
    targets+=("$WORK/own$index")
    mkdir "$WORK/own$index"
    "$build/tools/mkfs.trainfs" --fsname=trainfs --ost --index="$index" --mgsnode="$(mds_address)" "$WORK/own$index" >/dev/null
  done
  "$build/src/oss/trainfs-oss" --workers=1 --spin-us=0 --data-listen=127.0.0.1:0 "${@:2}" "${targets[@]}" \
    >>"$cluster/log/own.log" 2>&1 &
  at_exit+=("stop_oss $!")
  for index in $1; do until_true 60 checked "$index" 'entry["active"] and entry["connections"]'; done
}

stop_oss() { kill "$1" && wait "$1"; }

# checked INDEX EXPRESSION: a Python condition on the OST's entry in `tfs check --json`.
checked() {
  python3 -c '
import json, sys
entries = [each for each in json.load(sys.stdin) if f"OST{int(sys.argv[1]):04x}" in each["name"]]
sys.exit(not any(eval(sys.argv[2]) for entry in entries))' "$1" "$2" < <("$tfs" check --json osts "$mnt")
}
