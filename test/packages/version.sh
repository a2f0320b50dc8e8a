# Every program names its commit and loads on RHEL 9; package versions sort upward from commit to commit.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=tools/dev/package/host_symbols.sh
. "$ROOT/tools/dev/package/host_symbols.sh"

programs=("$build"/src/{mds/trainfs-mds,oss/trainfs-oss,manager/trainfs-manager,gateway/trainfs-gateway,fuse_client/trainfs-client}
  "$build/src/bucket_agent/trainfs-bucket-agent" "$build"/tools/{mkfs.trainfs,mount.trainfs,umount.fuse.trainfs,tfs/tfs})
built_from=$(cut -d'"' -f2 "$build/src/commit.cc")
for program in "${programs[@]}"; do
  said=$("$program" --version)
  [[ $said == "${program##*/} "*[0-9].[0-9]*" (commit $built_from)" ]] || fail "$program --version: $said"
done

# Programs that are built on Debian 13 always need its glibc.
if grep -qx 'VERSION_ID="12"' /etc/os-release; then
  check_host_symbols "${programs[@]}" "$build/src/library/libtrainfs.so.1" || fail "RHEL 9 lacks these functions; call them through syscall(2)"
fi
echo 'unsigned arc4random(void); int main(void) { return arc4random(); }' | gcc -x c -o too_new -
expect "too_new needs GLIBC_2.36: arc4random" too_new_symbols too_new
! check_host_symbols too_new 2>/dev/null || fail "a function of glibc 2.36 was accepted"
# shellcheck disable=SC2016 # The inner shell expands it.
! said=$(bash -c 'for part in steps package/{stage,host_symbols,wheel}; do . "$ROOT/tools/dev/$part.sh"; done
  check_wheel_library ./too_new' 2>&1) || fail "a wheel that needs glibc 2.36 was accepted"
[[ $said == *"arc4random"*"the wheel would need a glibc newer than 2.34"* ]] || fail "$said"

# A small repository with the script that identifies the source.
unset TRAINFS_COMMIT
export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_{NAME,EMAIL}=test
script=tools/dev/package/commit
git init --quiet repository
(cd "$ROOT" && cp --parents .gitattributes $script "$WORK/repository")
cd repository
# shellcheck disable=SC2016 # git archive expands it.
echo '$Format:%H %ct$' >tools/dev/package/archived_commit.txt
git add .
earlier=0.1.0
sorts_later() {
  local version
  version=$($script --package-version 0.1.0)
  dpkg --compare-versions "$version" gt "$earlier" || fail "$version does not sort after $earlier"
  earlier=$version
}
for date in 2024-12-31T23:59:59Z{,,,} 2025-01-01T00:00:00Z; do
  GIT_COMMITTER_DATE=$date git commit --quiet --allow-empty -m next
  sorts_later
done
hash=$(git rev-parse HEAD | cut -c1-12)
mkdir archive copy
git archive HEAD | tar -x -C archive
cp -R tools copy/
expect "$hash" $script
expect "$hash" archive/$script
expect unknown copy/$script
echo >>.gitattributes
expect "$hash-dirty" $script
sorts_later
expect v1.2 env TRAINFS_COMMIT=v1.2 $script
! TRAINFS_COMMIT='a"b' $script 2>/dev/null || fail "a quotation mark was accepted in a C++ string"

# An unchanged commit must not cause a rebuild.
$script --source commit.cc
touch -d @1 commit.cc
$script --source commit.cc
expect 1 stat -c %Y commit.cc
