# shellcheck shell=bash
# For tests of libtrainfs, its Python package and the gateway. Source this after lib.sh.
: "${WORK:?}" "${ROOT:?}" "${build:?}" "${tfs:?}"
export TRAINFS_LIBRARY=$build/src/library/libtrainfs.so.1 PYTHONPATH=$ROOT/python:$PYTHONPATH PYTHONDONTWRITEBYTECODE=1
export PATH=${tfs%/*}:$PATH

# start_gateway SOURCE [OPTION...]: sets `gateway_port` and `gateway_pid`.
start_gateway() {
  local log
  log=$(mktemp -p "$WORK" gateway-XXXX.log)
  "$build/src/gateway/trainfs-gateway" --source="$1" "${@:2}" >"$log" 2>&1 </dev/null &
  gateway_pid=$!
  at_exit+=("stop_gateway $gateway_pid")
  until_true 60 grep -q "serving .* at http" "$log"
  gateway_port=$(sed -n 's/.*serving .* at http:.*://p' "$log")
  export gateway_port GATEWAY_PID=$gateway_pid
}
stop_gateway() { kill "$1" 2>/dev/null && wait "$1"; }
