# An MDT is replaced by an older copy of itself. The directory totals of both MDTs become right without a repair, and
# then nothing more is logged. While an MDT is down, the totals of the other are not settled.
# Full only: it watches an idle file system for several seconds.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
. "$ROOT/test/lib/harness/monitoring.sh"
cluster_without write-behind # The copy of an MDT must have every completed call.
cluster_without mds-replicas # Other replicas would bring the older copy up to date.
cluster_without manager      # It logs its own state.
mnt=$WORK/mnt
up_options=(--mdts 2)
start_cluster 1 "$mnt"

files() { pick "j[0]['source'], j[0]['settled'], j[0]['files']" "$tfs" du --json "$mnt/top"; }
has_files() { expect_soon "('totals', True, $1)" files; }
applied() { pick "j[0]['applied_index']" "$tfs" mds status --json "$mnt"; }
is_idle() {
  local before
  before=$(applied)
  sleep 5 # more than two rounds of passing totals up
  has_files "$1"
  [ "$(applied)" = "$before" ]
}

"$tfs" mkdir -i 0 "$mnt/top"
"$tfs" mkdir -i 1 "$mnt/top/on1"
"$tfs" mkdir -i 0 "$mnt/top/on1/on0"
touch "$mnt"/top/on1/{a,on0/a}
has_files 2

wanted=2
for node in mdt1 mds0; do
  minicluster stop $node
  [ $node != mdt1 ] || expect "('totals', False, 2)" files
  cp -a "$cluster/$node" "$WORK/copy"
  minicluster start $node
  # The files of the MDT that goes back are lost, and the other's stay.
  touch "$mnt"/top/on1/{$node,on0/$node}
  has_files $((wanted + 2))
  minicluster stop $node
  rm -r "${cluster:?}/$node"
  mv "$WORK/copy" "$cluster/$node"
  minicluster start $node
  until_true 60 ls "$mnt/top/on1/on0"
  has_files $((wanted += 1))
done
until_true 60 is_idle "$wanted"
