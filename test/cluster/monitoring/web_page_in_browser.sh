# Chromium shows the web page through the death and the rebuild of an OST, with a job named <script>, and the page of
# tfs profile. With TRAINFS_SCREENSHOTS=DIRECTORY it keeps the pictures.
# Full only: it needs Chromium
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It starts its own managers, and expects the findings of its own shape.
. "$ROOT/test/lib/harness/monitoring.sh"
. "$ROOT/test/lib/harness/replication.sh"
"$ROOT/tools/deps" --browser
pictures=${TRAINFS_SCREENSHOTS:-$WORK}
up_options=(--mds 3)
start_racks 6
"$tfs" set_param copies=3 rebuild-rate=1M "$mnt"
for pool in nvme:0-2 hdd:3-5; do
  "$tfs" pool new "trainfs.${pool%:*}" "$mnt"
  "$tfs" pool add "trainfs.${pool%:*}" "OST[${pool#*:}]" "$mnt"
done
printf '[tiers]\nhot = "nvme"\ncold = "hdd"\n' >"$WORK/tiers.toml"
start_manager admin1
page=$(url_of admin1 "the web page")
for i in $(seq 48); do SLURM_JOB_ID=48207 make_file "$mnt/shard$i" 4M; done
"$tfs" tier load "$WORK/tiers.toml" "$mnt"
mkdir "$mnt/scratch"
"$tfs" qos set --job 48213 --bytes 300M "$mnt"
"$tfs" qos set --job '<script>*' --ops 400 "$mnt"
start_job 48213 stream "$mnt"/shard*
start_job '<script>document.title="ran"</script>' storm "$mnt/scratch"

browse() { # URL OPTION...
  # Chromium does not start as root with its sandbox.
  chromium --headless --no-sandbox --disable-gpu --disable-quic --no-first-run --disable-background-networking \
    --disable-component-update --disable-sync --no-proxy-server --hide-scrollbars --user-data-dir="$WORK/browser" \
    --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' "${@:2}" "$1" 2>>"$WORK/browser.log"
}
# shows TEXT...: the browser's document has all of these, and no script.
shows() {
  local text
  browse "$page" --dump-dom >"$WORK/dom"
  ! grep -qE '<script|<title>ran' "$WORK/dom" || fail "a job's name has become markup"
  for text in "$@"; do grep -qE -- "$text" "$WORK/dom" || return 1; done
}
photograph() { browse "$page" --window-size="1280,${2:-1180}" --screenshot="$pictures/$1.png" >/dev/null && [ -s "$pictures/$1.png" ]; }

until_true 60 shows '<title>trainfs: healthy' '&lt;script&gt;document.title' '>48213<' 'tier hot' 'pool hdd' 'rack rack2' \
  '6 of 6' 'class="s0" d="M[^"]*L'
photograph healthy

minicluster kill ost4
until_true 60 shows '<title>trainfs: degraded' 'OST0004 down' '5 of 6' 'systemctl restart trainfs-oss'
photograph degraded
"$tfs" set_param rebuild-after=1 "$mnt"
until_true 120 shows 'rebuild of [0-9]+ chains' 'OST000[0-5] rebuilding' ' objects '
photograph rebuilding
"$tfs" set_param rebuild-rate=default "$mnt"
minicluster start ost4
await_healthy
until_true 60 shows '<title>trainfs: healthy' 'OST0004 up' '6 of 6'
photograph recovered

make_file "$mnt/<script>" 1M
# shellcheck disable=SC2016 # for the inner shell
"$tfs" profile --fs "$mnt" --html "$WORK/profile.html" -- bash -c 'for step in 1 2 3 4 5 6; do
    for file in "$0"/shard?* "$0/<script>"; do dd if="$file" of=/dev/null iflag=direct bs=$((step * 32))k status=none; done
    ((step % 3)) || dd if=/dev/zero of="$0/step$step.pt" bs=1M count=100 conv=fsync status=none
    sleep 1
  done; head -c 20M /dev/zero >"$0/<script>"' "$mnt"
page=file://$WORK/profile.html
shows 'step6.pt' '/&lt;script&gt;' 'class="s1" d="M' || fail "the profile's page is incomplete"
photograph profile 1700
