#include "client/loss/loss_announcer.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "activity/loss_notices.h"
#include "client/mds/mds_question.h"

namespace trainfs::client {
namespace {

activity::LossNotices newestNotices(const LossLedger& ledger, uint16_t mdt) {
  auto all = ledger.notices(activity::kLossNoticeTime);
  std::erase_if(all, [mdt](const auto& each) { return each.inode.birthMdt() != mdt; });
  std::ranges::make_heap(all, {}, &LossLedger::Notice::stamp);
  activity::LossNotices notices;
  for (; !all.empty() && notices.size() < activity::kLossNoticesMax; all.pop_back()) {
    std::ranges::pop_heap(all, {}, &LossLedger::Notice::stamp);
    notices.emplace(all.back().inode, all.back().stamp);
  }
  return notices;
}

}  // namespace

void LossAnnouncer::announce(const Waiter& waiter) {
  const auto notices = ledger_.notices(activity::kLossNoticeTime);
  std::map<uint16_t, uint64_t> started;
  MutexLock lock(mutex_);
  for (const auto& [inode, stamp] : notices) channels_.try_emplace(inode.birthMdt());
  for (auto& [mdt, channel] : channels_) {
    channel.isOutdated = channel.request != 0;
    if (channel.isOverdue) continue;
    (channel.isOutdated ? channel.waitingForNext : channel.waiting).push_back(waiter);
    if (!channel.isOutdated) started[mdt] = channel.request = ++requests_;
  }
  lock.unlock();
  for (const auto& [mdt, request] : started) send(mdt, request);
}

void LossAnnouncer::send(uint16_t mdt, uint64_t request) {
  const auto notices = newestNotices(ledger_, mdt);
  // A client that stops drops the call without an answer, and no waiter may outlast that.
  const auto isCleared = std::make_shared<bool>(false);
  Waiter end = makeWaiter([this, mdt, isCleared] { noteEnd(mdt, *isCleared); });
  auto call = makeQuestion<Done>(
      MdsCallKind::kOther,
      [notices](rpc::Session::Client& session) {
        auto message = session.reportActivityRequest();
        activity::encodeLossNotices(notices, message.getReport());
        return message.send();
      },
      kNoResult,
      [isCleared, isEmpty = notices.empty(), end = std::move(end)](Status status) {
        *isCleared = isEmpty && status;
      });
  call->mdt = mdt;
  call->waits = true;  // it takes no slot from a caller, and is not among the statistics
  call->keepsIdle = true;
  alarms_.after(kTimeout, [this, mdt, request] { noteOverdue(mdt, request); });
  mds_.call(std::move(call));
}

void LossAnnouncer::noteOverdue(uint16_t mdt, uint64_t request) {
  Channel released;  // The waiters run after the lock has ended.
  const MutexLock lock(mutex_);
  const auto found = channels_.find(mdt);
  if (found == channels_.end() || found->second.request != request) return;
  found->second.isOverdue = true;
  released.waiting.swap(found->second.waiting);
  released.waitingForNext.swap(found->second.waitingForNext);
}

void LossAnnouncer::noteEnd(uint16_t mdt, bool isCleared) {
  Channel ended;  // The waiters run after the lock has ended.
  MutexLock lock(mutex_);
  Channel& channel = channels_.at(mdt);
  std::swap(ended, channel);
  if (!ended.isOutdated) {
    if (isCleared) channels_.erase(mdt);
    return;
  }
  channel.waiting.swap(ended.waitingForNext);
  const uint64_t request = channel.request = ++requests_;
  lock.unlock();
  send(mdt, request);
}

}  // namespace trainfs::client
