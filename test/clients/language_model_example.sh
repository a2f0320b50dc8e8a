# The manual's language model is killed on three ranks, and resumes on two with exactly the remaining rows.
# Full only: it installs 1.5 GB of packages from PyPI.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/offline_python.sh
. "$ROOT/test/lib/harness/offline_python.sh"
start_cluster 2
offline_python "$ROOT/test/clients/language_model_example.py" "$mnt"
