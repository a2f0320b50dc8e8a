#include "mds/replica/raft/replica_links.h"

#include <kj/debug.h>

#include <cstdlib>
#include <deque>
#include <utility>

#include "mds/base/condition.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/replica_wire.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr size_t kQueuedLettersMax = 64;  // letters
// Letters that were sent and not answered: what a slow replica costs in memory.
constexpr uint32_t kUnderWayMax = 64;
constexpr kj::Duration kLetterAnswerMax = 5 * kj::SECONDS;
// After a lost connection, and after an attempt that failed.
constexpr kj::Duration kReconnectDelay = 50 * kj::MILLISECONDS,
                       kRetryDelay = 500 * kj::MILLISECONDS;

}  // namespace

class ReplicaLinks::Link {
 public:
  Link(const Network& network, const ReplicaIdentity& identity, Member to)
      : network_(network), timer_(network.timer), identity_(identity), to_(std::move(to)) {}

  void send(const Member& to, ReplicaLetter letter) {
    if (to.address != to_.address) moved_ = true, to_ = to;
    if (waiting_.size() == kQueuedLettersMax) waiting_.pop_front();
    waiting_.push_back(std::move(letter));
    more_.notify();
  }

  bool isDown() const { return down_; }

  kj::Promise<void> run() {
    for (;;) {
      while (waiting_.empty()) co_await more_.wait();
      bool reached = false;
      try {
        moved_ = false;
        auto connection = co_await connectToReplica(network_, identity_, to_);
        reached = true;
        if (std::exchange(down_, false))
          spdlog::info("the replica at {} is reachable again", to_.address);
        co_await deliver(*connection);
      } catch (const kj::Exception& exception) {
        if (!std::exchange(down_, true))
          spdlog::warn("the replica at {} is unreachable: {}", to_.address, words(exception));
      }
      waiting_.clear();
      co_await timer_.afterDelay(reached ? kReconnectDelay : kRetryDelay);
    }
  }

 private:
  // Answers, in any order, of one connection.
  struct UnderWay final : kj::TaskSet::ErrorHandler {
    explicit UnderWay(Condition& changed) : changed(changed), tasks(*this) {}
    void taskFailed(kj::Exception&& exception) override {
      failure = kj::mv(exception);
      changed.notify();
    }
    Condition& changed;
    uint32_t letters = 0;
    kj::Maybe<kj::Exception> failure;
    kj::TaskSet tasks;
  };

  // Until the connection is lost, which an answer that does not come means, too.
  kj::Promise<void> deliver(ReplicaConnection& connection) {
    UnderWay underWay(more_);
    underWay.tasks.add(connection.rpc.onDisconnect().then([]() -> kj::Promise<void> {
      return KJ_EXCEPTION(DISCONNECTED, "the connection was closed");
    }));
    const auto& keeper = *identity_.keeper;
    uint64_t versionSent = 0;
    while (!moved_ && keeper.superseded().empty()) {
      KJ_IF_MAYBE (failure, underWay.failure) kj::throwFatalException(kj::mv(*failure));
      if (waiting_.empty() || underWay.letters == kUnderWayMax) {
        co_await more_.wait();
        continue;
      }
      auto request = connection.replica.deliverRequest();
      encode(waiting_.front(), request.initLetter());
      if (std::exchange(versionSent, keeper.version()) != keeper.version())
        keeper.encode(request.getLetter().initKnown());
      waiting_.pop_front();
      ++underWay.letters;
      underWay.tasks.add(
          timer_.timeoutAfter(kLetterAnswerMax, request.send().ignoreResult()).then([&] {
            if (underWay.letters-- == kUnderWayMax) more_.notify();
          }));
    }
  }

  const Network& network_;
  kj::Timer& timer_;
  const ReplicaIdentity& identity_;
  Member to_;
  bool moved_ = false, down_ = false;
  std::deque<ReplicaLetter> waiting_;
  Condition more_;
};

ReplicaLinks::ReplicaLinks(const Network& network, ReplicaIdentity identity)
    : network_(network), identity_(std::move(identity)), tasks_(*this) {}

ReplicaLinks::~ReplicaLinks() noexcept(false) = default;

bool ReplicaLinks::allAreDown() const {
  for (const auto& [id, link] : links_)
    if (!link->isDown()) return false;
  return true;
}

void ReplicaLinks::send(const Member& to, ReplicaLetter letter) {
  auto& link = links_[to.id];
  if (link == nullptr) {
    link = std::make_unique<Link>(network_, identity_, to);
    tasks_.add(link->run());
  }
  link->send(to, std::move(letter));
}

void ReplicaLinks::taskFailed(kj::Exception&& exception) {
  spdlog::critical("a link between replicas failed, stopping: {}", words(exception));
  std::abort();
}

}  // namespace trainfs::mds
