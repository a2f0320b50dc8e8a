# A corpus of 10^8 samples gives its first batch at once, and a worker needs little private memory.
# Full only: it needs a recent PyTorch, and reads 200,000 samples.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
# shellcheck source=test/lib/harness/python_packages.sh
. "$ROOT/test/lib/harness/python_packages.sh"
need_python_packages
start_cluster 3
MDS=$(mds_address) MNT=$mnt "$python" "$ROOT/test/clients/huge_index.py"
