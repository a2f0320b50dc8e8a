#include "client/mds/mds_batches.h"

#include <algorithm>
#include <cerrno>
#include <utility>
#include <vector>

#include "client/mds/mds_question.h"

namespace trainfs::client {

template <typename T>
class MdsBatches::Call : public MdsCall {
 public:
  struct Request {
    InodeId inode;
    Answer<T> answer;
    uint32_t generation = 0;  // these two only for an object grant
    uint8_t access = 0;
  };

  Call(MdsCallKind kind, Unsent<T>& unsent) : MdsCall(kind), unsent_(unsent) {}
  ~Call() override { seal(); }  // unsent, if the client stops

  // Other threads add to it, under the mutex of `unsent`, until seal().
  std::vector<Request> requests;

 protected:
  std::vector<Request>& seal() {
    const MutexLock lock(unsent_.mutex);
    if (auto& open = unsent_.byMdt[mdt]; open == this) open = nullptr;
    return requests;
  }
  template <typename Builder>
  void encodeInodes(Builder& request) {
    auto inodes = request.initInodes(seal().size());
    for (uint32_t i = 0; i < inodes.size(); ++i) inodes.set(i, requests[i].inode.value);
  }

 private:
  Unsent<T>& unsent_;
};

class MdsBatches::GrantCall final : public Call<FetchedGrants> {
 public:
  static constexpr size_t kRequestsMax = rpc::GRANTS_MAX;
  explicit GrantCall(MdsBatches& batches) : Call(MdsCallKind::kOther, batches.grants_) {}
  // The data path waits for the answers, even if the client stops.
  ~GrantCall() override { fail(ESHUTDOWN); }

  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& /*leases*/) override {
    auto request = session.grantRequest();
    encodeInodes(request);
    auto generations = request.initGenerations(requests.size());
    auto accesses = request.initAccesses(requests.size());
    for (uint32_t i = 0; i < accesses.size(); ++i) {
      generations.set(i, requests[i].generation);
      accesses.set(i, requests[i].access);
    }
    using Reply = capnp::Response<rpc::Session::GrantResults>;
    return request.send().then([this](Reply&& response) {
      noteTimes(response, 0);
      const auto grants = response.getGrants();
      if (grants.size() != requests.size()) return fail(EIO);
      const auto batch = std::exchange(requests, {});
      const auto ofObjects = response.getObjectGrants();  // an older MDS sends none
      for (uint32_t i = 0; i < grants.size(); ++i)
        batch[i].answer(FetchedGrants{grants[i], i < ofObjects.size() ? ofObjects[i] : 0});
    });
  }

  void fail(int code) override {
    for (const auto& wanted : std::exchange(seal(), {})) wanted.answer(Errno(code));
  }
};

class MdsBatches::ReleaseCall final : public Call<Done> {
 public:
  static constexpr size_t kRequestsMax = rpc::RELEASES_MAX;
  explicit ReleaseCall(MdsBatches& batches)
      : Call(MdsCallKind::kRelease, batches.releases_), inbox_(batches.inbox_) {}

  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& /*leases*/) override {
    auto request = session.releaseManyRequest();
    encodeInodes(request);
    auto response = co_await request.send();
    noteTimes(response, response.getError());
    if (response.getError() != 0) co_return fail(response.getError());
    std::vector<InodeId> left;
    for (const uint64_t inode : response.getLeft()) left.push_back({inode});
    for (auto& release : std::exchange(requests, {})) {
      if (std::ranges::find(left, release.inode) == left.end())
        release.answer(Done{});
      else
        sendAlone(std::move(release));
    }
  }

  void fail(int code) override {
    for (auto& release : std::exchange(seal(), {})) {
      if (code == EOPNOTSUPP)  // an older MDS
        sendAlone(std::move(release));
      else
        release.answer(Errno(code));
    }
  }

 private:
  void sendAlone(Request release) {
    auto call = makeQuestion<Done>(MdsCallKind::kRelease,
                                   about(release.inode, &rpc::Session::Client::releaseRequest),
                                   kNoResult, std::move(release.answer));
    call->mdt = release.inode.birthMdt();
    inbox_.put(std::move(call));
  }

  MdsInbox& inbox_;
};

template <typename Kind, typename T>
std::unique_ptr<MdsCall> MdsBatches::join(Unsent<T>& unsent, typename Call<T>::Request request) {
  const InodeId inode = request.inode;
  std::unique_ptr<Kind> started;  // before the lock, which its destructor takes
  const MutexLock lock(unsent.mutex);
  auto& open = unsent.byMdt[inode.birthMdt()];
  if (open == nullptr || open->requests.size() >= Kind::kRequestsMax) {
    started = std::make_unique<Kind>(*this);
    started->mdt = inode.birthMdt();
    open = started.get();
  }
  open->requests.push_back(std::move(request));
  return started;
}

void MdsBatches::fetchGrant(const auth::ObjectAccess& wanted, Answer<FetchedGrants> answer) {
  // A data worker must not wait for room in the inbox. Callers of its requests do that.
  if (auto call = join<GrantCall>(
          grants_, {wanted.inode, std::move(answer), wanted.generation, wanted.access}))
    inbox_.put(std::move(call), /*mayWait=*/false);
}

void MdsBatches::release(InodeId inode, Answer<Done> answer) {
  if (auto call = join<ReleaseCall>(releases_, {inode, std::move(answer)}))
    inbox_.put(std::move(call));
}

}  // namespace trainfs::client
