#include "client/mds/striped_directories.h"

#include "striping/directory_stripes.h"

namespace trainfs::client {

void StripedDirectories::learn(const Node& directory) {
  InodeId inode = directory.attributes.inode;
  if (directory.stripes.empty()) return forget(inode);
  std::lock_guard lock(mutex_);
  if (known_.size() >= kMost && !known_.contains(inode)) known_.erase(known_.begin());
  known_[inode] = {directory.stripes, directory.hashSeed};
  count_ = known_.size();
}

void StripedDirectories::forget(InodeId directory) {
  if (count_ == 0) return;
  std::lock_guard lock(mutex_);
  known_.erase(directory);
  count_ = known_.size();
}

template <typename Hash>
uint16_t StripedDirectories::find(InodeId directory, Hash hash) const {
  if (count_ == 0) return directory.birthMdt();
  std::lock_guard lock(mutex_);
  auto found = known_.find(directory);
  if (found == known_.end()) return directory.birthMdt();
  return striping::mdtOf(found->second.stripes, directory, hash(found->second.hashSeed));
}

uint16_t StripedDirectories::mdtOf(InodeId directory, std::string_view name) const {
  if (name.empty() || name == "..") return directory.birthMdt();
  return find(directory, [&](uint64_t seed) { return striping::nameHash(seed, name); });
}

uint16_t StripedDirectories::mdtAfter(InodeId directory, uint64_t cookie) const {
  return find(directory, [&](uint64_t) { return striping::hashOfCookie(cookie + 1); });
}

void addPart(Node& directory, const Node& part) {
  auto& attributes = directory.attributes;
  attributes.links += part.attributes.links - 2;
  striping::addChanges(attributes, part.attributes.mtime, part.attributes.ctime);
  if (part.lease == kNoInode) directory.lease = kNoInode;
}

}  // namespace trainfs::client
