// tfs clone: copies a file or tree without copying its data.
#include <fcntl.h>

#include <cstdio>
#include <filesystem>

#include "tfs/snapshot/snapshot_commands.h"
#include "tfs/snapshot/snapshot_directory.h"
#include "tfs/snapshot/tree_clone.h"

namespace trainfs::tfs {
namespace {

namespace fs = std::filesystem;

constexpr const char* kName = "clone";
constexpr option kLongOptions[] = {{"per-file", no_argument, nullptr, 'p'},
                                   {"help", no_argument, nullptr, kLongHelp},
                                   {nullptr, 0, nullptr, 0}};

void clonePath(const std::string& sourceText, const std::string& targetText, bool perFile) {
  std::error_code error;
  const auto source = fs::canonical(sourceText, error);
  if (error) failAt("clone", sourceText, error.value());
  auto target = fs::absolute(targetText);
  if (fs::is_directory(target, error))
    target /= source.filename();
  else if (!target.has_filename())
    target = target.parent_path();
  const bool isFolder = fs::is_directory(source, error);
  const Folder from(isFolder ? source : source.parent_path());
  const Folder to(target.parent_path());
  requireTrainfs(from);
  requireTrainfs(to);
  const std::string name = target.filename();
  if (to.find(name)) failAt("create", target, EEXIST);
  const Staging staging(to, ".tfs-clone-");
  cloneEntry(from, isFolder ? "." : source.filename(), staging.folder(), name, perFile);
  // Only root can move a directory that it cannot write.
  const mode_t mode = staging.folder().stat(name).st_mode & ALLPERMS;
  const bool isLocked = isFolder && (mode & S_IWUSR) == 0 && geteuid() != 0;
  if (isLocked) fchmodat(staging.folder().fd(), name.c_str(), mode | S_IWUSR, 0);
  if (renameat2(staging.folder().fd(), name.c_str(), to.fd(), name.c_str(), RENAME_NOREPLACE) != 0)
    failAt("create", target);
  if (isLocked) fchmodat(to.fd(), name.c_str(), mode, 0);
}

int run(int argc, char** argv) {
  bool perFile = false;
  OptionReader reader(argc, argv, ":h", kLongOptions);
  for (int option; (option = reader.next()) != -1;) {
    if (option == '?' || option == ':') return usageError(kName, reader.complaint(option));
    if (option != 'p') return std::fputs(kClone.help, stdout), 0;
    perFile = true;
  }
  const int first = reader.firstPositional();
  if (argc - first != 2 || argv[first + 1][0] == '\0')
    return usageError(kName, "expected a SOURCE and a TARGET");
  return reportingFailures(kName,
                           [&] { return clonePath(argv[first], argv[first + 1], perFile), 0; });
}

constexpr const char* kHelp = R"(Usage: tfs clone [--per-file] SOURCE TARGET
Copies a file or tree like cp -a, but without copying its data. The first write to either copy of a
file gives that one its own data. If TARGET is a directory, the clone is made in it. Nothing is
overwritten. Quotas count each clone in full.

      --per-file   succeed even if the tree keeps changing; each file is still consistent

Example:
  tfs clone datasets/v1 datasets/v2
)";

}  // namespace

const Command kClone = {kName, "copy a file or tree without copying its data", kHelp, run};

}  // namespace trainfs::tfs
