#include "mds/state/namespace/reserved_numbers.h"

#include <kj/debug.h>

#include <algorithm>
#include <cstring>
#include <span>
#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/model/record_codec.h"
#include "striping/layout.h"
#include "trainfs/protocol/batch.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kSingleNumberVersion = 1, kNumberRangeVersion = 2;

size_t chainsPerLayout(const Layout& layout) {
  return layout.components.empty() ? 0 : layout.components.front().chains.size();
}

std::string packUsedBits(const std::vector<bool>& used) {
  std::string bits((used.size() + 7) / 8, '\0');
  for (size_t i = 0; i < used.size(); ++i)
    if (used[i]) bits[i / 8] = static_cast<char>(bits[i / 8] | 1 << (i % 8));
  return bits;
}

// The chains are copied in one piece, because a restricted key has the record read for each file.
void putRange(Txn& txn, const ReservedRange& range) {
  const auto& more = range.layouts.moreChains;
  RecordEncoder encoder(more.empty() ? kSingleNumberVersion : kNumberRangeVersion);
  encoder(range.session, range.directory, range.layouts.first);
  const std::string chains(reinterpret_cast<const char*>(more.data()),
                           more.size() * sizeof(ChainId));
  const std::string bits = packUsedBits(range.used);
  encoder.since(kNumberRangeVersion, chains, bits);
  txn.put(reservationKey(range.last()), encoder.take());
}

// The only record that can have the number, and the number in its key.
std::optional<std::pair<InodeId, std::string>> findRangeRecord(const View& view, InodeId inode) {
  auto next = view.first(reservationKey(inode), kReservationsPrefix, [](auto key, auto value) {
    return std::pair(inodeIn(key), std::string(value));
  });
  if (!next || next->first.value - inode.value >= kNumbersPerGrantMax) return std::nullopt;
  return next;
}

std::optional<ReservedRange> findRange(const View& view, InodeId inode) {
  const auto record = findRangeRecord(view, inode);
  if (!record) return std::nullopt;
  return decodeReservedRange(record->first, record->second);
}

std::optional<Reservation> reservationIn(const ReservedRange& range, InodeId inode) {
  if (!range.isUnused(inode)) return std::nullopt;
  return Reservation{range.session, range.directory, range.layoutOf(inode)};
}

}  // namespace

std::optional<LayoutSeries> LayoutSeries::of(const std::vector<Layout>& layouts) {
  const size_t width = layouts.empty() ? 0 : chainsPerLayout(layouts.front());
  if (width == 0) return std::nullopt;
  LayoutSeries series{.first = layouts.front()};
  Layout expected = series.first;
  for (const Layout& layout : std::span(layouts).subspan(1)) {
    if (chainsPerLayout(layout) != width) return std::nullopt;
    const auto& chains = layout.components.front().chains;
    expected.components.front().chains = chains;
    if (layout != expected) return std::nullopt;
    series.moreChains.insert(series.moreChains.end(), chains.begin(), chains.end());
  }
  return series;
}

size_t LayoutSeries::size() const {
  if (moreChains.empty()) return 1;
  const size_t width = chainsPerLayout(first);
  return width == 0 || moreChains.size() % width != 0 ? 0 : 1 + moreChains.size() / width;
}

Layout LayoutSeries::at(size_t index) const {
  KJ_ASSERT(index < size());
  Layout layout = first;
  if (index == 0) return layout;
  auto& chains = layout.components.front().chains;
  std::copy_n(&moreChains[(index - 1) * chains.size()], chains.size(), chains.begin());
  return layout;
}

bool ReservedRange::isUnused(InodeId inode) const {
  return inode >= first && inode <= last() && !used[inode.value - first.value];
}

Layout ReservedRange::layoutOf(InodeId inode) const {
  Layout layout = layouts.at(inode.value - first.value);
  KJ_REQUIRE(inode == first || striping::checkLayout(layout).empty(),
             "corrupt layout in an inode reservation record", inode.value);
  return layout;
}

ReservedRange decodeReservedRange(InodeId last, std::string_view bytes) {
  RecordDecoder decoder(bytes);
  ReservedRange range;
  decoder(range.session, range.directory, range.layouts.first);
  std::string chains;
  std::string bits(1, '\0');
  decoder.since(kNumberRangeVersion, chains, bits);
  auto& more = range.layouts.moreChains;
  more.resize(chains.size() / sizeof(ChainId));
  if (!more.empty()) std::memcpy(more.data(), chains.data(), more.size() * sizeof(ChainId));
  const size_t count = range.layouts.size();
  KJ_REQUIRE(decoder.version() == (more.empty() ? kSingleNumberVersion : kNumberRangeVersion) &&
                 decoder.finished() && chains.size() % sizeof(ChainId) == 0 && count != 0 &&
                 count <= std::min<uint64_t>(kNumbersPerGrantMax, last.value) &&
                 last.value != UINT64_MAX && bits.size() == (count + 7) / 8,
             "corrupt inode reservation record", last.value);
  range.first = {last.value - count + 1};
  range.used.resize(count);
  for (size_t i = 0; i < count; ++i) range.used[i] = (bits[i / 8] >> (i % 8) & 1) != 0;
  return range;
}

void reserveNumbers(Txn& txn, SessionId session, InodeId directory, InodeId first,
                    const LayoutSeries& layouts) {
  putRange(txn, {session, directory, first, layouts, std::vector<bool>(layouts.size())});
}

std::optional<Reservation> findReservation(const View& view, InodeId inode) {
  const auto range = findRange(view, inode);
  return range ? reservationIn(*range, inode) : std::nullopt;
}

bool mayBeReserved(const View& view, InodeId inode) {
  const auto record = findRangeRecord(view, inode);
  if (!record) return false;
  bool isReserved = true;
  (void)kj::runCatchingExceptions(
      [&] { isReserved = decodeReservedRange(record->first, record->second).isUnused(inode); });
  return isReserved;
}

std::optional<Reservation> NumberUser::find(InodeId inode) {
  auto known = loaded_.lower_bound(inode);
  if (known == loaded_.end() || inode < known->second.range.first) {
    auto range = findRange(txn_, inode);
    if (!range) return std::nullopt;
    const InodeId last = range->last();
    known = loaded_.try_emplace(last, Loaded{*std::move(range)}).first;
  }
  return reservationIn(known->second.range, inode);
}

void NumberUser::use(InodeId inode) {
  const auto known = loaded_.lower_bound(inode);
  KJ_ASSERT(known != loaded_.end() && known->second.range.isUnused(inode));
  auto& [range, isChanged] = known->second;
  range.used[inode.value - range.first.value] = true;
  isChanged = true;
}

void NumberUser::store() {
  for (const auto& [last, one] : std::exchange(loaded_, {})) {
    if (!one.isChanged) continue;
    if (std::ranges::find(one.range.used, false) == one.range.used.end())
      txn_.erase(reservationKey(last));
    else
      putRange(txn_, one.range);
  }
}

}  // namespace trainfs::mds
