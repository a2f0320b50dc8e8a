#include "tfs/move/migrate_data.h"

#include <sys/stat.h>

#include <cstring>
#include <sstream>
#include <string>

#include "admin/cluster/mount_attributes.h"
#include "tfs/cli/command.h"
#include "tfs/cli/input_text.h"
#include "tfs/layout/layout_yaml.h"
#include "tfs/move/migrate_options.h"
#include "tree/layout_xattr.h"

namespace trainfs::tfs {
namespace {

// For a directory without a layout of its own, that of the files that are created in it.
Result<Layout> readTemplate(const std::string& path) {
  auto layout = readLayout(path);
  if (!layout && layout.error() == Errno(ENODATA)) layout = readDefaultLayout(path);
  if (!layout) return layout;
  return templateShape(*layout);
}

// Takes only regular files: a directory that `find` has matched does not stand for its tree.
int readPathList(MigrateRequest& request) {
  constexpr size_t kListBytesMax = 256 * kMiB;
  const auto text = readInputText(request.listFrom, kListBytesMax);
  if (const int code = text.errnoOrZero(); code != 0) {
    const char* why = code == EFBIG ? "it is larger than 256 MiB; use xargs" : std::strerror(code);
    return failure(kMigrate.name, "cannot read the list '" + request.listFrom + "': " + why, code);
  }
  if (!request.listHasNuls && text->find('\0') != std::string::npos)
    return usageError(kMigrate.name, "the list of files has NUL bytes; add -0");
  std::istringstream list(*text);
  for (std::string path; std::getline(list, path, request.listHasNuls ? '\0' : '\n');) {
    struct stat status{};
    if (!path.empty() && (lstat(path.c_str(), &status) != 0 || S_ISREG(status.st_mode)))
      request.migration.paths.push_back(path);
  }
  return 0;
}

}  // namespace

int migrateData(int argc, char** argv) {
  auto request = parseMigrate(argc, argv);
  if (const auto exitStatus = request.report(kMigrate)) return *exitStatus;
  if (!request.copyFrom.empty()) {
    const auto layout = readTemplate(request.copyFrom);
    if (!layout)
      return failure(kMigrate.name,
                     "cannot read the layout of '" + request.copyFrom +
                         "': " + layoutError(layout.error().code()),
                     layout.error().code());
    request.migration.change.layout = *layout;
  }
  if (!request.yamlFrom.empty())
    if (const int code =
            loadLayoutYaml(kMigrate.name, request.yamlFrom, request.migration.change.layout))
      return code;
  if (!request.listFrom.empty())
    if (const int code = readPathList(request)) return code;
  return runMigration(request.migration);
}

}  // namespace trainfs::tfs
