#include "client/restart/takeover.h"

#include <spdlog/spdlog.h>

#include <array>
#include <ranges>
#include <set>
#include <utility>

#include "client/base/realtime.h"
#include "client/cache/layout_view.h"
#include "client/cache/recovery_view.h"
#include "client/move/move_records.h"

namespace trainfs::client {

namespace {

constexpr std::array kLateTransactionAfter{std::chrono::seconds(2), std::chrono::seconds(15),
                                           std::chrono::seconds(60)};
// For a file whose attributes fail, for example while a key is being replaced.
constexpr std::chrono::seconds kAttributesRetry{1};
constexpr uint32_t kAttributesFailuresMax = 30;

// Pages stay. So do the attributes of open files, because their invalidation could make the kernel
// ignore a new size.
void forgetMetadata(Client& client) {
  client.inodes().forgetAll();
  auto inodes = client.inodes().everyId();
  std::erase_if(inodes, [&](InodeId inode) { return client.inodes().isOpen(inode); });
  client.upperCache().invalidate({.attributes = std::move(inodes), .allNames = true}, [] {});
}

// The next report makes the MDS take the size from the objects, and `stat` waits for that report.
void forgetSize(Client& client, const InodePtr& inode) {
  RecoveryView(*inode).forgetSize();
  client.inodes().noteUnreported(inode);
}

// The objects' times need not show that the data has changed, and disk caches must see it. So this
// sets the ctime, as the MDS does for an evicted writer; if the key does not allow that, the mtime.
// It can wait for other clients, so `next` must not hold the inode's access.
void markChanged(Client& client, const InodePtr& inode, std::function<void()> next) {
  auto marked = [&client, inode, next = std::move(next)](const Result<Outcome>& outcome) {
    if (!outcome && !isGone(outcome.errnoOrZero())) {
      RecoveryView(*inode).noteModified();
      client.inodes().noteUnreported(inode);
    }
    client.inodes().forgetState(inode->id);
    client.upperCache().invalidateAttributes(inode->id, [] {});
    next();
  };
  client.mds().execute({}, SetAttrOp{.inode = inode->id}, std::move(marked));
}

}  // namespace

Takeover::Takeover(Client& client, bool keepsCaches)
    : client_(client), keepsCaches_(keepsCaches), coherenceVersion_(client.coherence().version()) {
  client_.adoptKey();
  client_.inheritedCaches().add();
  uncovered_ = client_.inodes().inheritLookups(keepsCaches);
  client_.lostChanges().inherit();
  inheritPast();
  inheritChanges();
  inheritMutations();
  finishLocks_ = client_.locks().inherit(*client_.records());
}

// What the next fsync of each file has to check or to report.
void Takeover::inheritPast() {
  auto& inodes = client_.inodes();
  std::set<InodeId> met;
  for (const auto& record : client_.records()->take<LossRecord>()) {
    RecoveryView(*inodes.obtain(record->inode)).inheritLoss(*record);
    met.insert(record->inode);
  }
  for (const auto& record : client_.records()->take<UnsyncedRecord>()) {
    RecoveryView(*inodes.obtain(record->inode)).inheritUnsynced(*record);
    met.insert(record->inode);
  }
  for (const InodeId id : met) inodes.dropIfUnused(id);
}

// Such a file counts as open for writing until its size is recovered, even if it was closed.
void Takeover::inheritChanges() {
  std::set<InodeId> lost;
  for (auto& record : client_.records()->take<ChangeRecord>()) {
    // The MDS ends the writing by itself, because the resumed session does not list it.
    if (record->stage == ChangeRecord::Stage::kClosing) continue;
    const auto inode = client_.inodes().obtain(record->inode);
    Writer& writer = writerOf(inode);
    if (writer.changes.empty()) {
      client_.inodes().addHandle(inode, true);
      forgetSize(client_, inode);
    }
    writer.mayBeInFlight |= record->stage != ChangeRecord::Stage::kUnreported;
    const bool isBuffered = record->stage == ChangeRecord::Stage::kBuffered;
    if (isBuffered && client_.files().writeBack().inherit(inode, record)) {
      record = {client_.records(), {inode->id, ChangeRecord::Stage::kInFlight}};
    } else if (isBuffered && lost.insert(inode->id).second)
      RecoveryView(*inode).noteBufferLost();
    writer.changes.push_back(std::move(record));
  }
  if (!lost.empty())
    spdlog::error("buffered changes of {} files were lost; their next fsync or close returns EIO",
                  lost.size());
}

// MdsClient takes these records later. The new ones tell the next process if this one dies too.
void Takeover::inheritMutations() {
  RecordFile* records = client_.records();
  for (const void* found : records->peek(BusySlotRecord::kKind, sizeof(BusySlotRecord))) {
    const SessionId session = static_cast<const BusySlotRecord*>(found)->session;
    auto& record = unsettled_[session.mdt()];
    if (!record) record = shareRecord(records, BusySlotRecord{.session = session});
  }
}

// The MDS may apply such a mutation after the session has resumed, and recalls nothing from the
// client that has made it. A mutation that changes nothing follows it through the log. One that
// involves another MDT can take longer still.
void Takeover::awaitMutations() {
  constexpr unsigned kMdtShift = 48;
  Client& client = client_;
  if (unsettled_.empty()) return;
  for (const auto& [mdt, record] : std::exchange(unsettled_, {})) {
    AccessedOp nothing{{{.inode = InodeId{(uint64_t{mdt} << kMdtShift) | kRootInode.value}}}};
    client.mds().execute({}, std::move(nothing), [&client, keep = record](const Result<Outcome>&) {
      client.forgetLateMutation();
      for (const auto delay : kLateTransactionAfter)
        client.alarms().after(delay, [&client] { forgetMetadata(client); });
    });
  }
}

// It assumes the worst about what the MDS had told the predecessor. The replies correct that.
Takeover::Writer& Takeover::writerOf(const InodePtr& inode) {
  auto& writer = writers_[inode->id];
  if (writer) return *writer;
  writer = std::make_shared<Writer>(Writer{.inode = inode});
  client_.inodes().tellWrites(inode->id);
  client_.inodes().tellGrowth(*inode);
  RecoveryView(*inode).inheritWriter(writer->ticket);
  return *writer;
}

ops::FileHandle Takeover::inheritHandle(InodeId id, int flags, uint64_t lossMark,
                                        auth::Grant grant) {
  auto handle = ops::inheritHandle(client_, id, flags, lossMark);
  if (grant != 0) client_.inodes().grants()->add(id, grant);
  if (handle.writing) writerOf(handle.inode);
  return handle;
}

void Takeover::finish(std::chrono::milliseconds entriesLast) {
  Client& client = client_;
  if (entriesLast.count() != 0) {
    client.inheritedCaches().add();
    client.alarms().after(entriesLast, [&client] { client.inheritedCaches().settled(); });
  }
  for (const InodeId id : client.files().earlyReads().inherit()) uncovered_.push_back(id);
  if (keepsCaches_) {
    client.coherence().allow(coherenceVersion_);
    client.upperCache().invalidate({.data = std::move(uncovered_)},
                                   [&client] { client.inheritedCaches().settled(); });
  } else {
    client.upperCache().invalidateAll([&client, version = coherenceVersion_] {
      client.coherence().allow(version);
      client.inheritedCaches().settled();
    });
  }
  awaitMutations();
  endInheritedMoves(client);
  // Nothing else reads or writes a file until it has a layout, and the predecessor's writes can no
  // longer overtake later ones. Its reports wait for the buffered writes.
  for (const WriterPtr& writer : std::views::values(writers_)) {
    client.files().writeBack().resume(writer->inode);
    writer->inode->access->exclusive(
        [&client, writer](const Pass& pass) { fence(client, writer, pass); });
  }
  writers_.clear();
  std::exchange(finishLocks_, nullptr)();
}

void Takeover::fence(Client& client, const WriterPtr& writer, const Pass& pass) {
  const auto askedAt = std::chrono::steady_clock::now();
  client.files().attributes().get(writer->inode, [=, &client](const Result<Inodes::Taken>& taken) {
    if (!taken && !isGone(taken.errnoOrZero()) &&
        (client.timesOutAfter(std::chrono::steady_clock::now() - askedAt) ||
         ++writer->failures <= kAttributesFailuresMax))
      return client.alarms().after(kAttributesRetry, [=, &client] { fence(client, writer, pass); });
    if (!writer->mayBeInFlight) return report(client, writer, pass);
    auto objects = LayoutView(*writer->inode).objects(/*onlyExisting=*/false);
    client.data().fencePredecessor(std::move(objects), [&client, writer, pass] {
      forgetSize(client, writer->inode);
      report(client, writer, pass);
    });
  });
}

// The reply has the room that the quotas leave.
void Takeover::report(Client& client, const WriterPtr& writer, const Pass& pass) {
  writer->ticket = nullptr;
  // The predecessor may have written without having the pages of other clients recalled.
  client.mds().wrote(writer->inode->id, [](const Result<bool>&) {});
  const auto finish = [&client, writer, pass](const Result<Inodes::Taken>& taken) {
    Inode& inode = *writer->inode;
    if (taken && writer->changes.empty()) RecoveryView(inode).adoptAllocation();
    if (writer->changes.empty()) return;
    markChanged(client, writer->inode, [&client, writer] {
      writer->changes.clear();
      client.files().handles().close(writer->inode, true);
    });
  };
  client.files().reports().reportAlways(writer->inode, [&client, writer, finish](Status) {
    client.files().attributes().get(writer->inode, finish);
  });
}

}  // namespace trainfs::client
