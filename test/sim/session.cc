#include "sim/session.h"

#include <kj/debug.h>

#include <cerrno>
#include <utility>

#include "client/mds/mds_wire.h"
#include "protocol/reclaim_wire.h"
#include "sim/mds.h"

namespace trainfs::sim {
namespace {

constexpr kj::Duration kAnswerMax = 5 * kj::SECONDS, kRenewEvery = 2 * kj::SECONDS;
constexpr capnp::MessageSize kRequestSize{64, 1};  // at most
constexpr unsigned kReclaimsPercent =
    80;  // of resumptions: a mount cannot always say what it keeps

class Callback final : public rpc::ClientCallback::Server {
 public:
  explicit Callback(std::shared_ptr<Cache> cache) : cache_(std::move(cache)) {}

 private:
  kj::Promise<void> recall(RecallContext context) override {
    cache_->recall(client::decodeRecalls(context.getParams().getRecalls()));
    return kj::READY_NOW;
  }
  kj::Promise<void> mapChanged(MapChangedContext) override { return kj::READY_NOW; }

  std::shared_ptr<Cache> cache_;
};

// Without an exception when there is no answer: most servers that are asked do not lead, and
// throwing takes longer than asking.
template <typename T>
kj::Promise<kj::Maybe<T>> ifAnswered(kj::Promise<T> answer) {
  return answer.then([](T&& given) { return kj::Maybe<T>(kj::mv(given)); },
                     [](kj::Exception&&) { return kj::Maybe<T>(); });
}

}  // namespace

Session::Session(World& world, World::Host client, uint16_t mdt)
    : world_(world),
      client_(client),
      mdt_(mdt),
      renewing_(renewForever().eagerlyEvaluate(nullptr)) {}

template <typename Results, typename Ask>
kj::Promise<Session::Answer<Results>> Session::ask(Ask ask) {
  for (uint64_t askedIn = 0;;) {
    if (link_ == nullptr) co_await connect();
    if (askedIn != 0 && askedIn != id_) co_return nullptr;
    askedIn = id_;
    auto link = link_;
    kj::Promise<capnp::Response<Results>> answer = ask(KJ_ASSERT_NONNULL(link->session));
    auto response = co_await ifAnswered(world_.timer.timeoutAfter(kAnswerMax, kj::mv(answer)));
    if (response != nullptr) co_return kj::mv(response);
    if (link_ == link) link_ = nullptr;
  }
}

kj::Promise<std::optional<Result<client::Outcome>>> Session::execute(
    const client::Operation& operation, uint32_t uid) {
  ++sequence_;
  auto answer = co_await ask<rpc::Session::ExecuteResults>([&](rpc::Session::Client& session) {
    auto request = session.executeRequest(kRequestSize);
    request.setSlot(0);
    request.setSequence(sequence_);
    request.initIdentity().setUid(uid);
    wire::encodeOperation(operation, request.initOp());
    return request.send();
  });
  KJ_IF_MAYBE (response, answer) {
    auto reply = response->getReply();
    if (reply.getError() != 0) co_return Result<client::Outcome>(Errno(reply.getError()));
    co_return Result<client::Outcome>(client::decodeOutcome(reply));
  }
  co_return std::nullopt;
}

template <typename Results, typename Ask>
kj::Promise<capnp::Response<Results>> Session::insist(Ask ask) {
  for (;;) {
    auto answer = co_await this->ask<Results>(ask);
    KJ_IF_MAYBE (response, answer) co_return kj::mv(*response);
  }
}

kj::Promise<Result<client::LookedUp>> Session::lookup(InodeId directory, std::string name) {
  auto response = co_await insist<rpc::Session::LookupResults>([&](rpc::Session::Client& session) {
    auto request = session.lookupRequest(kRequestSize);
    request.setParent(directory.value);
    request.setName(name.c_str());
    return request.send();
  });
  if (int error = response.getError(); error != 0 && error != ENOENT) co_return Errno(error);
  auto found = client::decodeLookedUp(response, directory);
  cache_->leases.note(found);
  co_return found;
}

kj::Promise<Result<client::Node>> Session::getattr(InodeId inode) {
  auto response = co_await insist<rpc::Session::GetattrResults>([&](rpc::Session::Client& session) {
    auto request = session.getattrRequest(kRequestSize);
    request.setInode(inode.value);
    return request.send();
  });
  if (response.getError() != 0) co_return Errno(response.getError());
  co_return client::decodeNode(response.getNode());
}

// ---- which server ----

kj::Promise<void> Session::connect() {
  for (;;) {
    auto stream = world_.anyServer(mdt_).connect(client_);
    if (stream.get() != nullptr) {
      auto link = std::make_shared<Link>(kj::mv(stream));
      if (co_await open(*link)) {
        link_ = link;
        co_return;
      }
    }
    co_await world_.timer.afterDelay(world_.random.between(50, 500) * kj::MILLISECONDS);
  }
}

kj::Promise<bool> Session::open(Link& link) {
  auto mds = link.rpc.bootstrap().castAs<rpc::Mds>();
  auto request = mds.openSessionRequest(kRequestSize);
  auto in = request.initRequest();
  in.setFsname("trainfs");
  in.setClientName(("client" + std::to_string(client_)).c_str());
  in.setCallback(kj::heap<Callback>(cache_));
  in.setResumeId(id_);
  in.setResumeEpoch(epoch_);
  in.setResumption(++resumptions_);
  if (world_.random.chance(kReclaimsPercent)) encodeReclaim(cache_->leases.reclaim(), in);
  auto asked = world_.timer.now();
  auto response = co_await ifAnswered(world_.timer.timeoutAfter(2 * kAnswerMax, request.send()));
  if (response == nullptr) co_return false;
  auto opened = KJ_ASSERT_NONNULL(response).getOpened();
  if (opened.getError() == ESTALE) id_ = 0;
  if (opened.getError() != 0) co_return false;
  if (id_ == 0) cache_->recall({{Kept::kEverything, kNoInode}});
  trust_ = opened.getTermMilliseconds() * kj::MILLISECONDS * 3 / 4;
  cache_->trustUntil(asked + trust_);
  id_ = opened.getId();
  epoch_ = opened.getEpoch();
  link.session = opened.getSession();
  co_return true;
}

kj::Promise<void> Session::renewForever() {
  for (;;) {
    co_await world_.timer.afterDelay(kRenewEvery);
    auto link = link_;
    if (link == nullptr) continue;
    auto request = KJ_ASSERT_NONNULL(link->session).renewRequest(kRequestSize);
    auto asked = world_.timer.now();
    auto answer = co_await ifAnswered(world_.timer.timeoutAfter(kAnswerMax, request.send()));
    KJ_IF_MAYBE (renewed, answer)
      if (renewed->getValid()) cache_->trustUntil(asked + trust_);
  }
}

}  // namespace trainfs::sim
