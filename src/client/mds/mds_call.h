// One call to the MDS while it waits for its answer, and the two-way path between other threads and
// the MDS thread.
#pragma once

#include <kj/async.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "client/base/statistics.h"
#include "client/mds/held_leases.h"
#include "client/mds/mds_client.h"
#include "client/mds/mds_slots.h"
#include "mds.capnp.h"

namespace trainfs::client {

// Owned by the MDS thread once it has left the inbox.
struct MdsCall {
  using Clock = std::chrono::steady_clock;

  explicit MdsCall(MdsCallKind kind = MdsCallKind::kOther) : kind(kind) {}
  virtual ~MdsCall() = default;
  // Sends it; when the answer has come, notes what it lends and hands it on. Rejects when there
  // was no answer: it is to be sent again.
  virtual kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& leases) = 0;
  // Answers with an errno, unless answered already.
  virtual void fail(int code) = 0;

  uint16_t mdt = 0;    // that it is for
  bool waits = false;  // for other clients: the time that it takes is not the server's
  // It is sent also after it has failed, because of what it leaves at the server: until then
  // nobody would take that away.
  bool lingers = false;
  bool keepsIdle = false;  // a report that an idle session sends without getting a lease
  // What waits or lingers may do so for long, and the MDS does not count it.
  bool needsSlot() const { return !waits && !lingers; }
  MdsSlots::Slot slot;
  // Mutations only, but for `touched`.
  bool mutation = false;
  bool opens = false;  // what it makes
  bool urgent = false;
  bool truncates = false;  // the objects of touched[0]
  uint64_t sequence = 0;
  std::vector<InodeId> touched;  // what it changes, or waits for changes of, as far as is known
  bool givenUp = false;          // its caller was told EIO, its fate is not known yet

  // ---- where its time went ----
  // For send(), before it hands the answer on: a caller that has its answer finds the call counted.
  void noteTimes(const auto& response, int error) const {
    Answered answered{.at = Clock::now(), .failed = error != 0};
    if constexpr (requires { response.getTook(); }) answered.tookNanoseconds = response.getTook();
    if constexpr (requires { response.getDisk(); }) answered.diskNanoseconds = response.getDisk();
    count(answered);
  }

  struct Answered {
    Clock::time_point at;
    bool failed = false;
    uint64_t tookNanoseconds = 0, diskNanoseconds = 0;  // says the server
  };
  const MdsCallKind kind;
  const Clock::time_point made = Clock::now();
  Clock::time_point sent;  // for the last time
  Statistics* statistics = nullptr;  // null: nothing is counted
  void count(const Answered& answered) const;
};

// What other threads hand to the MDS thread: any number of calls, one wake-up for all that are
// there.
class MdsInbox {
 public:
  static constexpr size_t kCallsMax =
      64 * 1024;  // callers wait beyond: the memory of the mount is bounded

  MdsInbox();
  ~MdsInbox();

  // Any thread; waits for room, but on the MDS thread, which alone makes some. Without `mayWait`
  // the caller must limit its calls itself.
  void put(std::unique_ptr<MdsCall> call, bool mayWait = true);
  void post(std::function<void()> function);  // any thread; never waits
  void close();                               // calls put from now on fail with ESHUTDOWN

  // MDS thread. Clears the wake-up and takes all that is there.
  struct Batch {
    std::vector<std::unique_ptr<MdsCall>> calls;
    std::vector<std::function<void()>> functions;
  };
  Batch take();
  bool hasWork() {
    const std::lock_guard lock(mutex_);
    return awake_;
  }
  int wakeFd() const { return wakeFd_; }

 private:
  void wake();

  std::mutex mutex_;
  std::condition_variable notFull_;
  Batch waiting_;
  bool awake_ = false;
  bool closed_ = false;
  std::thread::id reader_;  // who took last: the MDS thread
  int wakeFd_;
};

}  // namespace trainfs::client
