#include "mds/state/store/store_damage.h"

#include "protocol/replica_condition.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

void StoreDamage::note(const std::string& reason) {
  {
    const MutexLock lock(mutex_);
    if (isFound_) return;
    reason_ = reason;
    isFound_ = true;
  }
  spdlog::error("the metadata store is corrupt: {}; see DAMAGED REPLICAS in trainfs-mds(8)",
                reason);
  if (stopsReplica()) record_();
}

void StoreDamage::fail(const std::string& reason) {
  note(reason);
  const auto text = fmt::format(
      "{}: {}", copies_ == Copies::kOne ? kOnlyReplicaDamaged : "the metadata store is corrupt",
      reason);
  throw Corruption({kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::heapString(text.c_str())});
}

std::string StoreDamage::reason() const {
  const MutexLock lock(mutex_);
  return reason_;
}

}  // namespace trainfs::mds
