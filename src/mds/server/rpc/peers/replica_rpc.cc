#include "mds/server/rpc/peers/replica_rpc.h"

#include <kj/debug.h>

#include <utility>

#include "mds/coordination/sessions/request_order.h"
#include "mds/replica/net/wire.h"
#include "mds/replica/raft/identity_keeper.h"
#include "mds/replica/raft/replica_wire.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr uint32_t kStoreCopiesMax = 2;  // at a time; each keeps a snapshot
constexpr size_t kCopyBytes = 1 * kMiB;  // of one answer; a pair more at most
constexpr size_t kCopyKeysMax = 32768;  // that one answer looks at, including absent ones

struct StoreCopyPage {
  std::vector<std::pair<std::string, std::string>> pairs;
  std::optional<std::string> next;  // nothing: these pairs are the last
};

StoreCopyPage readStoreCopyPage(const View& view, const std::string& from) {
  StoreCopyPage page;
  size_t bytesThere = 0, keys = 0;
  view.walk(from, [&](std::string_view key, std::optional<std::string_view> value) {
    if (bytesThere >= kCopyBytes || ++keys > kCopyKeysMax) {
      page.next = key;
      return false;
    }
    if (!value) return true;
    bytesThere += key.size() + value->size();
    page.pairs.emplace_back(key, *value);
    return true;
  });
  return page;
}

void requireSoundSource(const Endpoint& endpoint) {
  endpoint.requireRunning();
  const auto condition = endpoint.replica.condition();
  KJ_REQUIRE(!endpoint.replica.isDamaged() && condition.fault != ReplicaFault::kForked,
             "this replica cannot be copied", condition.detail);
}

class StoreCopyRpc final : public rpc::StoreCopy::Server {
 public:
  StoreCopyRpc(std::shared_ptr<Endpoint> endpoint, ReplicaId by)
      : endpoint_(std::move(endpoint)), by_(by), number_(++endpoint_->copies) {
    auto snapshot = endpoint_->store.longSnapshot();
    lastIndex_ = prefixOf(*snapshot->open()).last.index;
    endpoint_->copied[number_] = std::move(snapshot);
    if (by_ != 0) endpoint_->replica.copying(by_, lastIndex_, 0);
  }
  ~StoreCopyRpc() { endpoint_->copied.erase(number_); }

  kj::Promise<void> next(NextContext context) override {
    const auto place = co_await *order_.enter(kj::Promise<void>(kj::READY_NOW));
    endpoint_->requireRunning();
    if (by_ != 0) endpoint_->replica.copying(by_, lastIndex_, 0);
    const auto snapshot = endpoint_->copied[number_];
    if (snapshot == nullptr) co_return context.getResults().setEnd(true);
    auto read = [snapshot, from = from_] { return readStoreCopyPage(*snapshot->open(), from); };
    const auto page = co_await endpoint_->readers.run(std::move(read));
    requireSoundSource(*endpoint_);
    auto out = context.getResults().initPairs(page.pairs.size());
    for (size_t i = 0; i < page.pairs.size(); ++i) {
      out[i].setKey(bytes(page.pairs[i].first));
      out[i].setValue(bytes(page.pairs[i].second));
    }
    context.getResults().setEnd(!page.next);
    const uint64_t sentBytes = context.getResults().totalSize().wordCount * sizeof(capnp::word);
    if (by_ != 0) endpoint_->replica.copying(by_, lastIndex_, sentBytes);
    if (page.next) {
      from_ = *page.next;
      snapshot->skipTo(from_);
    } else {
      endpoint_->copied[number_] = nullptr;
    }
  }

 private:
  std::shared_ptr<Endpoint> endpoint_;
  const ReplicaId by_;
  const uint64_t number_;
  uint64_t lastIndex_ = 0;  // the last entry that the snapshot has
  std::string from_;  // the next key
  RequestOrder order_;
};

// Takes the Raft messages that one connection brings from another replica.
class RaftInbox {
 public:
  RaftInbox(std::shared_ptr<Endpoint> endpoint, const Member& from)
      : endpoint_(std::move(endpoint)), from_(from) {
    auto& caller = endpoint_->callers[from.id];
    caller.replica = from;
    number_ = ++caller.connection;
    endpoint_->membership.noteAddress(from);
  }

  // Throws kj::Exception if it refuses the message.
  void receive(rpc::Letter::Reader letter) {
    endpoint_->requireRunning();
    if (number_ != endpoint_->callers[from_.id].connection)
      kj::throwFatalException(
          KJ_EXCEPTION(DISCONNECTED, "the replica has switched to a newer connection"));
    auto& keeper = *endpoint_->identity.keeper;
    // An older program reports no generation when it connects, but its term has it.
    if (auto wrong = keeper.admitTerm(letter.getSent().getTerm()); !wrong.empty()) {
      keeper.logRefusal(from_.address, "refusing the replica at " + from_.address + ": " + wrong);
      KJ_FAIL_REQUIRE("the Raft message was refused", wrong);
    }
    if (letter.hasKnown()) keeper.merge(letter.getKnown());
    endpoint_->replica.receive(decode(letter, from_));
  }

  void receive(rpc::OneWay::Reader message) {
    if (refusal_ == nullptr)
      refusal_ = kj::runCatchingExceptions([&] { receive(message.getLetter()); });
  }

  kj::Promise<void> acknowledge() const {
    KJ_IF_MAYBE (refusal, refusal_) return kj::cp(*refusal);
    return kj::READY_NOW;
  }

 private:
  const std::shared_ptr<Endpoint> endpoint_;
  const Member from_;
  uint64_t number_ = 0;
  kj::Maybe<kj::Exception> refusal_;  // of a one-way message
};

class ReplicaRpc final : public rpc::Replica::Server {
 public:
  ReplicaRpc(std::shared_ptr<Endpoint> endpoint, const Member& from,
             std::shared_ptr<RaftInbox> inbox)
      : endpoint_(std::move(endpoint)), from_(from), inbox_(std::move(inbox)) {}

  kj::Promise<void> deliver(DeliverContext context) override {
    inbox_->receive(context.getParams().getLetter());
    return kj::READY_NOW;
  }

  kj::Promise<void> acknowledge(AcknowledgeContext) override { return inbox_->acknowledge(); }

  kj::Promise<void> copyStore(CopyStoreContext context) override {
    if (const uint64_t term = context.getParams().getLeaderTerm(); term != 0) {
      const auto core = endpoint_->leading();
      co_await core->leader.guard(kj::READY_NOW);
      if (endpoint_->leadingTerm() != term) kj::throwFatalException(endpoint_->refusal());
    }
    requireSoundSource(*endpoint_);
    if (endpoint_->copied.size() >= kStoreCopiesMax)
      kj::throwFatalException(
          KJ_EXCEPTION(OVERLOADED, "other replicas are already copying this metadata store"));
    spdlog::info("the replica at {} is copying this metadata store", from_.address);
    context.getResults().setCopy(kj::heap<StoreCopyRpc>(endpoint_, from_.id));
  }

 private:
  std::shared_ptr<Endpoint> endpoint_;
  const Member from_;
  const std::shared_ptr<RaftInbox> inbox_;
};

}  // namespace

// Replaced objects are kept from before the snapshot on.
kj::Promise<void> serveDumpStore(std::shared_ptr<Endpoint> endpoint, DumpStoreCall call) {
  const auto core = endpoint->leading();
  if (featureLevels(*core->leader.store.snapshot()).level < kLevelSnapshots)
    co_return call.getResults().setError(EOPNOTSUPP);
  const KeepReplacedOp keep{core->mutations.choices.now().seconds +
                            call.getParams().getKeepSeconds()};
  const auto outcome = co_await core->mutations.commands.run(keep);
  if (outcome.error != 0) co_return call.getResults().setError(outcome.error);
  core->upkeep.reaper.kick();
  if (endpoint->copied.size() >= kStoreCopiesMax) co_return call.getResults().setError(EBUSY);
  call.getResults().setCopy(kj::heap<StoreCopyRpc>(std::move(endpoint), ReplicaId{0}));
}

kj::Promise<void> serveReleaseReplaced(std::shared_ptr<Core> core, ReleaseReplacedCall call) {
  if (featureLevels(*core->leader.store.snapshot()).level < kLevelSnapshots)
    co_return call.getResults().setError(EOPNOTSUPP);
  const auto keys = call.getParams().getKeys();
  KJ_REQUIRE(keys.size() <= kReleasedAtOnce, "too many keys in one request");
  ReleaseReplacedOp op;
  for (const auto key : keys)
    if (key.size() == replacedKey({}, 0).size()) op.keys.emplace_back(text(key));
  const auto outcome = co_await core->mutations.commands.run(std::move(op));
  core->upkeep.reaper.kick();
  call.getResults().setError(outcome.error);
}

rpc::Replica::Client makeReplicaRpc(std::shared_ptr<Endpoint> endpoint, const Member& from,
                                    OneWayHandler& oneWay) {
  auto inbox = std::make_shared<RaftInbox>(endpoint, from);
  oneWay = [inbox](rpc::OneWay::Reader message) { inbox->receive(message); };
  return kj::heap<ReplicaRpc>(std::move(endpoint), from, std::move(inbox));
}

}  // namespace trainfs::mds
