#!/bin/bash
# test_pages.sh BUILD PAGE...: the pages are all that there are, render without a warning, and name every option
# that the programs in the build directory name in their --help.
set -u
here=$(realpath "$(dirname "$(realpath "$0")")/../../../man")
build=$1
shift
wrong=0
complain() { echo "$*"; wrong=1; }

# The pages that no --help leads to below.
for page in trainfs.7 trainfs.conf.5 mount.trainfs.8 "$@"; do
  [ -e "$here/$page" ] || complain "there is no $page"
done
for page in "$here"/*.[1-8]; do
  [[ " $* " == *" ${page##*/} "* ]] || complain "${page##*/} is not in man/meson.build"
  grep -q '^\.SH SYNOPSIS' "$page" || complain "${page##*/} has no SYNOPSIS"
done
if command -v groff >/dev/null; then
  for page in "$here"/*.[1-8]; do
    said=$(groff -man -Tutf8 -ww -z "$page" 2>&1) || complain "groff fails on ${page##*/}"
    [ -z "$said" ] || complain "$said"
  done
else
  echo "skipped part: groff is not installed, so the pages are not rendered"
fi

plain() { sed 's/\\-/-/g; s/\\f[BIRP]//g' "$here/$1"; }
# options PAGE PROGRAM [ARGUMENT...]
options() {
  local page=$1 help option named
  shift
  [ -e "$here/$page" ] || { complain "there is no $page"; return; }
  help=$("$build/$@" --help) || { complain "$* --help fails"; return; }
  named=$(grep -oE -- '(^|[ ,[])--[a-z][a-z-]*' <<<"$help" | tr -d ' ,[' | sort -u)
  [ -n "$named" ] || complain "$* --help names no option"
  for option in $named; do
    plain "$page" | grep -qE -- "$option([^a-z-]|$)" || complain "$page does not name $option of $*"
  done
}
options trainfs-mds.8 src/mds/trainfs-mds
options trainfs-oss.8 src/oss/trainfs-oss
options trainfs-client.8 src/fuse_client/trainfs-client
options trainfs-manager.8 src/manager/trainfs-manager
options trainfs-gateway.8 src/gateway/trainfs-gateway
[ ! -e "$build/src/bucket_agent/trainfs-bucket-agent" ] || options trainfs-bucket-agent.8 src/bucket_agent/trainfs-bucket-agent
options mkfs.trainfs.8 tools/mkfs.trainfs
minicluster=$(realpath --relative-to="$build" "$here/../tools/minicluster")
for verb in up status export; do options trainfs-minicluster.1 "$minicluster" $verb; done
options tfs.1 tools/tfs/tfs
options tfs-setstripe.1 tools/tfs/tfs setstripe
options tfs-getstripe.1 tools/tfs/tfs getstripe
options tfs-df.1 tools/tfs/tfs df
for verb in ost osts mds mdts check fsck find path2fid fid2path features stats changelog changelog_register changelog_deregister \
  changelog_clear quota setquota project mkdir getdirstripe migrate pool get_param set_param upgrade health client clients chain scrub \
  setdirstripe getname data_version mirror locate rebalance tier heat_get warmup ladvise cache key auth \
  top qos profile doctor clone snapshot rm trash du backup recover pack unpack index \
  bucket hsm_state hsm_restore hsm_release hsm_archive; do
  options tfs-$verb.1 tools/tfs/tfs $verb
done

# A key of the configuration file is the name of a flag.
for program in src/mds/trainfs-mds src/oss/trainfs-oss src/manager/trainfs-manager src/gateway/trainfs-gateway tools/mkfs.trainfs; do
  keys=$("$build/$program" --help | sed -nE 's/^  (-n,)?--([a-z][a-z-]*).*/\2/p' | grep -vxE 'help|version|config|check-config|test-alerts|mount-only|mount-wait')
  [ -n "$keys" ] || complain "${program##*/} --help lists no flag"
  for key in $keys; do
    plain trainfs.conf.5 | grep -qE "^\.B[R]? $key( |$)" || complain "trainfs.conf.5 has no key $key of ${program##*/}"
  done
done
exit $wrong
