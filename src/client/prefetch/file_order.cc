#include "client/prefetch/file_order.h"

#include <algorithm>
#include <numeric>

namespace trainfs::client {

namespace {

// As many are read ahead as were just read in a row before this one.
constexpr size_t kRowLeast = 3, kRowMost = 8;
constexpr uint64_t kRecentReads = 64;

}  // namespace

FileOrder::FileOrder(std::vector<File> listed) {
  for (auto& file : listed)
    if (indexes_.emplace(file.inode, entries_.size()).second) entries_.push_back({std::move(file)});
  auto& [asListed, byName, byNumber] = orders_;
  asListed.resize(entries_.size());
  std::iota(asListed.begin(), asListed.end(), 0);
  byName = asListed;
  std::ranges::sort(byName, {}, [&](uint32_t i) -> auto& { return entries_[i].file.name; });
  byNumber = byName;
  std::ranges::sort(byNumber, {}, [&](uint32_t i) {
    std::string_view name = entries_[i].file.name;
    return std::pair(name.size(), name);
  });
  for (size_t order = 0; order < kOrders; ++order)
    for (uint32_t place = 0; uint32_t i : orders_[order]) entries_[i].places[order] = place++;
}

bool FileOrder::isRecent(uint64_t at) const {
  return at != 0 && at + kRecentReads > reads_;
}

size_t FileOrder::readInRowBefore(const Entry& entry, size_t order) const {
  size_t place = entry.places[order], row = 0;
  for (uint64_t later = entry.readAt; row < std::min(place, kRowMost); ++row) {
    uint64_t at = entries_[orders_[order][place - row - 1]].readAt;
    if (!isRecent(at) || at > later) break;
    later = at;
  }
  return row;
}

std::vector<FileOrder::File> FileOrder::note(InodeId read) {
  auto found = indexes_.find(read);
  if (found == indexes_.end()) return {};
  Entry& entry = entries_[found->second];
  entry.readAt = ++reads_;
  std::vector<File> next;
  for (size_t order = 0; order < kOrders; ++order) {
    size_t row = readInRowBefore(entry, order), first = entry.places[order] + 1;
    if (row < kRowLeast) continue;
    for (size_t place = first; place < std::min(first + row, entries_.size()); ++place) {
      Entry& other = entries_[orders_[order][place]];
      if (isRecent(other.readAt) || isRecent(other.expectedAt)) continue;
      other.expectedAt = reads_;
      next.push_back(other.file);
    }
  }
  return next;
}

}  // namespace trainfs::client
