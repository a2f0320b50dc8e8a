#include "mds/replica/raft/replica_links.h"

#include <kj/debug.h>

#include <cstdlib>
#include <deque>
#include <utility>

#include "mds/base/condition.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/raft_sender.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr size_t kQueuedLettersMax = 64;  // letters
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
  // Until the connection is lost, which an answer that does not come means, too.
  kj::Promise<void> deliver(ReplicaConnection& connection) {
    RaftSender sender(connection, timer_, *identity_.keeper, more_);
    while (!moved_ && identity_.keeper->superseded().empty()) {
      sender.requireConnected();
      if (waiting_.empty() || sender.isFull()) {
        co_await more_.wait();
        continue;
      }
      sender.send(waiting_.front());
      waiting_.pop_front();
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
