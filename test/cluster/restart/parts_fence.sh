# A write of a killed client that the network delays does not overwrite a later write of its successor.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # Each case has its own shape, with a relay before every OSS.
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"

# The OSSs move to another address, and the relay of late_writes.py listens at those that they advertise.
late_writes() {
  local osts=1 files=4 hosts=127.0.0.1 hanging=0 options=lanes=2 ost addresses
  case $1 in
    version3) up_options=(--feature-level 0) ;;
    links) hosts=127.0.0.1,127.0.0.3,127.0.0.4 options=data_workers=1 ;;
    replicas | new_head) osts=3 files=8 up_options=(--racks 3) ;;
    keys) up_options=(--auth) ;;
  esac
  mount_options=uring=off,nolocal_reads,$options
  start_cluster $osts
  [ $osts = 1 ] || "$tfs" setstripe -c 1 --copies 3 "$mnt"
  for ost in $(seq -f ost%g 0 $((osts - 1))); do
    minicluster stop "$ost"
    # shellcheck disable=SC2016 # for the inner shell
    set_run_by "$ost" sh -c 'for word; do
      shift
      case $word in
        --advertise=*) word=--advertise='$hosts' ;;
        --data-listen=*) word=--data-listen=127.0.0.2:${word##*:} ;;
      esac
      set -- "$@" "$word"
    done
    exec "$0" "$@"'
    minicluster start "$ost"
  done
  mapfile -t addresses < <(python3 -c '
import json, sys
for node in json.load(open(sys.argv[1]))["nodes"].values():
    for host in sys.argv[2].split(",") if node["kind"] == "ost" else []:
        for worker in range(node["workers"]):
            print(host, node["port"] + worker, sep=":")' "$cluster/minicluster.json" $hosts)
  if [ "$1" = new_head ]; then
    hanging=$(minicluster pid ost0)
    at_exit+=("kill -CONT $hanging")
  fi
  python3 -m late_writes "$mnt" $files "$hanging" "${addresses[@]}"
}
if [ "$TRAINFS_FORM" = full ]; then
  side_by_side late_writes lanes version3 links replicas new_head keys
else
  late_writes lanes
fi
