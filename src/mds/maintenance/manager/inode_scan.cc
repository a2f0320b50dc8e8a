#include "mds/maintenance/manager/inode_scan.h"

#include <utility>

#include "mds/state/namespace/paged_scan.h"
#include "mds/state/namespace/shares.h"
#include "striping/stripe_bytes.h"

namespace trainfs::mds {

InodeScanStep scanInodesOnOsts(const View& view, InodeId after, const std::set<uint32_t>& osts,
                               bool sumChains) {
  InodeScanStep step;
  ScanPage page({.recordsMax = 2048, .bytesMax = 512 * kKiB});
  FileCursor files(after);
  files.advance(view, page, [&](InodeRecord& record) {
    if (record.layout.empty()) return;
    const auto& file = record.attributes;
    const auto layout = decodeLayoutOf(record);
    if (isFurtherHolder(view, file.inode, layout)) return;
    bool wanted = false;
    for (const auto& stripe : striping::stripeBytes(layout, file.sizeBytes, file.usedBytes)) {
      if (!isReplicated(stripe.chain) || isParityGroup(stripe.chain))
        wanted = wanted || osts.contains(stripe.chain.value);
      if (sumChains && isReplicated(stripe.chain))
        step.chainBytes[stripe.chain.value] += bytesPerMember(stripe.chain, stripe.bytes);
    }
    if (wanted)
      step.files.push_back({file.inode, file.sizeBytes, file.usedBytes, std::move(record.layout)});
  });
  step.last = files.position();
  return step;
}

}  // namespace trainfs::mds
