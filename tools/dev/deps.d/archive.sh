# shellcheck shell=bash
# Part of tools/deps: the distribution's archive, as this machine reaches it.

# Sets ARCHIVE_URI and ARCHIVE_FILE, apt's own file that names it, from the source that the release itself comes
# from, so that any mirror and either format of that file will do.
find_archive() {
  archive_entry || update_lists # apt knows no suites before it has lists
  archive_entry || die "no Debian $(release_codename) repository is configured; add one to apt's sources"
}

archive_entry() {
  read -r ARCHIVE_URI ARCHIVE_FILE < <(apt-get indextargets --format '$(REPO_URI) $(SOURCESENTRY)' \
    'ORIGIN: Debian' 'LABEL: Debian' "CODENAME: $(release_codename)" 'COMPONENT: main' 'IDENTIFIER: Packages')
}

release_codename() { sed -nE 's/^VERSION_CODENAME="?([a-z]+)"?/\1/p' /etc/os-release; }

add_backports() {
  local key
  find_archive
  key=$(sed -nE 's/^Signed-By:[[:space:]]*(\/[^[:space:]]+).*/\1/Ip; s/^deb .*signed-by=([^] ]+).*/\1/p' \
    "${ARCHIVE_FILE%:*}" | head -n 1) # apt adds the number of the entry
  cat >/etc/apt/sources.list.d/trainfs-backports.sources <<END
Types: deb
URIs: $ARCHIVE_URI
Suites: $(release_codename)-backports
Components: main
${key:+Signed-By: $key}
END
  update_lists
}

# Enters the directory, and gets the package lists of a release into it, which may be another than this machine's. apt uses
# them when it is given RELEASE_OPTIONS. Call find_archive first.
use_release() { # codename directory
  RELEASE_OPTIONS=(
    -o "Dir::Etc::SourceList=$2/sources.list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$2/lists"
    -o Dir::State::Status=/dev/null -o Dir::Cache::PkgCache= -o Dir::Cache::SrcPkgCache=
    -o Acquire::Languages=none -o APT::Sandbox::User=root)
  mkdir -p "$2/lists/partial"
  cd "$2" || return
  echo "deb [arch=$(dpkg --print-architecture) signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
    "$ARCHIVE_URI $1 main" >sources.list
  run_apt "${RELEASE_OPTIONS[@]}" --error-on=any update
}

# Puts the tarball of a library (libraries.sh) into $WORK: the one of an earlier run, or the archive's, which has one
# pool of files for all its releases.
get_tarball() { # library
  local file=${TARBALL[$1]##*/} directory
  for directory in ${TRAINFS_DEPS_SOURCES:+"$TRAINFS_DEPS_SOURCES"} "$RECORDS"; do
    if sha256sum --check --status <<<"${SHA256[$1]}  $directory/$file" 2>/dev/null; then
      cp "$directory/$file" "$WORK/"
      return
    fi
  done
  find_archive
  step "downloading $file" fetch "${ARCHIVE_URI%/}/pool/main/${TARBALL[$1]}" "$WORK/$file" "SHA256:${SHA256[$1]}"
}

fetch() { # uri file hash
  /usr/lib/apt/apt-helper -o APT::Sandbox::User=root download-file "$@" && return
  say "Download ${2##*/} ($3) into a directory and set TRAINFS_DEPS_SOURCES to that directory." \
    "If the Debian archive no longer has the file, get it from snapshot.debian.org."
  return 1
}
