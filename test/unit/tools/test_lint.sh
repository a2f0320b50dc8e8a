#!/usr/bin/env bash
# test_lint.sh BUILD: runs tools/lint on a small scratch tree and checks that each kind of fault fails it.
set -euo pipefail
build=$(realpath "$1")
root=$(realpath "$(dirname "$0")/../../..")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
  cat "$work/output"
  echo "FAILED at line ${BASH_LINENO[-2]}: $*"
  exit 1
}

put() { # FILE LINE...
  mkdir -p "$(dirname "$1")"
  printf '%s\n' "${@:2}" >"$1"
}

lint() { # EXPECTED_STATUS [ARGUMENT...]
  local status=0
  tools/lint --build "$build" "${@:2}" >"$work/output" 2>&1 || status=$?
  [ "$status" = "$1" ] || fail "exit status $status, expected $1"
}

reports() { grep -qE -- "$1" "$work/output" || fail "the output lacks: $1"; }

# Continues in a new copy of the clean tree.
fresh() { cd "$(mktemp -d -p "$work")" && cp -a "$work/clean/." .; }

"$root/tools/deps" --lint >/dev/null

# The clean tree has one new file of each language. Each one uses an exempt file that is full of faults.
mkdir -p "$work/clean/tools/dev"
cd "$work/clean"
cp "$root"/{.clang-format,.clang-tidy,.gitignore,.shellcheckrc,mypy.ini,ruff.toml} .
cp "$root/tools/lint" tools/
cp -r "$root"/tools/dev/{debian,lint,python} tools/dev/
git init -q .
printf '%s\n' /tools/dev/{debian,lint}/ >>.git/info/exclude # The real run checks these files.
put tools/deps '#!/bin/sh' 'exit 0'
chmod +x tools/deps
put tools/dev/lint/exempt.txt src/base/small_file.h tools/dev/run_scripts.py tools/dev/steps.sh tools/dev/python
put src/base/small_file.h '#pragma once' 'inline int   Old_Name(int x) { int unused; return x; }'
put tools/dev/run_scripts.py 'import os' 'def  old(x): return x' 'wrong: int = ""'
put tools/dev/steps.sh 'cd somewhere'
put src/base/new.h '#pragma once' '' 'int newName();'
put src/base/new.cc '#include "base/new.h"' '' '#include "base/small_file.h"' '' 'int newName() {' \
  '  return Old_Name(1);' '}'
put tools/dev/new.py 'import run_scripts' '' 'run_scripts.old(1)'
put tools/dev/new.sh '. tools/dev/steps.sh'
put test/untyped.py 'def untyped(x):' '    return x'
put build/ignored.py 'import  os'
lint 0

echo "another checkout uses the cached results"
fresh
lint 0
[ "$(<"$work/output")" = "lint passed" ] || fail "a linter ran again"

echo "a changed header invalidates a cached result, and findings are not cached"
echo 'int Bad_Name();' >>src/base/new.h
for _ in 1 2; do
  lint 1
  reports 'src/base/new.h:.*readability-identifier-naming'
done

echo "a coroutine must not hold a mutex while it waits"
fresh
cp "$root/src/base/task.h" src/base/
put src/base/new.cc '#include <mutex>' '' '#include "base/task.h"' '' 'trainfs::Task<> hold(std::mutex& mutex) {' \
  '  const std::lock_guard lock(mutex);' '  co_await std::suspend_always();' '}'
lint 1 src/base/new.cc
reports 'src/base/new.cc:.*misc-coroutine-hostile-raii'

echo "removing an exemption invalidates a cached result"
fresh
sed -i /small_file/d tools/dev/lint/exempt.txt
lint 1 src/base/new.cc
reports 'src/base/small_file.h:.*readability-identifier-naming'

echo "--changed checks only what differs from the upstream branch"
fresh
put src/base/old.cc 'int*  pointer = 0;'
put tools/old.py 'import  os'
put tools/old.sh 'cd somewhere'
commit() { git add -A && git -c user.name=test -c user.email=test@localhost commit -qm test; }
commit
git branch -q upstream
git branch -qu upstream
lint 0 --changed
put src/base/committed.cc 'int* pointer = 0;'
commit
put src/base/untracked.cc 'int* pointer = 0;'
put tools/untracked.py 'import os'
lint 1 --changed
reports 'untracked.py:.*F401'
reports 'committed.cc:.*modernize-use-nullptr'
reports 'untracked.cc:.*modernize-use-nullptr'
! grep -qF old. "$work/output" || fail "an unchanged file was checked"
lint 1 --since HEAD
! grep -qF committed.cc "$work/output" || fail "--since HEAD checked a committed file"
lint 1 --since absent
reports "no commit 'absent'"

echo "every linter reports, also in tests, lone headers and scripts without a suffix"
fresh
put src/base/format.cc 'int  spaces();'
put src/base/lone.h '#pragma once' 'int Bad_Name();'
put src/base/broken.cc '#include "absent.h"'
put test/unit/tidy.cc 'int* pointer = 0;'
put tools/format.py 'x  = 1'
put tools/python_script '#!/usr/bin/python3' 'import os' 'x: int = ""'
put tools/shell_script '#!/bin/sh' 'cd somewhere'
git add tools/shell_script
lint 1
reports 'src/base/format.cc:.*clang-format'
reports 'src/base/lone.h:.*readability-identifier-naming'
reports 'src/base/broken.cc:.*file not found'
reports 'test/unit/tidy.cc:.*modernize-use-nullptr'
reports 'tools/format.py'
reports 'tools/python_script:.*F401'
reports 'tools/python_script:.*\[assignment\]'
reports 'tools/shell_script:.*SC2164'

echo "each linter fails the run by itself, and --fix formats"
for file in src/base/format.cc src/base/lone.h tools/format.py tools/shell_script; do lint 1 "$file"; done
put tools/unused.py 'import os'
lint 1 tools/unused.py
put tools/untyped.py 'def untyped(x):' '    return x'
lint 1 tools/untyped.py
lint 0 --fix src/base/format.cc tools/format.py
lint 0 src/base/format.cc tools/format.py
lint 1 no/such/path

echo "many sources are checked together, although two define the same name"
for number in {1..9}; do put "src/base/many$number.cc" "int same = $number;"; done
put src/base/many5.cc 'int* pointer = 0;'
for _ in 1 2; do
  lint 1 src/base/many*.cc
  reports 'src/base/many5.cc:.*modernize-use-nullptr'
  ! grep -q redefinition "$work/output" || fail "a clash in a batch was reported"
done

echo "a tree without git is checked too"
rm -rf .git
lint 1 tools/shell_script
reports SC2164

echo "the include order applies to exempt files and to every spelling"
fresh
exempt() { # FILE LINE...
  put "$@"
  echo "$1" >>tools/dev/lint/exempt.txt
}
exempt src/mds/server/rpc/server.h ''
exempt src/mds/base/condition.h ''
exempt src/oss/loop/reactor.h '#include "mds/server/rpc/server.h"'
exempt include/trainfs/base/timer.h '#include <kj/async.h>'
exempt src/mds/state/ops/names/op_link.cc '#include "mds/server/rpc/server.h"' '#include "../../../server/rpc/server.h"' \
  '# include <mds/state/ops/../../server/rpc/server.h>' '#include "trainfs/base/timer.h"' '#include "mds/base/condition.h"'
exempt src/client/client.h '#include <fuse3/fuse_lowlevel.h>'
lint 1
for line in 1 2 3; do reports "op_link.cc:$line: .*higher layer"; done
reports 'op_link.cc:4: .*event loop'
reports 'op_link.cc:5: .*store is the only'
reports 'reactor.h:1: .*oss must not include mds'
reports 'client.h:1: .*FUSE'

echo "a folder needs a layer"
fresh
put src/extra/extra.h '#pragma once'
lint 1
reports 'src/extra: .*no layer'

echo "the exempt list follows a move, but cannot grow"
fresh
mv tools/dev/run_scripts.py test/
rm tools/dev/new.py
lint 1
reports 'run_scripts.py does not exist'
sed -i s,tools/dev/run_scripts,test/run_scripts, tools/dev/lint/exempt.txt
lint 0
exempt tools/run_scripts.py ''
exempt tools/added.py ''
lint 1
reports 'tools/run_scripts.py is a new file'
reports 'tools/added.py is a new file'
echo tools/added.py >>tools/dev/lint/baseline.txt
lint 1
reports 'baseline.txt: .*never change'

echo "a script is checked again when a file that it sources has changed"
fresh
put tools/inner.sh 'export value=1'
put tools/outer.sh '. tools/inner.sh'
put tools/user.sh '. tools/outer.sh' "echo \"\$value\""
lint 0 tools/user.sh
put tools/inner.sh 'export other=1'
lint 1 tools/user.sh
reports 'value is referenced but not assigned'

echo "a missing linter is an error"
fresh
mkdir "$work/bin"
for program in bash dirname realpath git clang{,-format,-scan-deps}-19 clang-tidy-22; do
  ln -s "$(command -v "$program")" "$work/bin/"
done
PATH=$work/bin tools/lint --build "$build" >"$work/output" 2>&1 && fail "lint passed without shellcheck"
reports 'not installed: shellcheck'
