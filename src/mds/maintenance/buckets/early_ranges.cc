#include "mds/maintenance/buckets/early_ranges.h"

#include <algorithm>
#include <utility>

#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {

std::shared_ptr<EarlyRanges::File> EarlyRanges::of(InodeId file) {
  auto& entry = files_[file];
  if (auto known = entry.lock()) return known;
  std::shared_ptr<File> made(new File, [this, file](const File* unused) {
    files_.erase(file);
    delete unused;
  });
  entry = made;
  return made;
}

bool EarlyRanges::File::has(uint64_t offsetBytes) const {
  return std::ranges::any_of(shared_.ranges, [offsetBytes](FileRange range) {
    return range.offsetBytes <= offsetBytes && offsetBytes < range.endBytes();
  });
}

kj::Promise<void> EarlyRanges::File::awaitNews(uint64_t offsetBytes) {
  Readers& readers = readers_[offsetBytes];
  if (readers.count++ == 0) readers.order = nextOrder_++;
  KJ_DEFER(if (--readers.count == 0) readers_.erase(offsetBytes));
  hasReader_.notify();
  co_await readers.news.wait();
}

std::optional<ArrivedRanges> EarlyRanges::File::arrived(const View& view, InodeId file,
                                                        uint64_t offsetBytes) const {
  if (!has(offsetBytes)) return std::nullopt;
  const auto record = findOrigin(view, file);
  const auto released = loadNode(view, file);
  auto fill = loadNode(view, shared_.fill);
  if (!record || !released || !fill || record->origin != shared_.origin ||
      fill->layout().generation <= released->layout().generation)
    return std::nullopt;
  return ArrivedRanges{*std::move(fill), shared_.ranges, std::string(dataOf(view, shared_.fill))};
}

void EarlyRanges::File::share(SharedFill shared) {
  shared_ = std::move(shared);
  for (auto& [offset, readers] : readers_)
    if (has(offset)) readers.news.notify();
}

std::vector<uint64_t> EarlyRanges::File::wanted() const {
  std::vector<uint64_t> offsets;
  for (const auto& [offset, readers] : readers_)
    if (!has(offset)) offsets.push_back(offset);
  std::ranges::sort(offsets, {}, [this](uint64_t offset) { return readers_.at(offset).order; });
  offsets.resize(std::min(offsets.size(), kWantedMax));
  return offsets;
}

}  // namespace trainfs::mds
