#include "oss/control/session_checks.h"

#include <kj/debug.h>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {

namespace {

constexpr kj::Duration kSessionCheckTimeout = 5 * kj::SECONDS;
// The OSS does not learn of a session that ends without a fence.
constexpr kj::Duration kSessionCacheLifetime = 10 * kj::SECONDS;
constexpr size_t kCachedSessionsMax = 65536;

SessionCheck decodeCheck(bool valid, rpc::SessionKey::Reader key) {
  if (!valid) return {Verdict::kInvalid};
  const auto secret = key.getSecret().asChars();
  return {Verdict::kValid, {key.getId(), {secret.begin(), secret.size()}}};
}

}  // namespace

SessionChecks::~SessionChecks() {
  abandon(sent_);
  abandon(waiting_);
}

void SessionChecks::abandon(Checks& checks) {
  for (auto& [key, waiters] : std::exchange(checks, {}))
    for (auto& waiter : waiters) waiter.done({Verdict::kUnknown});
}

void SessionChecks::clearCache() {
  cache_.clear();
  ++cacheGeneration_;
  cacheFences_ = fences_.fenceCount();
  cacheExpiry_ = timer_.now() + kSessionCacheLifetime;
}

void SessionChecks::dropStaleCache() {
  if (cacheFences_ != fences_.fenceCount() || timer_.now() >= cacheExpiry_) clearCache();
}

void SessionChecks::add(uint32_t ost, SessionId session, uint32_t epoch, bool needsKey, Done done) {
  const Key key{session.value, epoch};
  dropStaleCache();
  // A session without a key can get one at any time.
  const auto cached = cache_.find(key);
  if (cached != cache_.end() && (!needsKey || cached->second.id != 0) && leaseOf_(ost))
    return done({Verdict::kValid, cached->second});
  // A check never joins a call in flight: that call may be older than the OST's registration.
  waiting_[key].push_back({ost, std::move(done)});
  if (wake_.get() != nullptr) wake_->fulfill();
}

kj::Promise<void> SessionChecks::run() {
  for (;;) {
    while (waiting_.empty()) {
      auto wake = kj::newPromiseAndFulfiller<void>();
      wake_ = kj::mv(wake.fulfiller);
      co_await wake.promise;
    }
    auto lease = takeBatch();
    if (!lease) continue;
    dropStaleCache();
    const uint64_t generation = cacheGeneration_;
    try {
      auto checks = co_await timeout_.limit(kSessionCheckTimeout, ask(kj::mv(*lease)));
      size_t next = 0;
      for (auto& [key, waiters] : std::exchange(sent_, {})) {
        const SessionCheck& check = checks[next++];
        if (check.verdict == Verdict::kValid && generation == cacheGeneration_ &&
            cache_.size() < kCachedSessionsMax)
          cache_.insert_or_assign(key, check.key);
        for (auto& waiter : waiters) waiter.done(check);
      }
    } catch (const kj::Exception& exception) {
      spdlog::warn("cannot verify {} sessions with the MDS: {}", sent_.size(), words(exception));
      abandon(sent_);
    }
  }
}

// Moves checks to sent_ and returns a lease to send them with, if there are any.
std::optional<rpc::OstLease::Client> SessionChecks::takeBatch() {
  std::optional<rpc::OstLease::Client> any;
  while (!waiting_.empty() && sent_.size() < rpc::SESSIONS_PER_CALL_MAX) {
    auto check = waiting_.extract(waiting_.begin());
    for (auto& waiter : check.mapped()) {
      auto lease = leaseOf_(waiter.ost);
      if (!lease) {
        waiter.done({Verdict::kUnknown});
        continue;
      }
      any = kj::mv(lease);
      sent_[check.key()].push_back(std::move(waiter));
    }
  }
  return any;
}

// The result is in the order of sent_.
kj::Promise<std::vector<SessionCheck>> SessionChecks::ask(rpc::OstLease::Client lease) {
  try {
    auto request = lease.checkSessionsRequest();
    auto sessions = request.initSessions(sent_.size());
    for (uint32_t i = 0; auto& [key, waiters] : sent_) {
      sessions[i].setSession(key.first);
      sessions[i++].setEpoch(key.second);
    }
    auto response = co_await request.send();
    const auto valid = response.getValid();
    const auto keys = response.getKeys();
    KJ_REQUIRE(valid.size() == sent_.size() && (keys.size() == 0 || keys.size() == valid.size()),
               "malformed reply from the MDS");
    std::vector<SessionCheck> checks;
    for (uint32_t i = 0; i < valid.size(); ++i)
      checks.push_back(
          decodeCheck(valid[i], keys.size() == 0 ? rpc::SessionKey::Reader() : keys[i]));
    co_return checks;
  } catch (const kj::Exception& exception) {
    if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED) throw;
  }
  co_return co_await askOneByOne(kj::mv(lease));
}

kj::Promise<std::vector<SessionCheck>> SessionChecks::askOneByOne(rpc::OstLease::Client lease) {
  auto calls = kj::heapArrayBuilder<kj::Promise<SessionCheck>>(sent_.size());
  for (auto& [key, waiters] : sent_) {
    auto request = lease.checkSessionRequest();
    request.setSession(key.first);
    request.setEpoch(key.second);
    calls.add(request.send().then(
        [](auto&& response) { return decodeCheck(response.getValid(), response.getKey()); }));
  }
  auto checks = co_await kj::joinPromises(calls.finish());
  co_return std::vector<SessionCheck>(checks.begin(), checks.end());
}

}  // namespace trainfs::oss
