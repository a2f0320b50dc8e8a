#include "tfs/access/manager_warning.h"

#include "admin/services/manager_client.h"
#include "tfs/cli/command.h"

namespace trainfs::tfs {

void warnIfNoManager(const char* command, const Mount& mount, const std::string& effect) {
  const auto manager = askManager(mount);
  if (manager.error || !manager.status.active.empty()) return;
  warning(command, effect + " until a manager is active" +
                       (manager.status.electing ? "" : std::string(": ") + kNoManager));
}

}  // namespace trainfs::tfs
