#include "client/mds/snapshot_pin.h"

#include <spdlog/spdlog.h>

#include <memory>
#include <utility>

#include "base/status_of.h"
#include "client/mds/mds_question.h"
#include "protocol/operation_wire.h"

namespace trainfs::client {

SnapshotPin::SnapshotPin(MdsClient& mds, Alarms& alarms, RecordFile* records)
    : mds_(mds), alarms_(alarms), records_(records) {
  if (records == nullptr) return;
  for (auto& record : records->take<SnapshotRecord>()) {
    top_ = record->top;
    sealedAt_ = {record->sealedAtSeconds, record->sealedAtNanoseconds};
    record_ = std::move(record);
  }
}

void SnapshotPin::pin(InodeId top, Answer<Done> answer) {
  {
    const MutexLock lock(mutex_);
    top_ = top;
  }
  ask(std::move(answer));
}

void SnapshotPin::confirm(Answer<Done> answer) {
  static constexpr std::chrono::milliseconds kRenewalWait{50};
  ask([this, answer = std::move(answer)](Status pinned) {
    if (!pinned) return answer(pinned.error() == Errno(EACCES) ? pinned : Errno(EIO));
    if (isHeld()) return answer(Done{});
    mds_.checkSession();
    alarms_.after(kRenewalWait, [this, answer] { confirm(answer); });
  });
}

// The call can be sent in several sessions. Its reply counts only for the last of them.
void SnapshotPin::ask(Answer<Done> answer) {
  MutexLock lock(mutex_);
  const InodeId top = top_;
  const Time sealedAt = sealedAt_;
  lock.unlock();
  const auto session = std::make_shared<uint64_t>();
  auto send = about(top, &rpc::Session::Client::pinSnapshotRequest, [=, this](auto& request) {
    wire::encodeTime(sealedAt, request.initSealedAt());
    const MutexLock inner(mutex_);
    *session = sessions_[top.birthMdt()].number;
  });
  auto call = makeQuestion<Time>(
      MdsCallKind::kOther, std::move(send),
      [](const auto& reply) { return wire::decodeTime(reply.getSealedAt()); },
      [this, session, answer = std::move(answer)](const Result<Time>& reply) {
        noteReply(*session, reply);
        answer(statusOf(reply));
      });
  call->mdt = top.birthMdt();
  mds_.call(std::move(call));
}

void SnapshotPin::noteReply(uint64_t session, const Result<Time>& sealedAt) {
  const MutexLock lock(mutex_);
  const bool isFirst = sealedAt_ == Time{};
  if (!isFirst && isGone(sealedAt.errnoOrZero()) && !isLost_.exchange(true))
    spdlog::error(
        "the snapshot was deleted while this mount had no MDS session, or its key no longer "
        "reaches it; calls that the kernel cannot answer from its caches fail with EIO");
  if (!sealedAt) return;
  isLost_ = false;
  if (isFirst) {
    sealedAt_ = *sealedAt;
    if (records_ != nullptr) records_->raiseVersion(SnapshotRecord::kFirstVersion);
    record_ = {records_, {top_, sealedAt_.seconds, sealedAt_.nanoseconds}};
  }
  Session& present = sessions_[top_.birthMdt()];
  present.hasPin |= present.number == session;
  publish();
}

void SnapshotPin::sessionOpened(uint16_t mdt, bool fresh) {
  if (const MutexLock lock(mutex_); fresh) endSession(mdt);
  renew();
}

void SnapshotPin::trusted(uint16_t mdt, BootClock::time_point until) {
  const MutexLock lock(mutex_);
  sessions_[mdt].trustedUntil = until;
  publish();
}

void SnapshotPin::denied(uint16_t mdt) {
  const MutexLock lock(mutex_);
  endSession(mdt);
}

void SnapshotPin::renew() {
  {
    const MutexLock lock(mutex_);
    if (sealedAt_ == Time{} || sessions_[top_.birthMdt()].hasPin) return;
    if (std::exchange(isRenewing_, true)) return;
  }
  ask([this](Status /*pinned*/) {
    const MutexLock lock(mutex_);
    isRenewing_ = false;
  });
}

void SnapshotPin::endSession(uint16_t mdt) {
  sessions_[mdt] = {.number = sessions_[mdt].number + 1};
  publish();
}

// The MDS ends no session before its lease has expired.
void SnapshotPin::publish() {
  const Session& session = sessions_[top_.birthMdt()];
  heldUntil_ = session.hasPin ? session.trustedUntil : BootClock::time_point::min();
}

void listSnapshotMounts(MdsClient& mds, InodeId top, Answer<SnapshotMounts> answer) {
  const auto decode = [](const auto& reply) {
    SnapshotMounts mounts{.count = reply.getCount(), .clients = {}};
    for (const auto client : reply.getClients()) mounts.clients.emplace_back(client.cStr());
    return mounts;
  };
  auto call = makeQuestion<SnapshotMounts>(MdsCallKind::kOther,
                                           about(top, &rpc::Session::Client::snapshotMountsRequest),
                                           decode, std::move(answer));
  call->mdt = top.birthMdt();
  mds.call(std::move(call));
}

}  // namespace trainfs::client
