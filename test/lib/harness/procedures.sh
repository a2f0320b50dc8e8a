# Runs the procedures of docs/operators/recover-mdt.md on a minicluster, command for command. Source it after lib.sh.
# The page's hosts mds1, mds2, mds3 and oss1 are the nodes mds0, mds1, mds2 and ost0.
# shellcheck shell=bash disable=SC2154 # lib.sh sets build, cluster and mnt
PATH=$build/tools:$build/tools/tfs:$build/src/mds:$build/src/oss:$PATH
declare -A server_pids=()
at_exit+=(stop_servers)

address() { # NODE: where it listens, also while it is down
  awk -v name="\"$1\":" '$1 == name { found = 1 } found && $1 == "\"port\":" { print "127.0.0.1:" $2 + 0; exit }' "$cluster/minicluster.json"
}
in_log() { grep -q -- "$2" "$cluster/log/$1.log"; } # NODE PATTERN
has_leader() { grep -q ' leader ' <("$tfs" mds status "$1:/trainfs" 2>/dev/null); } # ADDRESS

refused() { # WORDS COMMAND...: the command fails and prints the words
  local said
  ! said=$("${@:2}" 2>&1) || fail "not refused: ${*:2}"
  [[ $said == *"$1"* ]] || fail "'$said' does not say '$1'"
}

# serve NAME COMMAND...: starts a server that minicluster does not know of, and waits until it is ready.
serve() {
  local log=$cluster/log/$1.log
  : >"$log"
  "${@:2}" >>"$log" 2>&1 &
  server_pids[$1]=$!
  until_true 60 is_ready "$1"
}
is_ready() {
  kill -0 "${server_pids[$1]}" || fail "$1 has exited"
  in_log "$1" ': \(serving\|standing by for\) trainfs-'
}

# halt SIGNAL NAME...: ends servers, whether `serve` or minicluster has started them.
halt() {
  local name
  for name in "${@:2}"; do
    if [ -n "${server_pids[$name]:-}" ]; then
      kill "-$1" "${server_pids[$name]}"
      wait "${server_pids[$name]}" 2>/dev/null || [ "$1" = KILL ] || fail "$name did not shut down cleanly"
      unset "server_pids[$name]"
    elif [ "$1" = KILL ]; then
      minicluster kill "$name" >/dev/null
    else
      minicluster stop "$name" >/dev/null
    fi
  done
}
# The clients go first, because an unmount waits for the servers.
stop_servers() {
  local name
  for name in "$cluster"/run/client[0-9]; do [ ! -e "$name" ] || minicluster stop "${name##*/}" >/dev/null; done
  halt TERM "${!server_pids[@]}"
}

lose_disk() { # NODE...
  local name
  halt KILL "$@"
  for name in "$@"; do rm -r "${cluster:?}/$name" && mkdir "$cluster/$name"; done
}

# follow HEADING: runs the first code block below that heading.
follow() {
  local block line host node number words
  block=$(awk -v heading="$1" '
    /^#+ / { title = $0; sub(/^#+ /, "", title); below = title == heading }
    below && /^```/ { if (inside) exit; inside = 1; next }
    inside' "$ROOT/docs/operators/recover-mdt.md")
  [ -n "$block" ] || fail "the manual has no commands below '$1'"
  mkdir -p "$WORK/backup"
  local addresses=("$(address mds0)" "$(address mds1)" "$(address mds2)")
  while read -r -u 3 host line; do
    echo "$host $line"
    number=${host//[^0-9]/}
    node=${host%%[0-9]*}$((number - 1))
    node=${node/oss/ost}
    read -r -a words <<<"$line"
    for number in 1 2 3; do words=("${words[@]/#mds$number/${addresses[number - 1]}}"); done
    words=("${words[@]/#\/data\/???0/$cluster/$node}")
    words=("${words[@]/#\/backup/$WORK/backup}")
    words=("${words[@]/#\/mnt\/trainfs/$mnt}")
    case $line in
      "systemctl stop "*) halt TERM "$node" ;;
      "trainfs-mds "*) serve "$node" "${words[@]}" "--listen=$(address "$node")" ;;
      "trainfs-oss "*) serve "$node" "${words[@]}" "--data-listen=$(address "$node")" --advertise=127.0.0.1 --workers=1 ;;
      "tfs fsck "*) "${words[@]}" || [ $? = "${fsck_may_exit:-0}" ] || fail "failed: $line" ;;
      *) "${words[@]}" || fail "failed: $line" ;;
    esac
  done 3<<<"$block"
}
