# tfs clones a striped directory by itself, and the MDS its subdirectory. A file with a name in both gets one clone.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It has two MDTs.
up_options=(--mdts 2)
start_cluster 1
top=$mnt/striped
"$tfs" mkdir -c 2 "$top"
"$tfs" mkdir -i 0 "$top/linked"
for name in {1..60}; do echo "$name" >"$top/linked/$name"; done
ln "$top"/linked/* "$top"
for name in {1..6}; do
  "$tfs" snapshot create "$top" "$name"
  expect "" find "$top/.snapshots/$name" -type f ! -links 2
done
