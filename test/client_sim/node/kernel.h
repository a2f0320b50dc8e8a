// A model of the kernel's side of one mount: its caches, lookup counts, inode locks and requests.
#pragma once

#include <list>

#include "client/ops/open_file.h"
#include "client_sim/node/vfs.h"

namespace trainfs::client_sim {

struct Handle {
  client::ops::FileHandle file;
  int flags = 0;
  uint64_t lossMark = 0;  // as in its restart record
  bool usesPages = false;
};

class Request final : public client::CallContext, public std::enable_shared_from_this<Request> {
 public:
  Request(client::Client& client, const Caller& caller);

  // False: the kernel has a reply already.
  bool finish(int result);
  // `take` runs with a successful result while the caller waits, so it may use the caller's stack.
  template <typename T, typename Take>
  client::Answer<T> reply(Take take) {
    return [self = shared_from_this(), take](Result<T> result) {
      if (self->finish(result.errnoOrZero()) && result) take(*result);
    };
  }
  client::Answer<Done> reply() {
    return reply<Done>([](Done) {});
  }

  const Moment begunAt = moment();
  std::optional<int> error;
  Fiber* waiter = nullptr;
  bool usesSharedBuffer = false;
  std::weak_ptr<std::byte> lentMemory;  // a killed caller waits for it

 private:
  int processId() const override { return pid_; }
  int processGroup() const override { return group_; }
  bool seesResult() const override { return seesResult_ && !error; }

  Host& machine_;
  const int pid_, group_;
  const bool seesResult_;
};
using RequestPtr = std::shared_ptr<Request>;

class Kernel final : public client::UpperCache {
 public:
  enum class State { kServing, kPaused, kGone };
  struct Inode {
    uint64_t lookups = 0;
    int pins = 0;
    bool isLocked = false;
    std::optional<Attributes> attributes;
    std::optional<std::string> page;
    Moment attributesDroppedAt = 0, pageDroppedAt = 0;
    std::weak_ptr<client::Inode> ofClient;
  };

  Kernel(Host& machine, int node) : machine_(machine), node_(node) {}

  void attach(Daemon& daemon);
  client::Client& client() { return daemon_->client(); }
  client::BufferFence& fence() { return daemon_->fence(); }
  void checkClient();

  // Blocks while the machine stalls or the client restarts. False: the mount is gone.
  bool awaitClient();
  using Handler = std::function<void(const RequestPtr&)>;
  int request(Caller& caller, const Handler& handler);
  // Also locks the inodes, and drops their attributes. kNoInode is skipped.
  int change(Caller& caller, std::set<InodeId> changed, const Handler& handler);
  // A successor answers the requests with shared buffers, unless the mount is gone.
  void failRequests(int error);
  void answerInherited();
  void interruptSharedReads();
  bool isIdle() const { return requests_.empty() && invalidations_ == 0; }

  // The real client empties the caches in the last quarter of its lease. A stall can skip that.
  bool mayUseCache(const Caller& caller);
  void pin(Caller& caller, InodeId inode);
  // These return whether the attributes are cached now.
  bool takeAttributes(const Request& request, client::Inode& inode,
                      const client::Inodes::Taken& taken);
  bool takeEntry(const Request& request, const client::ops::Entry& entry, bool isChange);
  void dropAttributes(InodeId inode);
  void dropPage(InodeId inode);
  void forgetSome();

  State state = State::kPaused;
  std::map<InodeId, Inode> inodes;
  std::map<Name, Found> entries;
  std::list<Handle> handles;

 private:
  void invalidate(client::Inodes::Stale stale, std::function<void()> done) override;
  void invalidateAll(std::function<void()> done) override;
  void invalidatePagesLater(InodeId inode) override { dropPage(inode); }
  void invalidateAcls(InodeId inode) override { dropAttributes(inode); }
  void mayKill(Caller& caller, const RequestPtr& request);
  void giveUp(const RequestPtr& request);

  Host& machine_;
  const int node_;
  Daemon* daemon_ = nullptr;
  std::list<std::pair<RequestPtr, Duration>> requests_;  // with their start
  int invalidations_ = 0;
  uint64_t recalls_ = 0;
};

}  // namespace trainfs::client_sim
