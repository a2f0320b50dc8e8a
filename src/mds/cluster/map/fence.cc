#include "mds/cluster/map/fence.h"

#include <algorithm>
#include <iterator>
#include <map>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

// The pause after a round grows with its number of calls, and sessions gather meanwhile. A few
// calls need no pause.
constexpr size_t kUnpacedFenceCallsMax = 16;
constexpr kj::Duration kFencePausePerCall = 500 * kj::MICROSECONDS;
constexpr kj::Duration kFencePauseMax = 1 * kj::SECONDS;
// Per OST and round, for an OSS without fenceMany.
constexpr size_t kSingleFencesAtOnce = 16;

}  // namespace

kj::Promise<void> Fence::everywhere(SessionId session, uint32_t epoch) {
  auto fenced = kj::newPromiseAndFulfiller<void>();
  waiting_.push_back({session, epoch, kj::mv(fenced.fulfiller)});
  work_.notify();
  return kj::mv(fenced.promise);
}

// Rounds overlap: one that waits for a slow OST does not delay the next.
kj::Promise<void> Fence::run() {
  for (;;) {
    while (waiting_.empty()) co_await work_.wait();
    auto end =
        waiting_.begin() + std::min<ptrdiff_t>(std::ssize(waiting_), rpc::SESSIONS_PER_CALL_MAX);
    std::vector<Request> batch(std::make_move_iterator(waiting_.begin()),
                               std::make_move_iterator(end));
    waiting_.erase(waiting_.begin(), end);
    auto all = groups();
    size_t calls = all.size();
    tasks_.add(runRound(std::move(batch), std::move(all)));
    if (calls > kUnpacedFenceCallsMax)
      co_await timer_.afterDelay(
          std::min(static_cast<int64_t>(calls) * kFencePausePerCall, kFencePauseMax));
  }
}

std::vector<Fence::Group> Fence::groups() const {
  std::vector<Group> groups;
  std::map<uint64_t, Group> byServer;
  for (auto& [index, ost] : osts_.all()) {
    if (ost.server == 0)
      groups.push_back({index});
    else
      byServer[ost.server].push_back(index);
  }
  for (auto& [server, group] : byServer) groups.push_back(std::move(group));
  return groups;
}

kj::Promise<void> Fence::runRound(std::vector<Request> batch, std::vector<Group> groups) {
  auto fenced = kj::heapArrayBuilder<kj::Promise<void>>(groups.size());
  for (auto& group : groups) fenced.add(fenceGroup(std::move(group), batch));
  co_await kj::joinPromises(fenced.finish());
  for (auto& request : batch) request.done->fulfill();
}

kj::Promise<void> Fence::fenceGroup(Group left, Batch batch) {
  auto isActive = [this](uint32_t index) { return osts_.find(index)->active; };
  for (;;) {
    std::erase_if(left, [&](uint32_t index) {
      return !isActive(index) && osts_.find(index)->leaseUntil <= timer_.now();
    });
    if (left.empty()) co_return;
    auto again = timer_.now() + options_.retryDelay;
    if (auto active = std::ranges::find_if(left, isActive); active != left.end()) {
      // OSTs may have moved to other servers since the round began.
      const uint32_t called = *active;
      const uint64_t server = osts_.find(called)->server;
      Group others = left;
      std::erase_if(others, [&](uint32_t index) {
        return index == called || (server != 0 && osts_.find(index)->server == server);
      });
      if (co_await tryFence(called, batch)) {
        left = std::move(others);
        continue;
      }
      again = timer_.now() + options_.retryDelay;
    } else {
      again = std::min(again, osts_.find(left.front())->leaseUntil);
    }
    co_await osts_.changed(left.front()).exclusiveJoin(timer_.atTime(again));
  }
}

// The OST must be active.
kj::Promise<bool> Fence::tryFence(uint32_t index, Batch batch) {
  auto control = KJ_UNWRAP_OR(osts_.control(index), co_return false);
  try {
    if (osts_.find(index)->server == 0) {
      co_await fenceOneByOne(kj::mv(control), batch);
      co_return true;
    }
    auto request = control.fenceManyRequest(capnp::MessageSize{2 * batch.size() + 8, 0});
    auto sessions = request.initSessions(batch.size());
    for (size_t i = 0; i < batch.size(); ++i) {
      sessions[i].setSession(batch[i].session.value);
      sessions[i].setEpoch(batch[i].epoch);
    }
    auto down = throwWhenDown(index, osts_.find(index)->registration);
    auto sent = request.send().ignoreResult().exclusiveJoin(kj::mv(down));
    co_await timeout_.limit(options_.ostTerm, kj::mv(sent));
    co_return true;
  } catch (const kj::Exception& e) {
    spdlog::warn("cannot fence session {} and {} others on OST {}: {}", batch[0].session.value,
                 batch.size() - 1, index, words(e));
  }
  co_return false;
}

// Only an OSS that still holds its lease gets more than one lease duration to reply.
kj::Promise<void> Fence::throwWhenDown(uint32_t index, uint64_t registration) {
  co_await timer_.afterDelay(options_.ostTerm);
  while (osts_.find(index)->active && osts_.find(index)->registration == registration)
    co_await osts_.changed(index);
  kj::throwFatalException(KJ_EXCEPTION(DISCONNECTED, "the OST lease has ended"));
}

kj::Promise<void> Fence::fenceOneByOne(rpc::OssControl::Client control, Batch batch) {
  while (!batch.empty()) {
    size_t count = std::min(kSingleFencesAtOnce, batch.size());
    auto calls = kj::heapArrayBuilder<kj::Promise<void>>(count);
    for (auto& each : batch.first(count)) {
      auto request = control.fenceRequest(capnp::MessageSize{8, 0});
      request.setSession(each.session.value);
      request.setEpoch(each.epoch);
      calls.add(request.send().ignoreResult());
    }
    co_await timer_.timeoutAfter(options_.ostTerm, kj::joinPromises(calls.finish()));
    batch = batch.subspan(count);
  }
}

}  // namespace trainfs::mds
