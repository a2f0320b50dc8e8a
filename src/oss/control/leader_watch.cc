#include "oss/control/leader_watch.h"

#include <capnp/rpc-twoparty.h>
#include <kj/debug.h>

#include "protocol/hello.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/jitter.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {

namespace {

constexpr kj::Duration kAskForLeaderEvery = 300 * kj::MILLISECONDS;

}  // namespace

void LeaderWatch::noteReply() {
  --awaited_;
  silentTicks_ = 0;
  if (replied_.get() != nullptr) replied_->fulfill();
}

kj::Promise<void> LeaderWatch::run(std::string node) {
  term_ = 0;
  for (;;) {
    while (silentTicks_ < kTicksBeforeAsking) {
      co_await timer_.afterDelay(kTick);
      if (awaited_ != 0) ++silentTicks_;
    }
    auto reply = kj::newPromiseAndFulfiller<void>();
    replied_ = kj::mv(reply.fulfiller);
    kj::Promise<void> outcome = kj::mv(reply.promise);
    for (const auto& other : replicas_.nodes())
      if (other != node) outcome = outcome.exclusiveJoin(throwIfLeader(other));
    co_await silenceLimit_.limit(kSilenceBase, kj::mv(outcome));
  }
}

kj::Promise<void> LeaderWatch::throwIfLeader(std::string node) {
  for (;;) {
    try {
      co_await askUntilLeader(node);
      leader_ = node;
      break;
    } catch (const kj::Exception& exception) {
      spdlog::debug("cannot ask the MDS at {} whether it leads: {}", node, words(exception));
    }
    co_await timer_.afterDelay(randomDelay(kAskForLeaderEvery, 2 * kAskForLeaderEvery));
  }
  kj::throwFatalException(
      KJ_EXCEPTION(DISCONNECTED, "the server is not responding and another replica is the leader"));
}

// All OSSs of a slow leader do this at the same time, so each reuses its connection.
kj::Promise<void> LeaderWatch::askUntilLeader(std::string node) {
  auto stream = co_await replicas_.connect(node);
  capnp::TwoPartyClient client(*stream);
  auto mds = client.bootstrap().castAs<rpc::Mds>();
  for (;;) {
    const auto hello = co_await makeHelloRequest(mds).send();
    if (hello.getTerm() > term_ && replicas_.isReplica(hello)) co_return;
    co_await timer_.afterDelay(randomDelay(kAskForLeaderEvery / 2, kAskForLeaderEvery));
  }
}

}  // namespace trainfs::oss
