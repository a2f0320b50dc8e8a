# torch.save and torch.load(mmap=True), and a distributed checkpoint that 4 ranks on two mounts write together.
# Full only: it installs 1.5 GB of packages from PyPI.
. "$ROOT/test/cluster/lib.sh"
. "$ROOT/test/lib/harness/python_packages.sh"
need_python_packages
start_cluster 4 "$WORK/a" "$WORK/b"
"$tfs" setstripe -c 4 -S 256K "$WORK/a"
"$python" "$ROOT/test/clients/pytorch_checkpoints.py" "$WORK/a" "$WORK/b"
