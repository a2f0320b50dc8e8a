# The stored sample of an MDT replica with data.sums and replicas: both files are still understood.
# It is one of three replicas, stopped cleanly, with a large attribute that begins with "precious".
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/faults/mdt_faults.sh
. "$ROOT/test/lib/faults/mdt_faults.sh"
unshare --net true || skip "this machine does not allow network namespaces"
mds=$build/src/mds/trainfs-mds
tar -xf "$ROOT/test/samples/page-sums1.tar.xz"
"$mds" --check mds0
rot precious mds0/mdt/data.mdb
! "$mds" --check mds0 >said 2>&1 || fail "the damage was not found"
grep -q "does not match its checksum" said || fail "$(cat said)"

tar -xf "$ROOT/test/samples/page-sums1.tar.xz"
rot TCKP mds0/mdt/checkpoint
unshare --net "$mds" mds0 2>said & # The sample names the ports that its servers had.
trap 'kill $!; wait' EXIT
until_true 60 grep -q "repairing this replica: .*127.0.0.1:.*127.0.0.1:" said
