#include "trainfs/protocol/footprint.h"

#include <variant>

#include "trainfs/protocol/changes.h"

namespace trainfs {

std::vector<InodeId> Footprint::directories() const {
  std::vector<InodeId> all;
  for (const auto& entry : entries())
    if (all.empty() || all.back() != entry.directory) all.push_back(entry.directory);
  return all;
}

std::vector<InodeId> Footprint::inodes() const {
  std::vector<InodeId> all;
  if (namesInode()) all.push_back(inode_);
  for (const auto& entry : entries()) all.push_back(entry.directory);
  if (accessed_ != nullptr)
    for (const auto& file : *accessed_) all.push_back(file.inode);
  return all;
}

Footprint footprintOf(const ClientOperation& op) {
  return std::visit([](const auto& each) { return each.footprint(); }, op);
}

}  // namespace trainfs
