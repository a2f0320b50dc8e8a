#include "mds/maintenance/trash/trash_census.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "mds/state/model/trash_keys.h"

namespace trainfs::mds {
namespace {

void findOldestRecords(const View& view, TrashCensus& census) {
  for (std::string from(kRemovalAgesPrefix);;) {
    std::optional<std::pair<uint32_t, RemovedNameId>> found;
    view.scan(from, kRemovalAgesPrefix, [&](std::string_view key, std::string_view /*value*/) {
      found = parseRemovalAgeKey(key);
      return !found;
    });
    if (!found) return;
    census.hasRecords = true;
    census.users[found->first].oldestNs = std::max<uint64_t>(found->second.timeNs, 1);
    if (found->first == UINT32_MAX) return;
    from = removalAgesPrefix(found->first + 1);
  }
}

// The store does not count objects. A user's entries are taken to be files of one stripe and of
// equal size.
void estimateKeptObjects(TrashCensus& census, const std::map<uint32_t, uint64_t>& bytesByUser) {
  for (auto& [id, chain] : census.chains) {
    for (auto& [uid, amount] : chain.users) {
      const unsigned __int128 entries = census.users[uid].usage.entries;
      const auto share = static_cast<uint64_t>(entries * amount.bytes / bytesByUser.at(uid));
      amount.objects = std::max<uint64_t>(std::min(share, amount.bytes / kAllocationBytes), 1);
      chain.total += amount;
    }
  }
}

}  // namespace

TrashCensus takeTrashCensus(const View& view) {
  TrashCensus census;
  findOldestRecords(view, census);
  view.forEach(kTrashUsersPrefix, [&](std::string_view key, std::string_view value) {
    if (const auto uid = parseTrashUserKey(key))
      census.users[*uid].usage = decodeTrashUsage(value).value_or(TrashUsage{});
  });
  std::map<uint32_t, uint64_t> bytesByUser;
  view.forEach(kTrashChainsPrefix, [&](std::string_view key, std::string_view value) {
    constexpr uint64_t kPlausibleBytesMax = uint64_t{1} << 56;
    const auto owner = parseTrashChainKey(key);
    const uint64_t bytes = decodeTrashBytes(value).value_or(0);
    if (!owner || bytes == 0 || bytes > kPlausibleBytesMax) return;
    census.chains[owner->first.value].users.emplace_back(owner->second,
                                                         TrashAmount{.bytes = bytes});
    uint64_t& sum = bytesByUser[owner->second];
    sum = std::min(sum + bytes, UINT64_MAX / 2);
  });
  estimateKeptObjects(census, bytesByUser);
  return census;
}

}  // namespace trainfs::mds
