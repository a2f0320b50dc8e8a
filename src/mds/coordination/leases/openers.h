// Requests to the other clients that have a file open: that it has grown, and whether they execute
// or write it. A client that does not reply delays the caller by a second at most, and is not
// evicted for it. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <memory>
#include <optional>
#include <unordered_map>

#include "mds/base/condition.h"
#include "mds/coordination/sessions/session_table.h"

namespace trainfs::mds {

class Openers {
 public:
  // With more clients than this, a file's growth is announced with size reports, not each write.
  static constexpr size_t kFollowersMax = 8;

  // `tasks` is outlived by all parts.
  Openers(SessionTable& sessions, kj::Timer& timer, kj::TaskSet& tasks)
      : sessions_(sessions), timer_(timer), tasks_(tasks) {}

  bool any(InodeId file, SessionId but) const { return !sessions_.openers(file, but, 1).empty(); }

  // A page fault does not ask for the size, so without these calls it would raise SIGBUS.
  // After a write. False: further writes need not be announced.
  kj::Promise<bool> announceWrite(SessionId by, InodeId file, uint64_t sizeBytes);
  // After the recorded size has grown. Concurrent calls for one file share a round of requests.
  kj::Promise<void> announceSize(SessionId by, InodeId file, uint64_t sizeBytes);

  // False: isExecuted() would be false too.
  bool mayBeExecuted(InodeId file, SessionId but) const {
    return sessions_.executor(file, but) != nullptr;
  }
  // A client that does not reply still counts if it has renewed its lease after `liveSince`.
  kj::Promise<bool> isExecuted(InodeId file, SessionId but, kj::TimePoint liveSince);
  kj::Promise<bool> isWritten(InodeId file, SessionId but);

 private:
  struct Rounds {
    uint32_t callers = 0;
    uint64_t begun = 0, finished = 0;
    uint64_t sizeBytes = 0;  // for the next round; 0: no caller waits for one
    SessionId but;           // the only caller of the next round, which knows the size
    bool running = false;
    Condition ended;
  };
  enum class Use { kWriting, kExecuting };

  kj::Promise<bool> tellAll(InodeId file, SessionId but, uint64_t sizeBytes);
  kj::Promise<bool> tell(std::shared_ptr<Session> session, InodeId file, uint64_t sizeBytes);
  // Nothing: the client did not reply.
  kj::Promise<std::optional<bool>> stillUses(std::shared_ptr<Session> session, InodeId file,
                                             Use use);

  SessionTable& sessions_;
  kj::Timer& timer_;
  kj::TaskSet& tasks_;
  std::unordered_map<InodeId, Rounds> rounds_;
};

}  // namespace trainfs::mds
