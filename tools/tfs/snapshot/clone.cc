// tfs clone: copies a file or tree without copying its data.

#include <cstdio>

#include "snapshot/snapshots.h"
#include "tfs/cli/command_line.h"
#include "tfs/snapshot/snapshot_commands.h"

namespace trainfs::tfs {
namespace {

int runClone(int argc, char** argv) {
  bool perFile = false;
  auto [exitStatus, words] = readCommandLine(kClone, argc, argv, {{"per-file", 0, perFile}});
  if (exitStatus) return *exitStatus;
  if (words.size() != 2 || words[1].empty())
    return usageError(kClone.name, "expected a SOURCE and a TARGET");
  const auto note = [](const std::string& line) { std::printf("cloned; %s\n", line.c_str()); };
  return reportingFailures(kClone.name, [&] {
    reportReleasedFiles(clonePath(words[0], words[1], perFile), note, warningsOf(kClone.name));
    return 0;
  });
}

constexpr const char* kCloneHelp = R"(Usage: tfs clone [--per-file] SOURCE TARGET
Copies a file or tree like cp -a, but without copying its data. The first write to either copy of a
file gives that one its own data. If TARGET is a directory, the clone is made in it. Nothing is
overwritten. Quotas count each clone in full.

      --per-file   succeed even if the tree keeps changing; each file is still consistent

Example:
  tfs clone datasets/v1 datasets/v2
)";

}  // namespace

const Command kClone = {"clone", "copy a file or tree without copying its data", kCloneHelp,
                        runClone};

}  // namespace trainfs::tfs
