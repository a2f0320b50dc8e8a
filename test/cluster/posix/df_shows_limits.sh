# df shows a project's quota below its directory, and df -i counts only the files that the OSTs can hold.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without copies # df divides by the number of copies, and tfs df does not.
start_cluster 1 "$mnt" "$WORK/other"
shown() { df --output="$1" -B1M "$2" | tail -n 1 | xargs; }

mkdir -p "$mnt/team/run"
whole=$(shown size "$WORK/other/team/run")
"$tfs" project -p 7 -s -r "$mnt/team"
expect "$whole" shown size "$WORK/other/team/run"
"$tfs" setquota -p 7 -B 0100M -I 10 "$mnt"
dd if=/dev/zero of="$mnt/team/run/file" bs=1000K count=10 conv=fsync status=none
for path in "$mnt/team" "$WORK/other/team/run" "$WORK/other/team/run/file"; do
  expect_soon "100 10 91 10 3 7" shown size,used,avail,itotal,iused,iavail "$path"
done
expect "$whole" shown size "$mnt"
"$tfs" setquota -p 7 -b 5M "$mnt"
expect "5 0" shown size,avail "$mnt/team"

# Other programs use the same disk, so the two commands may have to be repeated.
inodes_agree() {
  [ "$(shown itotal,iused,iavail "$mnt")" = "$("$tfs" df -i "$mnt" | awk '/summary/ {print $2, $3, $4}')" ]
}
until_true 60 inodes_agree
