// The MDS thread of a client. It runs the kj event loop, owns the sessions, and gives them the
// calls from the inbox. It first resumes the mutations that an earlier process had in flight. Any
// thread may call the public methods; MdsClient documents those of the same name.
#pragma once

#include <atomic>
#include <condition_variable>
#include <thread>

#include "client/base/gathering.h"
#include "client/dirops/batch_queue.h"
#include "client/mds/mds_sessions.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class MdsThread final : private kj::TaskSet::ErrorHandler {
 public:
  MdsThread(const MdsClientOptions& options, MdsEvents& events, MdsInbox& inbox)
      : options_(options), events_(events), inbox_(inbox) {}

  // `batches` may be null. The owner must call stop() before it destroys them or this object.
  void start(BatchQueue* batches);
  void stop();
  void freeze();
  std::optional<NoSession> waitForSession(std::chrono::milliseconds timeout);
  bool end(std::chrono::milliseconds timeout, bool dataSettled);
  void query(ToolQuery query, Answer<std::string> answer);
  void soon(std::function<void()> calls);
  void hurry() { gathering_.hurry(); }
  // The file system's parameter write-behind. False until MDT0 has sent its cluster map.
  bool hasWriteBehind() const { return hasWriteBehind_.load(std::memory_order_relaxed); }
  bool hasQueuedRenames() const { return hasQueuedRenames_.load(std::memory_order_relaxed); }
  uint64_t trashSeconds() const { return trashSeconds_.load(std::memory_order_relaxed); }

  // These run a function on the MDS thread.
  void post(std::function<void(MdsSessions&)> function) {
    inbox_.post([this, function = std::move(function)] { function(*sessions_); });
  }
  void later(std::chrono::milliseconds delay, std::function<void()> function);

 private:
  void run(MdsLoop& loop, BatchQueue* batches);
  void inheritMutations();
  void awaitTruncation(InodeId inode, const std::shared_ptr<void>& held);
  void resumeBatches(BatchQueue& batches);
  kj::Promise<void> pumpInbox(MdsLoop& loop);
  kj::Promise<void> tick();
  void noteFirst(std::optional<NoSession> failure);
  void noteParameters(const ClusterMap& map);
  void noteEnded();
  void taskFailed(kj::Exception&& exception) override;

  const MdsClientOptions& options_;
  MdsEvents& events_;
  MdsInbox& inbox_;
  Gathering gathering_;
  std::atomic<bool> hasWriteBehind_{false}, hasQueuedRenames_{false};
  std::atomic<uint64_t> trashSeconds_{0};

  // Only the MDS thread uses these.
  MdsSessions* sessions_ = nullptr;
  kj::Timer* timer_ = nullptr;
  kj::TaskSet* alarms_ = nullptr;
  kj::Own<kj::PromiseFulfiller<void>> stop_;
  kj::Promise<void> ending_ = nullptr, ticking_ = nullptr;

  Mutex mutex_;
  std::condition_variable changed_;
  bool open_ GUARDED_BY(mutex_) = false;
  bool ended_ GUARDED_BY(mutex_) = false;
  NoSession failure_ GUARDED_BY(mutex_) = {.reasons = "no MDS has responded yet"};

  std::thread thread_;
};

}  // namespace trainfs::client
