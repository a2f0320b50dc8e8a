#include "mds/manager/inode_scan.h"

#include <utility>

#include "mds/model/keys.h"
#include "mds/model/records.h"
#include "mds/namespace/shares.h"
#include "striping/stripe_bytes.h"

namespace trainfs::mds {

InodeScanStep scanInodesOnOsts(const View& view, InodeId after, const std::set<uint32_t>& osts,
                               bool sumChains) {
  InodeScanStep step;
  const auto examine = [&](InodeId inode, InodeRecord record) {
    if (!record.isRegular() || record.layout.empty()) return;
    const auto& file = record.attributes;
    const auto layout = decodeLayoutOf(record);
    if (isFurtherHolder(view, inode, layout)) return;
    bool wanted = false;
    for (const auto& stripe : striping::stripeBytes(layout, file.sizeBytes, file.usedBytes)) {
      if (!isReplicated(stripe.chain))
        wanted = wanted || osts.contains(stripe.chain.value);
      else if (sumChains)
        step.chainBytes[stripe.chain.value] += stripe.bytes;
    }
    if (wanted)
      step.files.push_back({inode, file.sizeBytes, file.usedBytes, std::move(record.layout)});
  };
  size_t inodes = 0;
  size_t bytes = 0;
  view.scan(inodeKey(after) + '\0', inodesPrefix(),
            [&](std::string_view key, std::string_view value) {
              const InodeId inode = inodeOfKey(key);
              examine(inode, decodeInode(inode, value));
              bytes += value.size();
              if (++inodes < kScanStepInodesMax && bytes < kScanStepBytesMax) return true;
              step.last = inode;
              return false;
            });
  return step;
}

}  // namespace trainfs::mds
