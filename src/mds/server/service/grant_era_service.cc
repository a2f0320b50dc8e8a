#include "mds/server/service/grant_era_service.h"

#include <kj/debug.h>
#include <kj/vector.h>

#include <algorithm>
#include <cerrno>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/server/access/access_service.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// Each new era costs every writer with a restricted key a request to the MDS.
constexpr kj::Duration kGrantEraMin = 1 * kj::SECONDS;

}  // namespace

GrantEraService::GrantEraService(const PolicyParts& parts, AccessService& access)
    : parts_(parts), access_(access), announced_(storedEra()) {}

auth::GrantEra GrantEraService::storedEra() const {
  return grantEra(*parts_.store.snapshot());
}

// The flag outlasts a session, because one that ends cleanly is not fenced. A session that has not
// resumed yet may have grants of an earlier leader, and its key is unknown.
bool GrantEraService::needsNewEra() const {
  if (access_.mayHaveWriteGrants) return true;
  return started_ == 0 && std::ranges::any_of(parts_.sessions.all(), [](const auto& session) {
           return session->keyId != 0 && (!session->actor.key || session->actor.key->needsGrants());
         });
}

kj::Promise<int> GrantEraService::revoke() {
  if (storedEra() == 0) co_return EOPNOTSUPP;
  if (needsNewEra()) {
    wanted_ = started_ + 1;
    work_.notify();
  }
  for (const uint64_t round = wanted_; finished_ < round;) co_await roundFinished_.wait();
  co_return 0;
}

kj::Promise<void> GrantEraService::run() {
  for (auto nextStart = parts_.timer.now();;) {
    while (wanted_ == started_ && announced_ >= storedEra()) co_await work_.wait();
    if (wanted_ > started_) {
      if (parts_.timer.now() < nextStart) co_await parts_.timer.atTime(nextStart);
      nextStart = parts_.timer.now() + kGrantEraMin;
      started_ = wanted_;
      access_.mayHaveWriteGrants = false;
      const RaiseGrantEraOp raise{storedEra() + 1};
      const auto outcome = co_await parts_.commands.run(raise);
      KJ_REQUIRE(outcome.error == 0, "cannot store the grant era", outcome.error);
    }
    announced_ = storedEra();
    kj::Vector<kj::Promise<void>> calls;
    for (const auto& [index, ost] : parts_.osts.all()) calls.add(announce(index, announced_));
    co_await kj::joinPromises(calls.releaseAsArray());
    finished_ = started_;
    roundFinished_.notify();
  }
}

kj::Promise<void> GrantEraService::announce(uint32_t index, auth::GrantEra era) {
  auto& timer = parts_.timer;
  for (;;) {
    if (parts_.osts.find(index)->active) {
      const bool isKnown = co_await tryAnnounce(index, era);
      if (isKnown) co_return;
    }
    const Ost& ost = *parts_.osts.find(index);
    auto again = timer.now() + parts_.options.retryDelay;
    if (!ost.active) {
      if (ost.leaseUntil <= timer.now()) co_return;
      again = std::min(again, ost.leaseUntil);
    }
    co_await parts_.osts.changed(index).exclusiveJoin(timer.atTime(again));
  }
}

// The OST must be active.
kj::Promise<bool> GrantEraService::tryAnnounce(uint32_t index, auth::GrantEra era) {
  auto control = KJ_UNWRAP_OR(parts_.osts.control(index), co_return false);
  try {
    auto request = control.setGrantEraRequest(capnp::MessageSize{8, 0});
    request.setEra(era);
    auto sent = request.send().ignoreResult();
    co_await parts_.timer.timeoutAfter(parts_.options.ostTerm, kj::mv(sent));
    co_return true;
  } catch (const kj::Exception& exception) {
    spdlog::warn("cannot revoke the write grants on OST {}: {}", index, words(exception));
    co_return exception.getType() == kj::Exception::Type::UNIMPLEMENTED;  // no retry can help
  }
}

}  // namespace trainfs::mds
