#include "manager/space/file_scan.h"

#include <stdexcept>
#include <utility>

#include "admin/output/plain_text.h"
#include "striping/layout_record.h"

namespace trainfs::manager {

ClusterState fetchState(PolicyContext& context) {
  return retrying(context, [](Cluster& cluster) { return cluster.state(); });
}

void requireRunning(const PolicyContext& context) {
  if (context.stop().isRaised()) throw std::runtime_error("the manager is stopping");
}

std::string describeProblem(InodeId inode, const std::string& message) {
  return tfs::formatFid(inode) + ": " + message;
}

FileScan::FileScan(PolicyContext& context, std::vector<uint16_t> mdts)
    : context_(context), mdts_(std::move(mdts)) {}

std::vector<ScannedFile> FileScan::next(const std::vector<uint32_t>& osts,
                                        std::map<uint32_t, uint64_t>* chainBytes) {
  const auto step = retrying(context_, [&](Cluster& cluster) {
    auto request = cluster.managerService(mdts_[position_]).scanFilesRequest();
    request.setAfter(after_);
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    request.setSumChains(chainBytes != nullptr);
    return cluster.call(request);
  });
  std::vector<ScannedFile> files;
  for (const auto file : step.getFiles()) {
    const auto record = file.getLayout().asChars();
    auto layout = striping::decodeLayout({record.begin(), record.size()});
    KJ_REQUIRE(layout.ok(), "a layout is malformed, or too new for this manager", file.getInode());
    files.push_back(
        {{file.getInode()}, file.getSizeBytes(), file.getUsedBytes(), *std::move(layout)});
  }
  if (chainBytes != nullptr)
    for (const auto chain : step.getChains()) (*chainBytes)[chain.getChain()] += chain.getBytes();
  after_ = step.getLast();
  if (after_ == 0) ++position_;
  return files;
}

}  // namespace trainfs::manager
