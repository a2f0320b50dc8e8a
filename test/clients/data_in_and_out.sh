# The lines of docs/users/data-in-and-out.md, as they are written. Three commands and one file lead to the quickstart's
# training on a bucket, whose second run sends no request to S3.
# Full only: it trains twice, and downloads rclone.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
[ -d /usr/lib/python3/dist-packages/torch ] || skip "python3-torch is not installed"
need_program rclone rclone
in_own_network "$0"
start_bucket_server versioned
start_cluster 2

# block TEXT: the first code block that has the text, with the paths and the server of this test, and a shorter training.
block() {
  awk -v text="$1" '/^```/ { if (inside && index(lines, text)) { printf "%s", lines; exit } inside = !inside; lines = ""; next }
    { lines = lines $0 "\n" }' "$ROOT/docs/users/data-in-and-out.md" |
    sed -E "s,/mnt/trainfs,$mnt,g; s,/var/lib/trainfs-quickstart,$cluster,; s,/(srv|etc/trainfs)/,$WORK/\1/,g
      s,example-bucket,bucket,; s/--steps 100/--steps 3/; s|mds1[,a-z0-9]*:/trainfs|$(cluster_source)|
      s,^#(endpoint = \"?)https://s3.example.org,\1$s3_proxy,; s/^provider = AWS/provider = Other/" |
    grep . || fail "the page has no code with '$1'"
}
# Each block gets a fresh shell. $WORK/system stands for the root directory.
follow() {
  local lines
  lines=$(block "$1")
  env -i HOME="$WORK/home" PATH="$WORK/system/usr/local/bin:$WORK/bin:/usr/local/bin:/usr/sbin:/usr/bin" \
    AWS_EC2_METADATA_DISABLED=true TRAINFS_KEY_DIR="$TRAINFS_KEY_DIR" ${TRAINFS_KEY:+"TRAINFS_KEY=$TRAINFS_KEY"} bash -exo pipefail -c "$lines"
}
released() { "$tfs" find "$mnt/texts" -L released | wc -l; }

# A checkout after the quickstart, which has not built the agent. Its tools/build takes the agent from the real build.
mkdir -p tools build/src/bucket_agent
cp -r "$ROOT"/tools/{minicluster,trainfs_minicluster,meson.build} tools/
ln -s "$ROOT/tools/dev" tools/
ln -s "$build"/{tools,build.ninja} build/
echo >build/tools-build-options
install /dev/stdin tools/build <<END
#!/bin/sh
ln -s "$build/\$TARGETS" "\$1/\$TARGETS"
END
install -D -m 600 "$WORK/credentials" home/.aws/credentials
mkdir -p texts/train
cp -rL /usr/share/common-licenses texts/
cp /usr/lib/python3/dist-packages/tqdm/*.py texts/train/
put_tree texts/ texts
objects=$(find texts -type f -size +0 | wc -l)

echo "-- the quickstart puts tfs on the PATH, and hides no installation"
provide_tfs() { # ROOT
  PYTHONPATH=$ROOT/tools/dev python3 -Bc 'import sys, pathlib, quickstart_path
print(quickstart_path.provide_tfs(sys.argv[1], pathlib.Path(sys.argv[2])))' "$WORK/build/tools/tfs/tfs" "$WORK/$1"
}
provide_tfs system
grep -qF "$(sed -n 2p system/usr/local/bin/tfs)" "$ROOT/packaging/tarball/setup" || fail "a tarball would not replace the script"
provide_tfs "later package"
install -D /bin/echo "later package/usr/bin/tfs"
expect packaged "later package/usr/local/bin/tfs" packaged
install -D /bin/echo installed/usr/local/bin/tfs
provide_tfs installed
cmp /bin/echo installed/usr/local/bin/tfs

echo "-- three commands and one file"
block '[bucket.corpus]' >bucket.toml
expect 3 wc -l < <(block quickstart_train)
follow quickstart_train | tee training
grep -q "building trainfs-bucket-agent" training || fail "the agent was not built"
grep -q "reloaded and verified" training || fail "the training wrote no checkpoint"
expect "$objects" s3_count get
minicluster remount "$mnt" # Not even the client's cache has the files.
s3_reset
read -r -a command < <(block quickstart_train | tail -n 1)
"${command[@]}"
expect 0 s3_count all

echo "-- load, release, refresh"
echo new | put_object texts/new /dev/stdin
rm "$mnt/texts/common-licenses/GPL-3"
follow 'bucket load' | tee said
grep -qx "$mnt/texts/train/std.py" said || fail "train/ is not released"
expect new cat "$mnt/texts/new"
cmp texts/common-licenses/GPL-3 "$mnt/texts/common-licenses/GPL-3"

echo "-- export"
echo 'export = true' >>bucket.toml
kill -HUP "$(minicluster pid agent0)"
until_true 60 grep -q reloaded "$cluster/log/agent0.log"
follow 'bucket export'
get_object texts/results/checkpoint.pt | cmp - "$mnt/checkpoint.pt"
stop_agent

echo "-- the agent as its unit runs it: as another user, who may not read the files"
chmod 700 "$mnt/texts"
mkdir -p etc/trainfs prefix/{sbin,lib}
cp "$agent" prefix/sbin/
cp "$build/src/library/libtrainfs.so.1" prefix/lib/
{ block 'source = ' && echo "endpoint = \"$s3_proxy\"" && echo 'export = true'; } >etc/trainfs/bucket-agent.toml
if cluster_has keys; then
  read -r _ _ arguments < <(block 'tfs key create')
  # shellcheck disable=SC2086 # These are several words.
  (cd etc/trainfs && "$tfs" $arguments)
else
  sed -i '/^key = /d' etc/trainfs/bucket-agent.toml
fi
install -m 600 credentials etc/trainfs/corpus.credentials
chown -R 2001 etc/trainfs
env -i AWS_EC2_METADATA_DISABLED=true setpriv --reuid=2001 --regid=3001 --clear-groups --no-new-privs \
  --inh-caps=+net_bind_service --ambient-caps=+net_bind_service \
  prefix/sbin/trainfs-bucket-agent --config=etc/trainfs/bucket-agent.toml 2>"$cluster/log/service.log" &
service=$!
stop_service() { kill $service && wait $service; }
at_exit+=(stop_service)
until_true 60 grep -q "taking tasks" "$cluster/log/service.log"
echo later | put_object texts/later/file /dev/stdin
"$tfs" bucket refresh "$mnt/texts"
expect "0:0 later" echo "$(stat -c %u:%g "$mnt/texts/later/file") $(<"$mnt/texts/later/file")"
(umask 077 && echo private >"$mnt/texts/results/private")
"$tfs" bucket export "$mnt/texts/results"
expect private get_object texts/results/private
curl --silent --fail http://localhost:7177/metrics | awk '$2 == "TYPE" && $3 ~ /^trainfs_/ { print $3 }' >metrics
[ "$(wc -l <metrics)" -ge 8 ] || fail "the agent has only these metrics: $(<metrics)"
while read -r name; do grep -qF "\\fB$name\\fR" "$ROOT/man/trainfs-bucket-agent.8" || fail "the manual lacks $name"; done <metrics

echo "-- rclone"
install -D -m 600 /dev/stdin home/.config/rclone/rclone.conf < <(block 'type = s3')
follow 'rclone check'
diff -r --exclude=.trainfs-probe "$mnt/texts" "$mnt/copy"
get_object second-copy/train/std.py | cmp - texts/train/std.py

echo "-- unlink"
"$tfs" bucket release "$mnt/texts/train"
[ "$(released)" -gt 0 ] || fail "nothing is released"
follow 'bucket unlink'
expect 0 released
diff -r texts/train "$mnt/texts/train"

echo "-- rsync"
mkdir -p "srv/datasets/a b" srv/datasets/-c
(
  cd srv/datasets
  cp -a ../../texts/train .
  echo data >"a b/file"
  ln "a b/file" ./-c/link
  ln -s train .hidden
  truncate -s 64M sparse
  chown 2001:3001 "a b/file"
  setfacl -m u:2002:r "a b/file"
  setfattr -n user.label -v 7 "a b/file"
)
for first in 'rsync -aHAXS' xargs; do
  rm -rf "$mnt/datasets"
  follow "$first"
  follow 'rsync -aHAXS'
  differences=$(follow --dry-run)
  expect "" echo -n "$differences"
  expect "2 2001" stat -c '%h %u' "$mnt/datasets/-c/link"
done
echo DATA >"$mnt/datasets/a b/file"
touch -r "srv/datasets/a b/file" "$mnt/datasets/a b/file"
differences=$(follow --dry-run)
[[ $differences == ">fc"* ]] || fail "the comparison has missed a change"
