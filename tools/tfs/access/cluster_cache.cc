#include "tfs/access/cluster_cache.h"

#include "admin/cluster/chains.h"
#include "admin/cluster/mount_attributes.h"
#include "tfs/cli/command.h"

namespace trainfs::tfs {

const ClusterStatus* ClusterCache::statusFor(const std::string& path, const Layout& layout) {
  if (!mounts_) mounts_ = trainfsMounts();
  const Mount* mount = mounts_->size() == 1 ? &mounts_->front() : mountOf(*mounts_, path);
  if (mount == nullptr) return nullptr;
  auto [found, stale] = entries_.try_emplace(mount->point);
  Entry& entry = found->second;
  if (!entry.status.error.empty()) return nullptr;
  for (const Component& component : layout.components)
    for (const ChainId chain : component.chains)
      if (isReplicated(chain) && findChain(entry.status, chain) == nullptr)
        stale |= entry.asked.insert(chain.value).second;
  if (stale) entry.status = askCluster(withPresentServers(*mount));
  if (entry.status.error.empty()) return &entry.status;
  warning(command_,
          mount->point + ": cannot query the MDS for the copies of files: " + entry.status.error);
  return nullptr;
}

}  // namespace trainfs::tfs
