#include "tfs/find/lost_objects.h"

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <optional>
#include <vector>

#include "admin/cluster/chains.h"
#include "admin/cluster/cluster.h"
#include "admin/cluster/groups.h"
#include "striping/layout.h"
#include "tfs/find/find_tests.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/types.h"

namespace trainfs::tfs {
namespace {

// A read of an object that has too few fragments waits for any member that could have one.
bool readsMayWait(const ClusterStatus& status, const ChainRow& row) {
  if (marginOf(status, row) < 0) return true;
  return row.isGroup() && std::ranges::any_of(copiesIn(status, row), [](const Copy& member) {
           return member.complete && !member.serves && !member.lost;
         });
}

// One byte of each data fragment: an object that cannot be decoded lacks at least one of them.
void addProbesOf(const Layout& layout, const ObjectExtent& extent, std::vector<uint64_t>& offsets) {
  const uint32_t parts = isParityGroup(extent.chain) ? codeOf(extent.chain).data : 1U;
  for (uint32_t part = 0; part < parts; ++part)
    offsets.push_back(striping::fileOffset(layout, extent.object.component, extent.object.stripe,
                                           extent.objectOffsetBytes + (part * kParityUnitBytes)));
}

}  // namespace

std::optional<bool> hasLostObject(const Candidate& file, const Layout& layout,
                                  const ClusterStatus& status) {
  if (layout.released || layout.components.empty()) return false;
  std::vector<uint64_t> offsets;
  std::optional<ChainId> unchecked;
  const FileRange all{.offsetBytes = 0, .lengthBytes = kFileBytesMax};
  for (const auto& extent : striping::objectRanges(kNoInode, layout, all, /*onlyExisting=*/true)) {
    const ChainRow* row = findChain(status, extent.chain);
    if (row == nullptr || !mayLackObjects(status, *row)) continue;
    if (readsMayWait(status, *row))
      unchecked = row->id;
    else
      addProbesOf(layout, extent, offsets);
  }
  const auto fails = offsets.empty() ? std::optional(false) : file.failsToRead(offsets);
  if (!unchecked || fails != false) return fails;
  file.complain(EHOSTDOWN, "cannot check for lost data, because members of " +
                               chainName(*unchecked) + " do not serve; see 'tfs health'");
  return std::nullopt;
}

}  // namespace trainfs::tfs
