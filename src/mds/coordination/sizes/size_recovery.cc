#include "mds/coordination/sizes/size_recovery.h"

#include <algorithm>
#include <utility>

#include "mds/coordination/leases/outdated.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

SizeRecovery::SizeRecovery(Store& store, OwnCommands& commands, LeaseService& leases,
                           Glimpse& glimpse, Truncations& truncations, kj::Timer& timer,
                           const ServerOptions& options)
    : store_(store),
      commands_(commands),
      leases_(leases),
      glimpse_(glimpse),
      truncations_(truncations),
      timer_(timer),
      retryDelay_(options.retryDelay) {}

kj::Promise<void> SizeRecovery::takeOver(const Session& writer) {
  return takeOver(writer, writtenBy(*store_.snapshot(), writer.id));
}

kj::Promise<void> SizeRecovery::takeOver(const Session& writer, std::vector<InodeId> files) {
  if (files.empty()) co_return;
  std::vector<Operation> marks;
  for (auto inode : files) {
    if (auto found = attempts_.find(inode); found != attempts_.end()) found->second.noteLostWriter();
    const auto open = writer.opens.find(inode);
    const bool wasWriting = open != writer.opens.end() && open->second;
    if (!wasWriting) mayBeCached_.insert(inode);
    // The objects' times need not show that the data has changed, and disk caches must see it.
    marks.push_back(SetAttrOp{.inode = inode});
    marks.push_back(OpenWriteOp{inode});
  }
  co_await commands_.runAll(std::move(marks));
  const auto view = store_.snapshot();
  for (auto inode : files)
    if (mayBeCached_.contains(inode) && !related(*view, Relation::kWriter, kMdsItself, inode))
      mayBeCached_.erase(inode);
  kick();  // only now: run() may have looked before the marks were there
}

void SizeRecovery::noteReport(const ReportOp& report) {
  if (auto found = attempts_.find(report.inode); found != attempts_.end())
    found->second.noteReport(report, truncations_.has(report.inode));
}

void SizeRecovery::kick() {
  pending_ = true;
  work_.notify();
}

kj::Promise<void> SizeRecovery::run() {
  for (size_t logged = 0;;) {
    auto files = writtenBy(*store_.snapshot(), kMdsItself);
    pending_ = !files.empty();
    if (!std::exchange(hasInherited_, true)) mayBeCached_.insert(files.begin(), files.end());
    if (std::exchange(logged, files.size()) != files.size() && pending_)
      spdlog::info("recovering the sizes of {} files from the OSTs", files.size());
    if (files.empty()) {
      co_await work_.wait();
      continue;
    }
    bool progress = false;
    for (size_t begin = 0; begin < files.size(); begin += kRecoveriesAtOnce) {
      size_t count = std::min(kRecoveriesAtOnce, files.size() - begin);
      auto attempts = kj::heapArrayBuilder<kj::Promise<bool>>(count);
      for (size_t i = 0; i < count; ++i) attempts.add(recover(files[begin + i]));
      for (bool done : co_await kj::joinPromises(attempts.finish())) progress |= done;
    }
    if (!progress) co_await timer_.afterDelay(retryDelay_);
  }
}

kj::Promise<void> SizeRecovery::recall(InodeId inode) {
  LeaseService::Claim claim(leases_, kMdsItself);
  const auto outdated = [&] { return outdatedByWriting(*store_.snapshot(), inode); };
  while (!claim.covers(outdated())) co_await leases_.recall(claim);
}

// False: an OST is away, or the file is being truncated; try again later.
kj::Promise<bool> SizeRecovery::recover(InodeId inode) {
  if (mayBeCached_.erase(inode) != 0) co_await recall(inode);
  if (truncations_.has(inode)) co_return false;
  auto node = loadNode(*store_.snapshot(), inode);
  if (node) {
    attempts_.emplace(inode, node->attributes.settings);
    KJ_DEFER(attempts_.erase(inode));
    FileTruth truth;
    try {
      truth = co_await glimpse_.ask(inode, node->layout(), glimpse_.patience());
    } catch (const kj::Exception& e) {
      spdlog::debug("cannot recover the size of inode {:#x} yet: {}", inode.value, words(e));
      co_return false;
    }
    if (truth.error != 0)
      spdlog::error(
          "inode {:#x}: cannot stat one of its objects; computing its size from the other objects",
          inode.value);
    auto outcome = co_await commands_.runBuilt([&] { return resultOf(*node, truth); });
    if (outcome.error == 0) co_return true;
    if (outcome.error == ENOSPC) co_return false;
  }
  // Gone meanwhile: so goes the mark.
  co_await commands_.run(ReleaseOp{inode});
  co_return true;
}

// With `stillWriting` the mark stays, and the OSTs are asked again.
ReportOp SizeRecovery::resultOf(const Node& asked, const FileTruth& truth) const {
  const InodeId inode = asked.attributes.inode;
  ReportOp report{.inode = inode, .stillWriting = true, .settings = asked.attributes.settings};
  const auto layout = asked.layout();
  const auto present = loadNode(*store_.snapshot(), inode);
  if (truncations_.has(inode) || (present && present->layout().generation != layout.generation))
    return report;
  report.sizeBytes = truth.sizeBytes;
  report.usedBytes = truth.usedBytes;
  if (truth.mtime > asked.attributes.setAt) report.mtime = truth.mtime;
  // A command that replaces shared objects may be in the log. They are all recorded, except those
  // of a file that was restored from the trash.
  const auto isRecorded = [&](const auto& object) {
    const auto& flags = layout.components[object.first].exists;
    return object.second < flags.size() && flags[object.second];
  };
  if (!layout.isShared() || !std::ranges::all_of(truth.exists, isRecorded))
    report.exists = truth.exists;
  report.stillWriting = !attempts_.at(inode).isFinal(truth.sizeBytes);
  return report;
}

}  // namespace trainfs::mds
