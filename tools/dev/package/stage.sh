# shellcheck shell=bash
# Part of tools/package: the files that the formats contain, in $STAGE/{bin,sbin,lib,share,etc}.

readonly DEPS_SOURCES=${TRAINFS_DEPS:-/opt/trainfs-deps}/share/trainfs-deps
# Debian packages whose headers are compiled into the programs.
readonly HEADER_PACKAGES=(libcli11-dev libfmt-dev libspdlog-dev libtomlplusplus-dev libxxhash-dev nlohmann-json3-dev)

build_option() { # NAME
  meson introspect --buildoptions "$BUILD" |
    python3 -c 'import json, sys; print(*(o["value"] for o in json.load(sys.stdin) if o["name"] == sys.argv[1]))' "$1"
}

project_version() {
  meson introspect --projectinfo "$BUILD" | python3 -c 'import json, sys; print(json.load(sys.stdin)["version"])'
}

# The programs find each other relative to their own paths, so a build for any prefix will do.
stage() {
  local installed=$WORK/installed helpers
  [ "$(build_option config_dir)" = /etc/trainfs ] || die "$BUILD must have the default config_dir, /etc/trainfs"
  helpers=$(build_option mount_helper_dir)
  [[ $helpers == /* ]] || helpers=$PREFIX/$helpers
  meson install -C "$BUILD" --no-rebuild --quiet --destdir "$installed"
  [ "$helpers" = "$PREFIX/sbin" ] || mv "$installed$helpers"/{,u}mount.* "$installed$PREFIX/sbin/"
  mv "$installed$PREFIX" "$STAGE"
  mv "$installed/etc" "$STAGE/"
  ! is_in_debian_system || remove_host_rpath
  [ "$PREFIX" != /usr ] || mv "$STAGE"/share/zsh/{vendor-completions,site-functions}
  install -D -m 644 "$ROOT/packaging/needrestart.conf" "$STAGE/etc/needrestart/conf.d/trainfs.conf"
  stage_licenses "$STAGE/share/doc/trainfs/third-party"
  if has_agent; then
    stage_go_licenses "$STAGE/share/doc/trainfs/third-party/go"
  else
    find "$STAGE"/{etc,lib,share/man} -name '*bucket-agent*' -delete
  fi
}

# tools/build has added it, for the machine that runs the Debian system.
remove_host_rpath() {
  local file
  for file in "$STAGE"/{bin,sbin,lib}/*; do
    [[ -f $file && ! -L $file && $(patchelf --print-rpath "$file" 2>/dev/null) == *"$TRAINFS_HOST_LIBRARIES"* ]] || continue
    patchelf --remove-rpath "$file"
  done
}

# A build without Go lacks it.
has_agent() { [ -e "$STAGE/sbin/trainfs-bucket-agent" ]; }

# copy_stage DIRECTORY PREFIX: a copy whose units and examples name the programs below PREFIX.
copy_stage() {
  cp -a "$STAGE" "$1"
  # shellcheck disable=SC2016 # Perl expands it.
  find "$1/lib/systemd" "$1/etc/trainfs" -type f -exec \
    env FROM="$PREFIX" TO="$2" perl -pi -e 's{\Q$ENV{FROM}\E(?=/s?bin/)}{$ENV{TO}}g' {} +
}

stage_licenses() { # DIRECTORY
  local package
  mkdir "$1"
  tar -xOf "$DEPS_SOURCES"/capnproto_*.tar.gz --wildcards '*/LICENSE.txt' >"$1/capnproto.txt"
  tar -xOf "$DEPS_SOURCES"/fuse3_*.tar.gz --wildcards '*/LICENSE' '*/LGPL2.txt' >"$1/libfuse.txt"
  cp "$TOOLS"/dev/deps.d/libfuse-*.patch "$1/"
  find "$DEPS_SOURCES" -name '*.tar.gz' -printf '%f\n' | sort | sed -E 's/_/ /; s/\.orig.*//' >"$1/sources.txt"
  for package in "${HEADER_PACKAGES[@]}"; do add_license "$package" "$1"; done
}

# One file for Go's runtime, and one for each module that is linked into the agent.
stage_go_licenses() { # DIRECTORY
  local go=("$ROOT/deploy/go" --as-is -C "$ROOT/src/bucket_agent") modules module version directory texts
  mkdir "$1"
  directory=$("${go[@]}" env GOROOT)
  if [ -e "$directory/LICENSE" ]; then
    cp --no-preserve=mode "$directory/LICENSE" "$1/go.txt"
  else
    cp "/usr/share/doc/$(package_of "$directory/bin/go" | cut -d: -f1)/copyright" "$1/go.txt"
  fi
  "${go[@]}" env GOVERSION | sed 's/^go/go /' >"$1/sources.txt"
  modules=$("${go[@]}" list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' . | sort -u | grep .)
  while read -r module version directory; do
    texts=$(cd "$directory" && find . -type f -regextype egrep -iregex '.*/(LICEN[CS]E|COPYING|NOTICE|PATENTS)(\.txt|\.md)?' -print0 |
      sort -z | xargs -0 -r tail -v -n +1)
    [ -n "$texts" ] || die "the Go module $module has no license file"
    printf '%s\n' "$texts" >"$1/${module//\//_}.txt"
    echo "$module $version" >>"$1/sources.txt"
  done <<<"$modules"
}

# add_license DEBIAN_PACKAGE DIRECTORY: copies its license, and notes its source package in sources.txt.
add_license() {
  local source version
  read -r source version < <(dpkg-query -W -f '${source:Package} ${source:Version}\n' "$1")
  cp "/usr/share/doc/${1%:*}/copyright" "$2/$source.txt"
  echo "$source $version" | sort -u -o "$2/sources.txt" - "$2/sources.txt"
}

# Prints "SONAME PATH" for each shared library that the programs load.
loaded_libraries() { # PROGRAM...
  env -u LD_LIBRARY_PATH ldd "$@" | awk '$2 == "=>" { print $1, $3 }' | sort -u
}

# Debian 12 lists some files below /lib, which is a link to /usr/lib.
package_of() { # FILE
  local file owner
  file=$(realpath "$1")
  owner=$(dpkg-query -S "$file" 2>/dev/null || dpkg-query -S "${file#/usr}") ||
    die "$1 belongs to no Debian package, so its license is unknown"
  echo "${owner%%: *}"
}

debian_release() { sed -nE 's/^VERSION_ID="?([0-9]+).*/\1/p' /etc/os-release; }
