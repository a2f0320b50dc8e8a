#include "mds/maintenance/drain/ost_scan.h"

#include <algorithm>
#include <optional>
#include <string_view>

#include "mds/cluster/placement/placers.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/paged_scan.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::mds {
namespace {

// The key prefixes in the order in which a layout can pass through them: a reservation or a move
// target becomes an inode's layout, and any of these becomes garbage, or is kept first.
constexpr std::string_view kScanOrder = "NMIYG";

// The most stripes in one step, which matters for very wide layouts.
constexpr size_t kScanStripesPerStep = 65'536;
constexpr size_t kScanKeptPerStep = 1024;

// Visits the kept inodes that have the numbers of a range of inode keys, as many as fit into a
// page. Returns the inode key at which they go on. An empty key is the end.
std::string readKept(const View& view, std::string_view from, std::string_view end,
                     const ScanPage::Visit& visit) {
  const auto asInodeKey = [](std::string_view key) {
    return std::string(kInodesPrefix).append(key.substr(kKeptInodesPrefix.size()));
  };
  const auto first = std::string(kKeptInodesPrefix).append(from.substr(kInodesPrefix.size()));
  std::string next(end);
  size_t records = 0;
  view.scan(first, kKeptInodesPrefix, [&](std::string_view key, std::string_view value) {
    if (!end.empty() && asInodeKey(key) >= end) return false;
    if (++records > kScanKeptPerStep) {
      next = asInodeKey(key);
      return false;
    }
    visit(key, value);
    return true;
  });
  return next;
}

class OstScan {
 public:
  OstScan(const OstTable& table, const std::set<uint32_t>& osts) : table_(table), osts_(osts) {}

  ScanStep run(const View& view, std::string from) {
    for (size_t kind = from.empty() ? 0 : kScanOrder.find(from[0]); kind < kScanOrder.size();
         ++kind, from.clear()) {
      const auto prefix = kScanOrder.substr(kind, 1);
      const auto first = from.empty() ? prefix : std::string_view(from);
      step_.next = prefix == kInodesPrefix
                       ? readInodes(view, first)
                       : page_.read(view, first, prefix,
                                    [&](auto key, auto value) { read(view, key, value); });
      if (!step_.next.empty()) break;
    }
    return std::move(step_);
  }

 private:
  // Inodes and kept inodes are read as one sequence by their numbers. A removal keeps the number,
  // and a restore takes a higher one, so neither moves a layout behind the cursor.
  std::string readInodes(const View& view, std::string_view from) {
    const auto keptEnd = readKept(view, from, {}, [](auto, auto) {});
    const auto end = page_.read(view, from, kInodesPrefix, [&](auto key, auto value) {
      if (keptEnd.empty() || key < keptEnd) read(view, key, value);
    });
    return readKept(view, from, end, [&](auto key, auto value) { addKept(key, value); });
  }

  void addKept(std::string_view key, std::string_view value) {
    const auto inode = inodeOfTrashKey(key);
    const auto kept = decodeKeptInode(value);
    if (const auto layout = inode && kept ? layoutOfKept(*inode, *kept) : std::nullopt)
      for (const uint32_t ost : ostsOf(*layout)) ++step_.found.osts[ost].kept;
  }

  void read(const View& view, std::string_view key, std::string_view value) {
    if (key.starts_with(kReservationsPrefix)) {
      const auto range = decodeReservedRange(inodeIn(key), value);
      range.forEachUnused([&](InodeId, const Layout& layout) {
        for (const uint32_t ost : addPending(layout))
          if (table_.config().isDraining(ost)) step_.heldDirectories.insert(range.directory);
      });
    } else if (key.starts_with(kMovesPrefix)) {
      addPending(decodeMove(inodeIn(key), value).target);
    } else if (key.starts_with(kGarbagePrefix)) {
      if (const auto layout = striping::decodeLayout(value)) addGarbage(*layout);
    } else if (key.starts_with(kReplacedPrefix)) {
      if (const auto layout = striping::decodeLayout(value)) addPending(*layout);
    } else if (const auto record = decodeInode(inodeOfKey(key), value); record.isRegular()) {
      const auto layout = decodeLayoutOf(record);
      // A further holder counts as pending, since it can become the first during the scan.
      if (isFurtherHolder(view, record.attributes.inode, layout))
        addPending(layout);
      else
        addFile(layout, record.attributes);
    }
  }

  std::set<uint32_t> ostsOf(const Layout& layout) {
    std::set<uint32_t> named;
    for (const Component& component : layout.components) {
      page_.addWork(component.chains.size());
      for (const ChainId chain : component.chains)
        if (osts_.contains(chain.value)) named.insert(chain.value);
    }
    return named;
  }

  std::set<uint32_t> addPending(const Layout& layout) {
    auto named = ostsOf(layout);
    for (const uint32_t ost : named) ++step_.found.osts[ost].pending;
    return named;
  }

  // A failed disk cannot delete objects, so a drain does not wait for that.
  void addGarbage(const Layout& layout) {
    for (const uint32_t ost : ostsOf(layout))
      if (const Ost* known = table_.find(ost); known == nullptr || known->diskFault.empty())
        ++step_.found.osts[ost].pending;
  }

  bool hasMemberHere(ChainId chain) const {
    const ChainRow* row = table_.chain(chain);
    return row != nullptr && std::ranges::any_of(row->members, [&](const ChainMember& member) {
             return osts_.contains(member.ost);
           });
  }

  // The holes of a sparse file are taken to be spread evenly.
  void addFile(const Layout& layout, const Attributes& file) {
    auto& found = step_.found;
    for (const uint32_t ost : ostsOf(layout)) ++found.osts[ost].files;
    if (file.sizeBytes == 0) return;
    const auto used = std::min(file.usedBytes, file.sizeBytes);
    for (const auto& [object, chain, exists] : striping::objectsOf(file.inode, layout, false)) {
      if (isReplicated(chain) ? !hasMemberHere(chain) : !osts_.contains(chain.value)) continue;
      const uint64_t length =
          striping::objectSize(layout, object.component, object.stripe, file.sizeBytes);
      const ParityCode code = codeOf(chain);
      const unsigned __int128 size =
          code ? FragmentShape::ofObject(code, length).lengthBytes(code.data) : length;
      const uint64_t bytes = roundUpToAllocation(size * used / file.sizeBytes);
      if (isReplicated(chain)) {
        found.chainBytes[chain.value] += bytes;
      } else {
        const auto& pool = layout.components[object.component].pool;
        found.osts[chain.value].bytes += bytes;
        found.poolBytes[nameOfPool(usablePool(table_.config(), pool))] += bytes;
      }
    }
  }

  const OstTable& table_;
  const std::set<uint32_t>& osts_;
  ScanStep step_;
  ScanPage page_{{.workMax = kScanStripesPerStep, .skipsCorrupt = true}};
};

}  // namespace

ScanStep scanForOsts(const View& view, const OstTable& table, const std::set<uint32_t>& osts,
                     const std::string& cursor) {
  return OstScan(table, osts).run(view, cursor);
}

void touchOstScan(const View& view, const std::string& cursor) {
  ScanPage page({.skipsCorrupt = true});
  const auto touch = [&](std::string_view key, std::string_view value) {
    if (!key.starts_with(kInodesPrefix)) return;
    if (const auto record = decodeInode(inodeOfKey(key), value); record.isRegular())
      (void)isFurtherHolder(view, record.attributes.inode, decodeLayoutOf(record));
  };
  for (size_t kind = cursor.empty() ? 0 : kScanOrder.find(cursor[0]); kind < kScanOrder.size();
       ++kind) {
    const auto prefix = kScanOrder.substr(kind, 1);
    const auto from = cursor.starts_with(prefix) ? std::string_view(cursor) : prefix;
    if (prefix == kInodesPrefix)
      (void)readKept(view, from, {}, [](auto, auto value) { (void)decodeKeptInode(value); });
    if (!page.read(view, from, prefix, touch).empty()) return;
  }
}

bool isScanCursor(const std::string& cursor) {
  return cursor.empty() ||
         (cursor.size() <= kNameBytesMax && kScanOrder.find(cursor[0]) != std::string_view::npos);
}

}  // namespace trainfs::mds
