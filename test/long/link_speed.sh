#!/bin/bash
# The speed of sequential reads and writes over two rate-limited links, against one of them.
#
#   link_speed.sh DIR [MBIT [SECONDS [SECOND_MBIT]]]
#
# A client in one network namespace uses one OSS with one OST in another. Each link is limited to MBIT (default: 400) in each
# direction, or the second one to SECOND_MBIT. The OSS first advertises one link and then both. Each figure is what one fio
# process moves through a fresh mount in SECONDS (default: 8) after 2 s of warm-up. It reads or writes 1 MiB at a time with default
# mount options, and reads no byte twice. The script fails if the links are equal and two reach less than 1.7 times one, or if
# they differ and two reach less than 0.85 times the first.
#
# It needs root, fio and tc. DIR is an empty directory. Let nothing else run meanwhile.
if [ -z "${TRAINFS_OWN_NETWORK:-}" ]; then
  [ -d "${1:-}" ] || { echo "usage: $0 DIR [MBIT [SECONDS [SECOND_MBIT]]]" >&2; exit 2; }
  WORK=$(realpath "$1") ROOT=${ROOT:-$(realpath "$(dirname "$0")/../..")}
  export WORK ROOT LINK_MBIT=${2:-400} LINK_SECONDS=${3:-8} LINK_SECOND_MBIT=${4:-${2:-400}}
fi
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/own_servers.sh
. "$ROOT/test/lib/harness/own_servers.sh"
# shellcheck source=test/lib/harness/two_links.sh
. "$ROOT/test/lib/harness/two_links.sh"
limit_link 1 "$LINK_MBIT"
limit_link 2 "$LINK_SECOND_MBIT"
start_mds
mebibytes=$(((LINK_MBIT + LINK_SECOND_MBIT) * (LINK_SECONDS + 3) / 8))

# megabytes_per_second MOUNT read|write FIO_OPTION...
megabytes_per_second() {
  fio --name=links --filename="$WORK/$1/file" --rw="$2" --size="${mebibytes}M" --ramp_time=2 --runtime="$LINK_SECONDS" \
    --output-format=json "${@:3}" |
    python3 -c 'import json, sys; print(round(json.load(sys.stdin)["jobs"][0][sys.argv[1]]["bw_bytes"] / 1e6, 1))' "$2"
}

declare -A speed
advertised=([1]=10.99.1.1 [2]="10.99.1.1,10.99.2.1")
for links in 1 2; do
  serve oss "$oss" "--advertise=${advertised[links]}" "$WORK/ost"
  if [ $links = 1 ]; then
    mount_as near 127.0.0.1:/trainfs
    dd if=/dev/urandom of="$WORK/near/file" bs=1M count=$mebibytes conv=fsync status=none
    finish near
  fi
  mount_as "far$links" 10.99.0.1:/trainfs "${remote[@]}"
  speed[read$links]=$(megabytes_per_second "far$links" read --bs=1M)
  speed[write$links]=$(megabytes_per_second "far$links" write --bs=1M)
  finish "far$links"
  finish oss
done

status=0
for way in read write; do
  awk -v way=$way -v one="${speed[${way}1]}" -v two="${speed[${way}2]}" -v first="$LINK_MBIT" -v second="$LINK_SECOND_MBIT" 'BEGIN {
    printf "%-5s  one link %.1f MB/s  two links %.1f MB/s  ratio %.2f\n", way, one, two, two / one
    exit two / one < (first == second ? 1.7 : 0.85)
  }' || status=1
done
[ $status = 0 ] || fail "two links are too slow"
