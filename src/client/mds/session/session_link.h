// The state of one session as its calls see it. MdsSession changes it; its parts read it and wait
// for it. Belongs to the MDS thread.
#pragma once

#include <kj/async.h>
#include <spdlog/spdlog.h>

#include <cstdint>
#include <utility>
#include <vector>

#include "client/mds/session/mds_connection.h"

namespace trainfs::client {

class SessionLink final : public kj::TaskSet::ErrorHandler {
 public:
  explicit SessionLink(uint16_t mdt) : mdt(mdt) {}

  bool isConnected() const { return connection.get() != nullptr; }
  void disconnect() {
    if (auto old = kj::mv(connection); old.get() != nullptr) old->breakOff();
  }

  // The state may change again before the waiter runs, so wait in a loop.
  kj::Promise<void> nextChange() {
    auto paf = kj::newPromiseAndFulfiller<void>();
    waiters_.push_back(kj::mv(paf.fulfiller));
    return kj::mv(paf.promise);
  }
  void wakeWaiters() {
    for (auto& fulfiller : std::exchange(waiters_, {})) fulfiller->fulfill();
  }

  // For a bug or a lack of memory. Resuming the session brings both sides back to a known state.
  void reportFailure(const kj::Exception& exception) {
    spdlog::error("internal error in the session with MDT{:04x}, reconnecting: {}", mdt,
                  kj::str(exception).cStr());
    if (isConnected()) connection->breakOff();
  }
  void taskFailed(kj::Exception&& exception) override { reportFailure(exception); }

  const uint16_t mdt;
  kj::Own<MdsConnection> connection;  // with an open session; otherwise null
  uint64_t id = 0;                    // 0: there is no session to resume
  uint64_t incarnation = 0;           // counts sessions, not connections
  bool denied = false;          // the servers have refused the key for so long that calls fail
  bool idle = false;            // the session has given up its lease; SessionRenewal changes this
  bool awaitsLifeline = false;  // a new session must not get delegations without one

 private:
  std::vector<kj::Own<kj::PromiseFulfiller<void>>> waiters_;
};

}  // namespace trainfs::client
