# tfs bucket load keeps 64 requests in flight for 2,000 small files at 50 ms per request, and sends one for each file.
# Full only: it needs many requests to the S3 server.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server
start_cluster 3
data=$mnt/data
fill_bucket "" 2000 1000
start_agent
"$tfs" bucket link "$data" corpus

# A slow machine cannot start 64 requests in 50 ms, so the proxy also holds them once, in the middle of the load.
s3_reset
s3_delay 50
s3_fault hold kind=get skip=1000
"$tfs" bucket load "$data" >loaded &
has_passed() { (($(s3_count get) > 1000)); }
until_true 300 has_passed
expect_soon 64 s3_count held
s3_clear
wait $!
expect "loaded 2000 files (1.9 MiB)" cat loaded
expect 64 s3_count peak
expect 2000 s3_count all

expect 0 released_files "$data"
python3 - "$data" <<'PYTHON'
import sys
from pathlib import Path

for number in range(2000):
    key = f"d{number // 1000:03}/f{number:06}"
    assert Path(sys.argv[1], key).read_text() == (f"{key}\n" * 1000)[:1000], key
PYTHON
expect 2000 s3_count all
