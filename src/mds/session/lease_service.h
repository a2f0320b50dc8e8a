// Before something is changed, the clients that keep it are asked to forget it. Whoever does not
// answer is evicted. Owned by the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <functional>
#include <memory>
#include <set>
#include <unordered_map>
#include <vector>

#include "mds/base/options.h"
#include "mds/cluster/cluster_map.h"
#include "mds/session/lease_clock.h"
#include "mds/session/lease_table.h"
#include "mds/session/session_table.h"

namespace trainfs::mds {

class LeaseService {
 public:
  using Evict = std::function<void(std::shared_ptr<Session>, const char* why)>;

  // `tasks` is outlived by all parts.
  LeaseService(SessionTable& sessions, OstTable& osts, kj::Timer& timer,
               const ServerOptions& options, kj::TaskSet& tasks)
      : sessions_(sessions), osts_(osts), timer_(timer), options_(options), tasks_(tasks) {}
  void onSilence(Evict evict) { evict_ = std::move(evict); }

  // Whether a session may keep what it is told now: as LeaseTable has it, but nothing that it is
  // just asked to forget. Its answer may come later, and does not mean this.
  bool keepName(const Session& session, InodeId directory, const std::string& name);
  bool keepNames(const Session& session, InodeId directory);
  bool keepInode(const Session& session, InodeId directory, InodeId inode);

  // What one change makes out of date. Until it goes nobody else is told that he may keep any of
  // it: kept until the store has the change, and the change is not given up in between.
  class Claim {
   public:
    Claim(LeaseTable& table, SessionId by) : table_(table), by_(by) {}
    Claim(LeaseService& leases, SessionId by) : Claim(leases.table_, by) {}
    ~Claim() { table_.end(by_, outdated_); }
    KJ_DISALLOW_COPY_AND_MOVE(Claim);

    // True: nobody else keeps any of it. What is done in the same turn of the event loop can rely
    // on that.
    bool covers(Outdated outdated);
    // The inode that loses a name by the change, if one does.
    InodeId going() const;
    // Those that gain or lose one.
    std::set<InodeId> directories() const;

   private:
    friend class LeaseService;
    bool free() const;
    LeaseTable& table_;
    const SessionId by_;
    Outdated outdated_;
  };

  // Resolves when the others have forgotten what the claim covers. False: they have not, because
  // the session itself is asked for `file`, which its client can let go of only when this request
  // is answered. It has to come again.
  kj::Promise<bool> recall(Claim& claim, InodeId file = kNoInode);

  // Resolves when everybody has forgotten all that he kept.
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

  // ---- sessions ----

  // The clock of Session::lastRenewal, and of every deadline whose expiry evicts a client.
  LeaseClock& clock() { return timer_; }
  // The session existed before this server led. It may cache anything until it reclaims.
  void awaitReclaim(SessionId session) { table_.awaitReclaim(session); }
  // At its first resumption. False: its whole cache will be recalled.
  bool reclaim(SessionId session, const Reclaim& held) { return table_.reclaim(session, held); }
  // It has a new connection, on which unanswered recalls are sent again.
  void attached(const Session& /*session*/) {}
  size_t delegations(SessionId session) const { return table_.delegations(session); }
  void drop(SessionId session);  // it has ended
  LeaseTable& table() { return table_; }

 private:
  // One round: asks who is not being asked, evicts who has not answered until `latest`, or is
  // silent, and waits until something has changed. Puts `latest` off for who cannot answer yet.
  kj::Promise<void> insist(LeaseTable::Keepers keepers, const Outdated& outdated,
                           kj::TimePoint& latest);
  bool mayWaitForOst(const Session& session);
  void ask(const std::shared_ptr<Session>& session, std::vector<Recall> recalls,
           const Outdated& outdated);
  kj::Promise<void> send(std::shared_ptr<Session> session, std::vector<Recall> recalls,
                         rpc::ClientCallback::Client callback);
  kj::Promise<void> takeBack(std::shared_ptr<Session> session, Recall recall);
  bool isAskedFor(InodeId file, const Claim& claim) const;

  SessionTable& sessions_;
  OstTable& osts_;
  LeaseClock timer_;
  const ServerOptions& options_;
  kj::TaskSet& tasks_;
  Evict evict_;
  LeaseTable table_;
  std::unordered_map<InodeId, std::set<SessionId>> telling_;  // writers
};

}  // namespace trainfs::mds
