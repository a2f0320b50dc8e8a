#!/usr/bin/env bash
# Measures how fast the fragments of a lost OST are rebuilt on 7 OSTs and on 14. It fails unless twice the OSTs give 1.6
# times the rate.
#   sudo test/long/parity_rebuild_rate.sh [FILES_PER_OST]
# rebuild-rate=2M stands for the link of each OST, so the CPUs are not the limit. With FILES_PER_OST (default: 10) files
# of 16 MiB for each OST, the larger cluster needs 3.5 GiB in /var/tmp.
ROOT=$(realpath "$(dirname "$0")/../..")
WORK=$(mktemp -d -p /var/tmp parity-rebuild-XXXX)
top=$WORK files_per_ost=${1:-10}
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It measures speeds.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"

measure() { # OSTS: writes KiB per second to $top/OSTS.rate.
  local number lost_bytes count began
  WORK=$top/$1 cluster=$top/$1/cluster mnt=$top/$1/mnt
  mkdir "$WORK"
  cd "$WORK" || exit
  start_nodes "$1"
  head -c 16M /dev/urandom >piece
  for number in $(seq $(($1 * files_per_ost))); do
    dd if=piece of="$mnt/$number" bs=1M conv=fsync status=none
    encode "$number"
  done
  lost_bytes=$(fragment_bytes_on 0) count=$(all_fragments | wc -l)
  "$tfs" set_param rebuild-rate=2M "$mnt"
  take_down 0
  "$tfs" ost lost 0 "$mnt" >/dev/null
  began=${EPOCHREALTIME/./}
  # shellcheck disable=SC2317 # until_true calls it.
  is_rebuilt() { sleep 0.2 && [ "$(group_states)" = healthy ] && [ "$(all_fragments 0 | wc -l)" = "$count" ]; }
  until_true 1200 is_rebuilt
  echo $((lost_bytes * 1000000 / 1024 / (${EPOCHREALTIME/./} - began))) >"$top/$1.rate"
  echo "$1 OSTs: $((lost_bytes / mib)) MiB at $(cat "$top/$1.rate") KiB/s"
}
for osts in 7 14; do (measure $osts); done
percent=$((100 * $(cat "$top/14.rate") / $(cat "$top/7.rate")))
rm -rf --one-file-system "$top"
echo "twice the OSTs rebuild at $percent% of the rate"
((percent >= 160)) || fail "that is less than 160%"
