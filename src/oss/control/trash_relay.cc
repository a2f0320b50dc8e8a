#include "oss/control/trash_relay.h"

#include <kj/debug.h>

#include <chrono>
#include <set>
#include <vector>

#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {
namespace {

// The reply waits until the objects are destroyed.
constexpr kj::Duration kPurgeReplyMax = 60 * kj::SECONDS;

// Returns the chains whose writes should be repeated.
kj::Promise<std::set<uint32_t>> requestPurge(kj::Timer& timer, const Ost& ost,
                                             rpc::OstLease::Client lease,
                                             const std::vector<uint32_t>& chains) {
  auto request = lease.freeSpaceRequest();
  request.setChains(kj::arrayPtr(chains.data(), chains.size()));
  std::set<uint32_t> retried;
  try {
    const auto reply = co_await timer.timeoutAfter(kPurgeReplyMax, request.send());
    for (const uint32_t chain : reply.getRetry()) retried.insert(chain);
  } catch (const kj::Exception& exception) {
    if (exception.getType() == kj::Exception::Type::DISCONNECTED) throw;
    spdlog::warn("{}: the MDS has not purged its trash for writes that lack space: {}", ost.name,
                 words(exception));
  }
  co_return retried;
}

}  // namespace

kj::Promise<void> relayTrashRequests(kj::Timer& timer, Ost& ost, uint16_t mdt,
                                     rpc::OstLease::Client lease) {
  for (;;) {
    auto wanted = kj::newPromiseAndCrossThreadFulfiller<void>();
    ost.trash.wanted.add(&wanted, [&wanted] { wanted.fulfiller->fulfill(); });
    KJ_DEFER(ost.trash.wanted.remove(&wanted));
    const auto chains = ost.trash.take(mdt);
    if (chains.empty()) {
      co_await wanted.promise;
      continue;
    }
    const auto retried = co_await requestPurge(timer, ost, lease, chains);
    for (const uint32_t chain : chains)
      if (!retried.contains(chain))
        ost.trash.noteExhausted(mdt, {chain}, std::chrono::steady_clock::now());
  }
}

}  // namespace trainfs::oss
