// Puts each request into the inbox for the MDT that has its inode or entry. It follows redirects in
// striped directories, and completes replies with attributes from other MDTs. Any thread.
#pragma once

#include <string_view>

#include "client/dirops/batch_queue.h"
#include "client/mds/mds_mutation.h"
#include "client/mds/mds_question.h"
#include "client/mds/striped_directories.h"

namespace trainfs::client {

class MdtRouter {
 public:
  // Where a request goes, and whose local changes it must follow: an inode's, an entry's or none.
  struct Route {
    Route(uint16_t mdt, InodeId inode = kNoInode, std::string_view name = {})
        : mdt(mdt), inode(inode), name(name) {}
    Route(InodeId inode) : Route(inode.birthMdt(), inode) {}

    uint16_t mdt;
    InodeId inode;
    std::string_view name;
  };

  // `localChanges` is null if the client can make none.
  MdtRouter(MdsInbox& inbox, BatchQueue* localChanges)
      : inbox_(inbox), localChanges_(localChanges) {}

  void put(uint16_t mdt, std::unique_ptr<MdsCall> call) {
    call->mdt = mdt;
    inbox_.put(std::move(call));
  }

  // Sends a read-only request. See MdsCall for `waits` and `touched`.
  template <typename T, typename Ask, typename Decode>
  void ask(MdsCallKind kind, Route route, Ask ask, Decode decode, Answer<T> answer,
           bool waits = false, std::vector<InodeId> touched = {}) {
    auto call = makeQuestion<T>(kind, std::move(ask), std::move(decode), std::move(answer));
    call->waits = waits;
    call->touched = std::move(touched);
    if (localChanges_ == nullptr || route.inode == kNoInode) return put(route.mdt, std::move(call));
    auto next = [this, mdt = route.mdt, call = std::move(call)]() mutable {
      put(mdt, std::move(call));
    };
    if (route.name.empty()) return localChanges_->afterInode(route.inode, std::move(next));
    localChanges_->afterEntry(route.inode, route.name, std::move(next));
  }

  // Only retries set the last arguments. `misled` counts redirects; `gone` is the removed inode
  // that the name led to. The caller of send() has waited for local changes.
  void send(Change change, bool urgent, Answer<Outcome> answer, int misled = 0);
  void lookup(InodeId parent, std::string name, Answer<LookedUp> answer, int misled = 0,
              InodeId gone = kNoInode);
  void readdir(InodeId inode, uint64_t cookie, uint32_t entriesMax, Listed listed,
               Answer<DirPage> answer, int misled = 0);
  void getattr(InodeId inode, bool mayEstimate, Answer<Node> answer, int misled = 0);

 private:
  uint64_t localMark() { return localChanges_ != nullptr ? localChanges_->mark() : 0; }
  bool lacksLocalChanges(const Node& node, uint64_t mark);
  void learn(InodeId directory, std::function<void()> next);
  void filterSnapshots(Result<DirPage> page, Answer<DirPage> answer);
  void addParts(Node node, std::vector<uint16_t> mdts, Answer<Node> answer, int misled);
  void getattrAt(uint16_t mdt, InodeId inode, bool mayEstimate, Answer<Node> answer);
  void completeNode(std::optional<Node> node, std::function<void(std::optional<Node>)> next);
  void completeOutcome(Result<Outcome> outcome, Answer<Outcome> answer);

  MdsInbox& inbox_;
  BatchQueue* const localChanges_;
  StripedDirectories striped_;
};

}  // namespace trainfs::client
