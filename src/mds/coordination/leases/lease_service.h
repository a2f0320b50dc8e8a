// Sends the recalls that LeaseTable queues, wakes the mutations that wait for them, and evicts
// clients that do not answer. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "mds/base/condition.h"
#include "mds/base/options.h"
#include "mds/base/statistics.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/coordination/leases/directory_holds.h"
#include "mds/coordination/leases/lease_clock.h"
#include "mds/coordination/leases/lease_table.h"
#include "mds/coordination/leases/openers.h"
#include "mds/coordination/sessions/session_table.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class LeaseService {
 public:
  using Evict = DirectoryHolds::Evict;

  // `tasks` is outlived by all parts.
  LeaseService(Store& store, SessionTable& sessions, kj::Timer& timer,
               const ServerOptions& options, Statistics& statistics, kj::TaskSet& tasks);
  void onSilence(Evict evict) { evict_ = std::move(evict); }
  // Watches deadlines, contention and the size of the table, as long as the server runs.
  kj::Promise<void> run();

  // See LeaseTable. A session that is ending is granted nothing.
  bool keepName(const Session& session, InodeId directory, const std::string& name,
                bool exists = true) {
    return !session.ending && table_.keepName(session.id, directory, name, exists);
  }
  bool keepNames(const Session& session, InodeId directory) {
    return !session.ending && table_.keepNames(session.id, directory);
  }
  bool keepInode(const Session& session, InodeId directory, InodeId inode, bool listed) {
    return !session.ending && table_.keepInode(session.id, directory, inode, listed);
  }

  // What one mutation outdates. While the claim exists, no other session is granted any of it. Keep
  // it until the store has the change.
  class Claim {
   public:
    Claim(LeaseService& leases, SessionId by)
        : table_(leases.table_), holds_(leases.holds_), mutation_{.by = by} {}
    ~Claim();
    KJ_DISALLOW_COPY_AND_MOVE(Claim);

    // Starts the recalls. True: no other session caches any of it. What is done in the same turn of
    // the event loop can rely on that.
    bool covers(Outdated outdated);
    // The inode that loses a name by the change, if one does.
    InodeId going() const;
    // Those that gain or lose one.
    std::set<InodeId> directories() const;

   private:
    friend class LeaseService;
    LeaseTable& table_;
    DirectoryHolds& holds_;
    LeaseTable::Mutation mutation_;
  };

  // Resolves when the others have forgotten what the claim covers. False: they have not, and `file`
  // is being recalled from the session itself. Its client can release the file only when this
  // request is answered, and then retries.
  kj::Promise<bool> recall(Claim& claim, InodeId file = kNoInode);

  // Resolves when all clients have dropped their caches.
  kj::Promise<void> recallAll();

  // ---- files that some write while others keep pages of them ----

  using Writers = std::vector<std::shared_ptr<Session>>;
  // Has all who write the file tell when they have written. False: one does not answer.
  kj::Promise<bool> haveTell(InodeId file, Writers writers);
  // Whether the session may keep pages that it reads from now on: all writers tell.
  bool fill(SessionId session, InodeId file, const Writers& writers);
  // Resolves when nobody keeps a page from before. False: nobody had, and the session need not tell
  // any more.
  kj::Promise<bool> wrote(SessionId by, InodeId file);
  // It begins to write; what it was asked to tell before counts no more.
  void opened(SessionId writer, InodeId file);

  // ---- files whose writers hold writes back ----

  // Resolves when the OSTs have what the session has written into the file so far, or never will:
  // one that is silent for a term is evicted. Throws OVERLOADED if it lives, and is not through by
  // the deadline: an OST may be away.
  kj::Promise<void> writtenBack(SessionId writer, InodeId file, kj::TimePoint deadline);

  // ---- files that others have open ----

  Openers& openers() { return openers_; }
  kj::Promise<bool> isExecuted(InodeId file, SessionId but) {
    return openers_.isExecuted(file, but, clock_.now() - options_.clientTerm);
  }

  // ---- sessions ----

  // The clock of Session::lastRenewal, and of every deadline whose expiry evicts a client.
  LeaseClock& clock() { return clock_; }
  // Hold the result while a size report of the session is in the log. A client reports before it
  // answers a recall, so the time that a stalled log takes does not count against it.
  std::shared_ptr<void> noteReportInLog(const Session& session);
  // The client has these files open, besides those that are known. False: it has too many, and is
  // evicted.
  bool noteOpens(const std::shared_ptr<Session>& session, const std::vector<OpenedFile>& opens);
  // It has a new connection, on which unanswered recalls are sent again.
  void attached(const Session& session);
  void drop(SessionId session);  // it has ended
  LeaseTable& table() { return table_; }
  DirectoryHolds& holds() { return holds_; }

 private:
  // Further recalls for a client accumulate while it has this many calls to answer. They are sent
  // with its next answer, or at the next tick, so that a slow recall does not hold them up for
  // long.
  static constexpr uint32_t kCallsInFlightMax = 2;
  // Delegations that are recalled per tick while the table is nearly full.
  static constexpr size_t kShedPerTickMax = 16384;
  // The log counts as stalled when a report has been in it for this long.
  static constexpr kj::Duration kLogStall = 1 * kj::SECONDS;

  struct Recipient {
    bool scheduled = false;  // for sendScheduled()
    uint32_t calls = 0;      // unanswered, on the present connection
    // The last time that it was found waiting for the log. See isOverdue().
    kj::TimePoint excusedAt = kj::origin<kj::TimePoint>();
    std::weak_ptr<kj::TimePoint> reportInLogSince;
    Condition changed;  // it got a recall, answered one, reconnected or ended
  };

  kj::Promise<void> answeredByOthers(const Recall& recall, SessionId by);
  void wake(const Recall& recall, std::optional<SessionId> last);
  void schedule(SessionId session);
  void sendScheduled();
  // Null: recalls need not be sent to the session, because it has ended, is evicted or is idle.
  std::shared_ptr<Session> findResponsive(SessionId id);
  void sendQueued(const std::shared_ptr<Session>& session, uint32_t callsMax);
  kj::Promise<void> send(std::shared_ptr<Session> session, std::vector<Recall> recalls,
                         rpc::ClientCallback::Client callback);
  bool isAskedFor(InodeId file, const Claim& claim);
  void checkDeadlines();
  bool isOverdue(const Session& session);
  void shed();
  void publish();

  Store& store_;
  SessionTable& sessions_;
  kj::Timer& timer_;
  LeaseClock clock_;
  const ServerOptions& options_;
  Statistics& statistics_;
  kj::TaskSet& tasks_;
  Evict evict_;
  LeaseTable table_;
  DirectoryHolds holds_{{store_, table_, sessions_, clock_, options_, tasks_},
                        [this](auto session, const char* why) { evict_(session, why); }};
  Openers openers_{sessions_, timer_, tasks_};
  std::map<SessionId, Recipient> recipients_;
  std::vector<SessionId> scheduled_;
  std::map<Recall, std::map<SessionId, Condition>> waiting_;  // by the mutating session
  std::unordered_map<InodeId, std::set<SessionId>> telling_;  // writers
  uint64_t publishedOnsets_ = 0;
  kj::Duration publishedStall_ = 0 * kj::SECONDS;
};

}  // namespace trainfs::mds
