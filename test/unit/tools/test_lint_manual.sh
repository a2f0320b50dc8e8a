#!/usr/bin/env bash
# Runs tools/lint on a scratch manual, and checks that it reports each kind of broken reference and no intact one.
# shellcheck disable=SC2016 # The backticks are Markdown.
set -euo pipefail
root=$(realpath "$(dirname "$0")/../../..")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

mkdir -p "$work"/{tools/dev,docs/design,docs/users,man,src/base/io}
cd "$work"
cp "$root/tools/lint" tools/
cp -r "$root"/tools/dev/{debian,lint,python} tools/dev/
: >tools/dev/lint/exempt.txt
git init -q .
echo /tools/ >>.git/info/exclude

# The real manual has these pages too, because the real lint reads this script.
page=docs/design/fuse.md
guide=docs/users/getting-started.md
echo 'void Ring::submitAll();' >src/base/io/ring.h
printf '%s\n' '# A `tfs df`, or [two](../design/)' '## Twice' '## Twice' '```' '# Comment [a](nowhere)' '```' \
  '`DataLoader` in `train.py`' >$guide
printf '%s\n' '# Top' "[a](../../$guide#a-tfs-df-or-two) [b](../../$guide#twice-1) [c](#top) [d](https://example.org/x)" \
  '`src/base/`, `io/ring.h`, `ring.h`, `src/*/io/`, `build/src/x`, `test/NAME.sh`, `Ring::submitAll()`, `a[0](b)`' >$page
echo "See $guide#twice." >man/tfs.1
git add .
git -c user.name=test -c user.email=test@example.org commit -qm intact
tools/lint docs man

# Appends a line to a file, and expects the lint to fail with a message.
refuses() { # FILE LINE MESSAGE
  local output
  printf '%s\n' "$2" >>"$1"
  if output=$(tools/lint --changed 2>&1) || [[ $output != *"$3"* ]]; then
    echo "FAILED: '$2' in $1 should give '$3', but gave: $output"
    exit 1
  fi
  git checkout -q .
}

refuses $page '[a](gone)' "$page:4: docs/design/gone does not exist"
refuses $page '<img src="gone.png">' 'gone.png does not exist'
refuses $page "[a](../../$guide#twice-2)" 'has no heading #twice-2'
refuses $page "[a](../../$guide#comment-a)" 'has no heading #comment-a'
refuses $page '`src/base/ring.h`' 'src/base/ring.h does not exist'
refuses $page '`src/*/gone/`' 'src/*/gone/ does not exist'
refuses $page '`base/io/ring.h`' 'is in no folder that this page names'
refuses $page '`gone.cc`' 'no file is named gone.cc'
refuses $page '`Ring::submit`' 'no source file has the name submit'
refuses $guide $'```\ntools/gone --help\n```' 'tools/gone does not exist'
refuses man/tfs.1 '\fIusers/getting\-started.md#a\-tour\fR' "man/tfs.1:2: $guide has no heading #a-tour"

echo "a file that has not changed is checked too"
rm $guide
refuses $page '' "man/tfs.1:1: $guide does not exist"
