// The sessions of clients, as the running server knows them: the store remembers only that they
// exist. No I/O. Owned by the MDS event loop.
#pragma once

#include <kj/debug.h>
#include <kj/time.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "auth/audit.h"
#include "mds.capnp.h"
#include "mds/base/condition.h"
#include "mds/coordination/sessions/exit_watch.h"
#include "mds/coordination/sessions/request_order.h"
#include "mds/replica/net/wire.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/protocol/recall.h"

namespace trainfs::mds {

// Files that one client may have open; more is ENFILE.
inline constexpr size_t kOpensPerSessionMax = 1u << 20;
// How long a client that writes a file may take to answer a question about it. Then the MDS does
// without, unless the client writes back.
inline constexpr auto kWriterPatience = 1 * kj::SECONDS;

struct SessionAccess;

struct Session {
  SessionId id;
  uint32_t epoch = 0;
  std::string clientName;
  std::string node;         // where the client runs; empty until it opens or resumes
  bool writesBack = false;  // see SessionRecord
  std::optional<FeatureLevel> highestLevel;  // of its client; unknown until it opens or resumes

  uint64_t keyId = 0;  // see SessionRecord
  std::string secret;
  // Of its latest connection, and unknown until it opens or resumes.
  auth::Actor actor;
  bool hasReservedPort = false;
  // For a restricted key (mds/access). If `mayHaveOpen` is set, only those files count that it
  // accepts among the open files in the reply to a recall.
  std::shared_ptr<SessionAccess> access;
  std::function<bool(const OpenedFile&)> mayHaveOpen;

  // Its open files are known: it was opened, or has resumed, in this run of the server. Until then
  // it may have anything open, and anything cached.
  bool known = false;
  bool ending = false;  // nothing is executed for it any more
  bool lapsed = false;  // the store may say so: see SessionRecord
  kj::TimePoint lastRenewal = kj::origin<kj::TimePoint>();  // by LeaseService::clock()

  // See IdleSessions. An idle session is also `lapsed`, and remains so until the store has its
  // wake-up.
  enum class Idleness : uint8_t { kAwake, kStoring, kStored };
  Idleness idleness = Idleness::kAwake;
  bool isIdle() const { return idleness != Idleness::kAwake; }
  bool lostDelegations = false;  // since it last became idle
  // While it is idle and has no connection: from when on that counts as silence.
  kj::TimePoint expectedAt = kj::origin<kj::TimePoint>();
  ExitWatch exitWatch;

  // The client's present connection; grows with each, so that the end of an older one is told
  // apart.
  uint64_t attachment = 0;
  uint64_t lastResumption = 0;  // the client's number of it, in this run of the server
  bool reconciling = false;     // the store with what it says it has open
  kj::Maybe<rpc::ClientCallback::Client> callback;  // there while connected

  uint32_t requestsInFlight = 0;
  RequestOrder order;
  uint32_t holdRequests = 0, batchesInLog = 0;  // see DirectoryHolds
  // By slot, the sequence of the last rename that has failed for lost changes. The log does not
  // have that error, and the request must fail again if it is resent.
  std::unordered_map<uint16_t, uint64_t> refusedRenames;
  // After `lapsed`, `ending` or `reconciling` changed, a lapsed session was renewed, or the session
  // was erased.
  Condition changed;

  std::unordered_map<InodeId, bool> opens;  // -> writing. Changed through SessionTable only
  // Those of `opens` that it may be executing, each with a number that is new for every report.
  std::unordered_map<InodeId, uint64_t> programs;
  uint32_t overdueNotices = 0;  // see Openers

  void requireAttachment(uint64_t expected) const {
    if (attachment == expected) return;
    kj::throwFatalException(
        KJ_EXCEPTION(DISCONNECTED, "the session has switched to a newer connection"));
  }
};

class SessionTable {
 public:
  std::shared_ptr<Session> add(const SessionRecord& record, kj::TimePoint now);
  std::shared_ptr<Session> find(SessionId id) const;
  // Up to `most` sessions, by ascending ID from `first` on.
  std::vector<const Session*> page(uint64_t first, size_t most) const;
  void erase(SessionId id);
  // All that have not ended durably, those that are ending included.
  size_t size() const { return sessions_.size(); }
  std::vector<std::shared_ptr<Session>> all() const;
  // Without those that are idle and connected, which have no deadline and no requests. Periodic
  // work uses this. Call updateWatched() after a change of either condition.
  std::vector<std::shared_ptr<Session>> watched() const;
  void updateWatched(const Session& session);

  // False: the session has too many files open.
  bool opened(Session& session, OpenedFile file);
  void released(Session& session, InodeId inode);
  // The session says what it has open, all of it: no longer may it have anything open.
  void known(Session& session, const std::vector<OpenedFile>& opens);

  // All have been heard of in this run of the server.
  bool allKnown() const { return unknown_.empty(); }
  kj::Promise<void> whenAllKnown();
  // Sessions that have the inode open, or may have, because they are not known yet.
  std::vector<SessionId> holders(InodeId inode) const;
  // Up to `most` sessions other than `but` that have reported the inode as open.
  std::vector<std::shared_ptr<Session>> openers(InodeId inode, SessionId but, size_t most) const;
  // One other than `but` that may be executing the file, or null.
  std::shared_ptr<Session> executor(InodeId inode, SessionId but) const;
  void stoppedExecuting(Session& session, InodeId inode);
  // False: nobody has it open.
  bool mayBeOpen(InodeId inode) const;

 private:
  void replaceOpens(Session& session, const std::vector<OpenedFile>& opens);
  void removeUnknown(SessionId id);

  std::map<uint64_t, std::shared_ptr<Session>> sessions_, watched_;
  std::set<SessionId> unknown_;
  std::set<std::pair<uint64_t, uint64_t>> openers_;  // inode, session
  std::set<std::pair<uint64_t, uint64_t>> executors_;  // likewise
  uint64_t programReports_ = 0;
  Condition allKnown_;
};

}  // namespace trainfs::mds
