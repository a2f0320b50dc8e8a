// The context of one call into the client library: on whose behalf it runs, and whether that caller
// still waits for the result. Each call needs a context of its own. Thread-safe.
//
// These rules hold for every operation in this folder:
//  * It does not wait for a reply. It blocks only while the queue of MDS requests is full.
//  * Its answer runs once, on the calling thread or on a thread of the client, and must not block.
//  * After giveUp() or Client::stop(), the answer may also be an error or be destroyed without
//    running. The operation may still take effect.
//  * It does not check the caller's permissions. For a mount the kernel has done that. Those of a
//    restricted key are checked by the MDS, and by key_access.h for what the caches answer.
//  * The client remembers each inode that an operation names or returns until Inodes::forget() ends
//    its last pin, or Inodes::dropIfUnused() is called for it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>

#include "client/client.h"

namespace trainfs::client {

class CallContext {
 public:
  CallContext(Client& client, Identity identity, uint32_t umask);
  virtual ~CallContext() = default;
  CallContext(const CallContext&) = delete;
  CallContext& operator=(const CallContext&) = delete;

  Client& client() const { return client_; }
  uint32_t umask() const { return umask_; }
  // The supplementary groups may be missing.
  const Identity& identity() const { return identity_; }
  // For the few operations that depend on the groups, since a mount has to read them from /proc. An
  // operation makes its first call of this before it returns to its caller.
  virtual Identity identityWithGroups() { return identity_; }
  // The caller's number from RemovalNumbers. `removes` is false if the call may remove nothing.
  uint64_t removalNumber(bool removes = true) const;

  // These decide who is told of a lost change. 0: unknown.
  virtual int processId() const { return 0; }
  virtual int processGroup() const { return 0; }
  virtual int processSession() const { return 0; }
  CallingProcess process() const { return {processId(), processGroup(), processSession()}; }
  // Like hasGivenUp(), but slow and exact.
  virtual bool isKilled() const { return hasGivenUp(); }
  // False for the close that the kernel makes when a process exits or executes a program.
  virtual bool seesResult() const { return !hasGivenUp(); }

  // The caller stops waiting, for example because its process is being killed.
  virtual void giveUp();
  virtual bool hasGivenUp() const;
  // Sets what giveUp() runs, so that the work that the caller leaves behind is ordered before all
  // later calls. Returns false if the caller has given up already.
  bool onGiveUp(std::function<void()> hook);

  // True if the caller repeats a system call that failed with ESTALE and will not try again. Lookup
  // and create then make sure that a concurrent unlink cannot fail it a second time.
  virtual bool isLastAttempt() { return false; }
  // Holds a file open for the rest of that last attempt.
  virtual void holdOpen(const InodePtr& inode, const Answer<Done>& answer) { answer(Done{}); }
  // The call is about to wait for a restore, and holds the result meanwhile. Null: too many wait.
  virtual Places::Place admitRestoreWait() {
    return Places::onRelease([] {});
  }

 private:
  Client& client_;
  const Identity identity_;
  const uint32_t umask_;
  mutable std::mutex mutex_;
  bool givenUp_ = false;
  std::function<void()> giveUpHook_;
};
using CallPtr = std::shared_ptr<CallContext>;

}  // namespace trainfs::client
