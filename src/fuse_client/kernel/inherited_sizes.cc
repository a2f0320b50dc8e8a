#include "fuse_client/kernel/inherited_sizes.h"

#include <algorithm>
#include <utility>

#include "client/cache/attribute_view.h"

namespace trainfs::client {

void InheritedSizes::add(InodeId file, uint32_t settings) {
  File& known = files_.try_emplace(file, File{settings}).first->second;
  known.settings = std::min(known.settings, settings);
}

void InheritedSizes::start() {
  endedAt_ = Clock::time_point::max();
  takeover_.add();
  invalidations_.afterAll([this] {
    alarms_.after(kQuietAfter, [this] {
      endedAt_ = Clock::now();
      takeover_.settled();
    });
  });
}

bool InheritedSizes::needsExtension(InodeId file, Clock::time_point receivedAt) {
  if (receivedAt > endedAt_.load()) return false;
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(file);
  return found != files_.end() && !std::exchange(found->second.wasExtended, true);
}

bool InheritedSizes::mayBeTooLarge(Inode& file, Clock::time_point receivedAt) {
  if (receivedAt > endedAt_.load()) return false;
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(file.id);
  const auto settings = static_cast<uint32_t>(AttributeView(file).lastKnown().settings);
  return found != files_.end() && settings != found->second.settings;
}

}  // namespace trainfs::client
