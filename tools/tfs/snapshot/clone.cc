// tfs clone: copies a file or tree without copying its data.
#include <cstdio>

#include "snapshot/snapshots.h"
#include "tfs/snapshot/snapshot_commands.h"

namespace trainfs::tfs {
namespace {

constexpr option kCloneOptions[] = {{"per-file", no_argument, nullptr, 'p'},
                                    {"help", no_argument, nullptr, kLongHelp},
                                    {nullptr, 0, nullptr, 0}};

int runClone(int argc, char** argv) {
  bool perFile = false;
  OptionReader reader(argc, argv, ":h", kCloneOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kClone.name, reader.complaint(option));
    if (option != 'p') return std::fputs(kClone.help, stdout), 0;
    perFile = true;
  }
  const int first = reader.firstPositional();
  if (argc - first != 2 || argv[first + 1][0] == '\0')
    return usageError(kClone.name, "expected a SOURCE and a TARGET");
  return reportingFailures(kClone.name,
                           [&] { return clonePath(argv[first], argv[first + 1], perFile), 0; });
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
