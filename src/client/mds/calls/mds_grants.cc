#include "client/mds/calls/mds_grants.h"

#include <cerrno>
#include <utility>

namespace trainfs::client {

class MdsGrants::Call final : public MdsCall {
 public:
  Call(MdsGrants& grants, std::shared_ptr<Batch> batch)
      : grants_(grants), batch_(std::move(batch)) {}
  // The data path waits for the answers, even if the client stops.
  ~Call() override { fail(ESHUTDOWN); }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;
  Call(Call&&) = delete;
  Call& operator=(Call&&) = delete;

  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& /*leases*/) override {
    grants_.seal(mdt, *batch_);
    auto request = session.grantRequest();
    auto inodes = request.initInodes(batch_->size());
    for (uint32_t i = 0; i < inodes.size(); ++i) inodes.set(i, (*batch_)[i].file.value);
    using Reply = capnp::Response<rpc::Session::GrantResults>;
    return request.send().then([this](Reply&& response) {
      noteTimes(response, 0);
      const auto grants = response.getGrants();
      if (grants.size() != batch_->size()) return fail(EIO);
      const auto batch = std::exchange(*batch_, {});
      for (uint32_t i = 0; i < grants.size(); ++i) batch[i].answer(grants[i]);
    });
  }

  void fail(int code) override {
    grants_.seal(mdt, *batch_);
    for (const auto& wanted : std::exchange(*batch_, {})) wanted.answer(Errno(code));
  }

 private:
  MdsGrants& grants_;
  const std::shared_ptr<Batch> batch_;
};

void MdsGrants::fetch(MdsInbox& inbox, InodeId file, Answer<auth::Grant> answer) {
  std::unique_lock lock(mutex_);
  auto& batch = open_[file.birthMdt()];
  const bool joins = batch && batch->size() < rpc::GRANTS_MAX;
  if (!joins) batch = std::make_shared<Batch>();
  batch->push_back({file, std::move(answer)});
  if (joins) return;
  auto call = std::make_unique<Call>(*this, batch);
  lock.unlock();
  call->mdt = file.birthMdt();
  // A data worker must not wait for room in the inbox. Callers of its requests do that.
  inbox.putAtOnce(std::move(call));
}

void MdsGrants::seal(uint16_t mdt, const Batch& batch) {
  const std::lock_guard lock(mutex_);
  if (open_[mdt].get() == &batch) open_[mdt] = nullptr;
}

}  // namespace trainfs::client
