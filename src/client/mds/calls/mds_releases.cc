#include "client/mds/calls/mds_releases.h"

#include <algorithm>

#include "client/mds/mds_question.h"

namespace trainfs::client {

class MdsReleases::Call final : public MdsCall {
 public:
  Call(MdsReleases& releases, std::shared_ptr<Group> group)
      : MdsCall(MdsCallKind::kRelease), releases_(releases), group_(std::move(group)) {}
  ~Call() override { releases_.close(mdt, *group_); }  // unsent, if the client stops

  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases&) override {
    releases_.close(mdt, *group_);
    auto request = session.releaseManyRequest();
    auto inodes = request.initInodes(group_->size());
    for (uint32_t i = 0; auto& release : *group_) inodes.set(i++, release.inode.value);
    auto response = co_await request.send();
    noteTimes(response, response.getError());
    if (response.getError() != 0) co_return fail(response.getError());
    std::vector<InodeId> left;
    for (uint64_t inode : response.getLeft()) left.push_back({inode});
    for (auto& release : std::exchange(*group_, {})) {
      if (std::ranges::find(left, release.inode) == left.end())
        release.answer(Done{});
      else
        releases_.askAlone(std::move(release));
    }
  }

  void fail(int code) override {
    releases_.close(mdt, *group_);
    for (auto& release : std::exchange(*group_, {})) {
      if (code == EOPNOTSUPP)  // an older MDS
        releases_.askAlone(std::move(release));
      else
        release.answer(Errno(code));
    }
  }

 private:
  MdsReleases& releases_;
  const std::shared_ptr<Group> group_;
};

void MdsReleases::add(InodeId inode, Answer<Done> answer) {
  std::unique_lock lock(mutex_);
  auto& group = open_[inode.birthMdt()];
  bool joins = group && group->size() < rpc::RELEASES_MAX;
  if (!joins) group = std::make_shared<Group>();
  group->push_back({inode, std::move(answer)});
  if (joins) return;
  auto call = std::make_unique<Call>(*this, group);
  lock.unlock();
  call->mdt = inode.birthMdt();
  inbox_.put(std::move(call));
}

void MdsReleases::close(uint16_t mdt, const Group& group) {
  std::lock_guard lock(mutex_);
  if (open_[mdt].get() == &group) open_[mdt] = nullptr;
}

void MdsReleases::askAlone(Release release) {
  auto call = makeQuestion<Done>(
      MdsCallKind::kRelease, about(release.inode, &rpc::Session::Client::releaseRequest),
      [](auto&) { return Done{}; }, std::move(release.answer));
  call->mdt = release.inode.birthMdt();
  inbox_.put(std::move(call));
}

}  // namespace trainfs::client
