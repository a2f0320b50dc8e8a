#include "client/mds/calls/mds_batches.h"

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

class MdsBatches::GrantCall final : public Call<auth::Grant> {
 public:
  static constexpr size_t kRequestsMax = rpc::GRANTS_MAX;
  explicit GrantCall(MdsBatches& batches) : Call(MdsCallKind::kOther, batches.grants_) {}
  // The data path waits for the answers, even if the client stops.
  ~GrantCall() override { fail(ESHUTDOWN); }

  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& /*leases*/) override {
    auto request = session.grantRequest();
    encodeInodes(request);
    using Reply = capnp::Response<rpc::Session::GrantResults>;
    return request.send().then([this](Reply&& response) {
      noteTimes(response, 0);
      const auto grants = response.getGrants();
      if (grants.size() != requests.size()) return fail(EIO);
      const auto batch = std::exchange(requests, {});
      for (uint32_t i = 0; i < grants.size(); ++i) batch[i].answer(grants[i]);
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
std::unique_ptr<MdsCall> MdsBatches::join(Unsent<T>& unsent, InodeId inode, Answer<T> answer) {
  std::unique_ptr<Kind> started;  // before the lock, which its destructor takes
  const MutexLock lock(unsent.mutex);
  auto& open = unsent.byMdt[inode.birthMdt()];
  if (open == nullptr || open->requests.size() >= Kind::kRequestsMax) {
    started = std::make_unique<Kind>(*this);
    started->mdt = inode.birthMdt();
    open = started.get();
  }
  open->requests.push_back({inode, std::move(answer)});
  return started;
}

void MdsBatches::fetchGrant(InodeId file, Answer<auth::Grant> answer) {
  // A data worker must not wait for room in the inbox. Callers of its requests do that.
  if (auto call = join<GrantCall>(grants_, file, std::move(answer)))
    inbox_.put(std::move(call), /*mayWait=*/false);
}

void MdsBatches::release(InodeId inode, Answer<Done> answer) {
  if (auto call = join<ReleaseCall>(releases_, inode, std::move(answer)))
    inbox_.put(std::move(call));
}

}  // namespace trainfs::client
