#include "mds/coordination/leases/openers.h"

#include <algorithm>
#include <utility>

namespace trainfs::mds {

namespace {

// The kernel reports the last close to its client only after close(2) or exit(2) has returned.
constexpr auto kReleaseDelay = 100 * kj::MILLISECONDS;

}  // namespace

// ---- growth ----

kj::Promise<bool> Openers::announceWrite(SessionId by, InodeId file, uint64_t sizeBytes) {
  if (sessions_.openers(file, by, kFollowersMax + 1).size() > kFollowersMax) return false;
  return tellAll(file, by, sizeBytes);
}

kj::Promise<void> Openers::announceSize(SessionId by, InodeId file, uint64_t sizeBytes) {
  auto& rounds = rounds_[file];
  ++rounds.callers;
  KJ_DEFER(if (--rounds.callers == 0) rounds_.erase(file));
  rounds.but = rounds.sizeBytes == 0 ? by : SessionId{};
  rounds.sizeBytes = std::max(rounds.sizeBytes, sizeBytes);
  const uint64_t wanted = rounds.begun + 1;
  while (rounds.running && rounds.finished < wanted) co_await rounds.ended.wait();
  if (rounds.finished >= wanted) co_return;
  rounds.running = true;
  ++rounds.begun;
  KJ_DEFER(rounds.running = false; rounds.finished = rounds.begun; rounds.ended.notify());
  co_await tellAll(file, rounds.but, std::exchange(rounds.sizeBytes, 0));
}

kj::Promise<bool> Openers::tellAll(InodeId file, SessionId but, uint64_t sizeBytes) {
  auto openers = sessions_.openers(file, but, SIZE_MAX);
  auto calls = kj::heapArrayBuilder<kj::Promise<bool>>(openers.size());
  for (auto& session : openers) calls.add(tell(session, file, sizeBytes));
  const auto wanted = co_await kj::joinPromises(calls.finish());
  co_return std::ranges::find(wanted, true) != wanted.end();
}

// A client that has left one call unanswered gets no more until it replies. An idle session has no
// mappings, and its process may be stopped.
kj::Promise<bool> Openers::tell(std::shared_ptr<Session> session, InodeId file,
                                uint64_t sizeBytes) {
  if (session->isIdle()) co_return false;
  if (session->overdueNotices != 0) co_return true;
  auto request = KJ_UNWRAP_OR(session->callback, co_return true).grownRequest();
  request.setInode(file.value);
  request.setSizeBytes(sizeBytes);
  auto reply = request.send()
                   .then([](auto response) { return std::optional(response.getWanted()); },
                         [](kj::Exception&&) { return std::optional(false); })
                   .fork();
  auto timeout = timer_.afterDelay(kWriterPatience).then([] { return std::optional<bool>(); });
  if (auto wanted = co_await reply.addBranch().exclusiveJoin(kj::mv(timeout))) co_return *wanted;
  ++session->overdueNotices;
  tasks_.add(reply.addBranch().then([session](std::optional<bool>) { --session->overdueNotices; }));
  co_return true;
}

// ---- programs ----

kj::Promise<bool> Openers::isExecuted(InodeId file, SessionId but, kj::TimePoint liveSince) {
  while (auto session = sessions_.executor(file, but)) {
    const uint64_t report = session->programs.at(file);
    const auto executes = co_await stillUses(session, file, Use::kExecuting);
    const auto present = session->programs.find(file);
    if (present == session->programs.end() || present->second != report) continue;
    if (executes.value_or(!session->ending && session->lastRenewal > liveSince)) co_return true;
    sessions_.stoppedExecuting(*session, file);
  }
  co_return false;
}

kj::Promise<bool> Openers::isWritten(InodeId file, SessionId but) {
  for (auto& session : sessions_.openers(file, but, SIZE_MAX)) {
    const auto open = session->opens.find(file);
    if (open == session->opens.end() || !open->second) continue;
    if ((co_await stillUses(session, file, Use::kWriting)).value_or(false)) co_return true;
  }
  co_return false;
}

kj::Promise<std::optional<bool>> Openers::stillUses(std::shared_ptr<Session> session, InodeId file,
                                                    Use use) {
  for (bool first = true;; first = false) {
    auto request = KJ_UNWRAP_OR(session->callback, co_return std::nullopt).usesRequest();
    request.setInode(file.value);
    try {
      auto reply = co_await timer_.timeoutAfter(kWriterPatience, request.send());
      const bool uses = use == Use::kWriting ? reply.getWriting() : reply.getExecuting();
      if (!uses || !first) co_return uses;
    } catch (const kj::Exception&) {
      co_return std::nullopt;
    }
    co_await timer_.afterDelay(kReleaseDelay);
  }
}

}  // namespace trainfs::mds
