# What a DataLoader with forked workers reads: small files, one big file of tokens that all workers have mapped, and
# tar shards with WebDataset; written on one mount, read on another.
# Full only: it installs 1.5 GB of packages from PyPI.
. "$ROOT/test/cluster/lib.sh"
. "$ROOT/test/lib/harness/python_packages.sh"
need_python_packages
start_cluster 4 "$WORK/a" "$WORK/b"
"$tfs" setstripe -c 4 -S 64K "$WORK/a"
"$python" "$ROOT/test/clients/pytorch_loaders.py" "$WORK/a" "$WORK/b"
