# shellcheck shell=bash
# Part of tools/package: runs debhelper on the staged files, with the rules in packaging/debian.

build_debs() {
  local source=$WORK/debs/trainfs files soname path raft
  files=$source/debian/tmp
  mkdir -p "$source"
  cp -R "$ROOT/packaging/debian" "$source/"
  mkdir "$files"
  copy_stage "$files/usr" /usr
  mv "$files/usr/etc" "$files/"
  mv "$files"/usr/share/zsh/{site-functions,vendor-completions}
  rm "$files/usr/share/doc/trainfs/LICENSE" # debian/copyright refers to the system's copy.

  # Debian 12 has this version of libraft only in its backports, and the MDT's log depends on the version.
  read -r soname path < <(loaded_libraries "$STAGE/sbin/trainfs-mds" | grep '^libraft\.')
  install -D -m 644 "$path" "$files/usr/lib/trainfs/$soname"
  raft=$(package_of "$path")
  add_license "$raft" "$files/usr/share/doc/trainfs/third-party"
  dpkg-query -W -f 'raft:Source=${source:Package} (= ${source:Version})\n' "$raft" >"$source/debian/raft.substvars"

  has_agent || perl -00 -ni -e 'print unless /^Package: trainfs-bucket-agent$/m' "$source/debian/control"
  describe_source "$source/debian"
  # Without debian/rules clean, which would delete debian/tmp.
  (cd "$source" && dpkg-buildpackage --build=binary --no-pre-clean --no-sign --no-check-builddeps)
  mkdir "$RESULTS/debug"
  mv "$WORK"/debs/*-dbgsym_*.deb "$RESULTS/debug/"
  mv "$WORK"/debs/*.deb "$RESULTS/"
}

# The name of the release in the version lets an upgrade of Debian replace packages of the same commit.
describe_source() { # DEBIAN_DIRECTORY
  local maintainer="${DEBFULLNAME:-trainfs project} <${DEBEMAIL:-packages@trainfs.invalid}>"
  MAINTAINER=$maintainer perl -pi -e 's/\@MAINTAINER\@/$ENV{MAINTAINER}/' "$1/control"
  cat >"$1/changelog" <<END
trainfs ($PACKAGE_VERSION+deb$(debian_release)) unstable; urgency=medium

  * Built from commit $TRAINFS_COMMIT.

 -- $maintainer  $(date -R -u -d "@${SOURCE_DATE_EPOCH:-$(date +%s)}")
END
}
