// One data worker: a thread with one io_uring and one listening port, which owns the objects that
// workerOf() gives it, on every OST of this process. No kj here.
//
// DataWorker lives on the worker's thread; WorkerThread is the handle that others hold.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <thread>
#include <unordered_map>
#include <vector>

#include "oss/data/access.h"
#include "oss/data/authenticator.h"
#include "oss/data/connection.h"
#include "oss/data/connection_table.h"
#include "oss/data/lender.h"
#include "oss/data/listener.h"
#include "oss/data/recent_reads.h"
#include "oss/data/statistics.h"
#include "oss/data/worker_group.h"
#include "oss/parity/groups.h"
#include "oss/peer/peer_client.h"
#include "oss/peer/peer_server.h"
#include "oss/store/ost.h"
#include "trainfs/protocol/connection_stats.h"

namespace trainfs::oss {

struct WorkerConfig {
  uint32_t number = 0;  // of `count` workers
  uint32_t count = 1;
  uint32_t connectionsMax = 1024;  // of this worker
  std::chrono::seconds idleTimeout{300};
  uint32_t spinMicroseconds = kSpinMicroseconds;
  ObjectStoreLimits limits;
  ChainLimits chainLimits;
  std::shared_ptr<auth::Keyring> keyring;  // null: no key, ever
  uint32_t handshakesMax = 256;            // of this worker, at a time
  bool diskThreads = false;                // see ThreadedDiskQueue
  std::shared_ptr<WorkerGroup> group;      // null: its port serves only its own objects
};

class DataWorker {
 public:
  // Takes over the listening socket. What is passed by reference outlives the worker.
  DataWorker(const WorkerConfig& config, int listener, std::span<const std::unique_ptr<Ost>> osts,
             SessionTable& sessions, SessionVerifier& verifier);
  DataWorker(const DataWorker&) = delete;

  // Serves until stop(): then what is in flight is finished and every dirty object cleaned.
  void run();
  void stop() { stopping_ = true; }
  // Runs a task that the worker's end waits for.
  void start(Task<> task) { spawn(counted(std::move(task))); }

  Reactor& reactor() { return reactor_; }
  BufferPool& buffers() { return buffers_; }
  ConnectionTable& connections() { return connections_; }
  Authenticator& authenticator() { return authenticator_; }
  WorkerStatistics& statistics() { return statistics_; }
  ObjectStore& store(uint32_t ost) { return *stores_[ost]; }
  Replicas& replicas(uint32_t ost) { return *replicas_[ost]; }
  Groups& groups(uint32_t ost) { return *groups_[ost]; }
  PeerServer& peers() { return peerServer_; }
  Ost& ost(uint32_t number) { return *osts_[number]; }
  std::optional<uint32_t> findOst(uint32_t chain) const;
  bool owns(const ObjectId& object) const;
  uint32_t ownerOf(const BulkExtent& extent) const;
  bool forwards() const { return config_.group != nullptr; }
  // kOk if the OST's lease, grant era, disk and chain version still allow an admitted request.
  BulkStatus mayStart(const Request& request) const;
  // Runs an admitted request, here or on the worker that owns its objects.
  Task<Reply> execute(Request& request);
  // The same for a request whose objects are this worker's. Any worker may have received it.
  Task<Reply> executeOwn(Request& request);
  uint32_t number() const { return config_.number; }
  uint64_t nextSerial() { return nextSerial_++; }
  // Counted by the channels: requests that wait or execute, and those that execute.
  uint32_t& requestsOf(uint32_t ost) { return requests_[ost]; }
  using Execution = std::list<Request*>::iterator;
  Execution beginExecuting(Request& request);
  void endExecuting(Execution execution);
  // Where the payloads of refused writes go.
  std::span<std::byte> scratch() { return scratch_; }

  // Asks the MDT that the session is of whether it knows it, and looks for a fence after that.
  // Then binds `access` to the session's key.
  Task<BulkStatus> verify(uint32_t ost, SessionId session, uint32_t epoch, SessionAccess& access);

  // Closes the channels of these sessions, which the table knows as fenced, and waits until they
  // execute nothing.
  Task<> fence(std::shared_ptr<const FencedEpochs> fenced);
  // All of them are this worker's. The first error, if there is one; then some may be left.
  // With a chain, this OST must be its head, and `admission` is checked before each change.
  // Each member of a parity group destroys only its own fragments.
  Task<Status> destroy(uint32_t ost, std::vector<ObjectId> objects,
                       std::optional<ChainRef> chain = {}, Admission admission = {});
  struct Cut {
    ObjectId object;
    uint64_t sizeBytes;
  };
  // See OssControl.recreate. Returns the first error.
  Task<Status> recreate(uint32_t ost, std::vector<Cut> objects);
  // Durably; what is missing or shorter stays so. All of them are this worker's. An outcome each:
  // see ObjectStore.
  Task<std::vector<Status>> truncate(uint32_t ost, std::vector<Cut> cuts, Admission admission,
                                     std::optional<ChainRef> chain = {});

 private:
  static constexpr std::chrono::seconds kTick{1};
  static constexpr uint32_t kChangingMax = 64;          // at a time, for one call
  static constexpr std::chrono::seconds kFinishMax{5};  // for clients to take their last replies

  Task<> counted(Task<> task);
  Task<Status> changeReplicas(uint32_t ost, ChainRef chain, PeerRequest request,
                              Admission admission);
  Task<Status> destroyOne(uint32_t ost, ObjectId object, std::optional<ChainRef> chain,
                          Admission admission);
  void followChains();
  void stopChains();
  void tick(std::chrono::steady_clock::time_point now);
  void abandonStuckRequests();
  void publish();
  void shutDown();
  void leaveGroup();
  Task<> cleanStores();

  const WorkerConfig config_;
  const std::span<const std::unique_ptr<Ost>> osts_;
  SessionTable& sessions_;
  SessionVerifier& verifier_;
  Reactor reactor_{Reactor::kRingEntries, config_.spinMicroseconds};
  WorkerStatistics statistics_;
  Authenticator authenticator_;
  BufferPool buffers_;
  std::vector<std::unique_ptr<ObjectStore>> stores_;  // one per OST
  PeerClient peerClient_{reactor_, authenticator_.keyring()};
  std::vector<std::unique_ptr<Replicas>> replicas_;  // one per OST
  std::vector<std::unique_ptr<Groups>> groups_;      // likewise
  PeerServer peerServer_;
  std::atomic<bool> refreshPosted_{false};
  ConnectionTable connections_;
  Acceptor acceptor_;
  std::list<Lender> lenders_;  // one per OST
  std::vector<uint32_t> requests_;  // one per OST
  std::vector<std::byte> scratch_ = std::vector<std::byte>(4 * kBlockBytes);
  std::list<Request*> executing_;  // those that this worker has received
  RecentReads recentReads_;        // of its own objects
  uint64_t nextSerial_ = 1;
  uint32_t tasks_ = 0;   // by start()
  bool stopping_ = false, cleaned_ = false;
};

class WorkerThread {
 public:
  // Returns when the worker is ready; throws what its construction throws.
  WorkerThread(const WorkerConfig& config, int listener, std::span<const std::unique_ptr<Ost>> osts,
               SessionTable& sessions, SessionVerifier& verifier);
  ~WorkerThread() { stop(); }
  WorkerThread(const WorkerThread&) = delete;

  // Any thread, before stop(): runs the call on the worker's thread.
  void post(std::function<void(DataWorker&)> call);
  // The same for a task. `done` gets its result on the worker's thread.
  template <typename T>
  using Start = std::function<Task<T>(DataWorker&)>;
  template <typename T>
  void run(Start<T> start, std::function<void(T)> done) {
    post([=](DataWorker& worker) { worker.start(carry<T>(worker, start, done)); });
  }
  // Blocks until the task has a result or a stop is requested. The task can outlive the call.
  template <typename T>
  std::optional<T> call(const std::stop_token& stop, Start<T> start) {
    struct Shared {
      std::mutex mutex;
      std::condition_variable_any arrived;
      std::optional<T> result;
    };
    const auto shared = std::make_shared<Shared>();
    run<T>(std::move(start), [shared](T result) {
      const std::lock_guard lock(shared->mutex);
      shared->result = std::move(result);
      shared->arrived.notify_one();
    });
    std::unique_lock lock(shared->mutex);
    shared->arrived.wait(lock, stop, [&] { return shared->result.has_value(); });
    return shared->result;
  }
  // Any thread, before stop().
  const WorkerStatistics& statistics() const { return worker_->statistics(); }
  // Asks for the worker's orderly end; nothing may be posted any more.
  void beginStop();
  // Waits for it.
  void stop();

 private:
  template <typename T>
  static Task<> carry(DataWorker& worker, Start<T> start, std::function<void(T)> done) {
    done(co_await start(worker));
  }

  DataWorker* worker_ = nullptr;
  bool stopping_ = false;
  std::thread thread_;
};

using Workers = std::span<const std::unique_ptr<WorkerThread>>;

// Of all workers together.
ConnectionStats connectionStats(Workers workers);

}  // namespace trainfs::oss
