#include "client/invariants.h"

#include <spdlog/spdlog.h>

#include <bit>

#include "client/cache/invariant_view.h"
#include "client/client.h"
#include "client/dirops/async_dirops.h"

namespace trainfs::client {

std::string_view brokenInvariant(Inode& inode) {
  return InvariantView(inode).firstBroken(WriteBack::kHeldOfFileMax);
}

std::string_view brokenInvariant(Client& client) {
  for (const InodePtr& file : client.files().writeBack().bufferedFiles())
    if (const auto broken = brokenInvariant(*file); !broken.empty()) return broken;
  AsyncDirops* dirops = client.mds().asyncDirops();
  return dirops == nullptr ? std::string_view() : dirops->brokenInvariant();
}

void noteBrokenInvariant(Client& client, std::string_view invariant) {
  if (invariant.empty() || !std::has_single_bit(++client.statistics().invariantViolations)) return;
  spdlog::error("internal error: the invariant '{}' does not hold; please report this bug",
                invariant);
}

}  // namespace trainfs::client
