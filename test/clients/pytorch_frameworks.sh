# Each training framework on two ranks, for two epochs with a resume: each sample comes once in each epoch.
# Full only: it installs 1.5 GB of packages from PyPI.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/offline_python.sh
. "$ROOT/test/lib/harness/offline_python.sh"
start_cluster 2
offline_python "$ROOT/test/clients/pytorch_frameworks.py" "$mnt"
