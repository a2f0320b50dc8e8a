// The recalls that clients have not answered yet, indexed by client and by recalled item. Mutations
// wait for items, so any number of them share one recall per client. No network and no clock. Owned
// by the MDS event loop.
#pragma once

#include <kj/time.h>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "trainfs/protocol/recall.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class RecallLedger {
 public:
  // The listeners must not call the ledger.
  struct Listeners {
    // The session has a new recall to be sent.
    std::function<void(SessionId)> queued = [](SessionId) {};
    // At most one session, `last`, has yet to answer this recall.
    std::function<void(const Recall&, std::optional<SessionId> last)> drained =
        [](const Recall&, std::optional<SessionId>) {};
  };
  void listen(Listeners listeners) { listeners_ = std::move(listeners); }

  // If the same recall was already sent, it is sent once more after the answer.
  void add(SessionId session, const Recall& recall);
  // The next recalls to send, at most kRecallsMax, in the order in which they were added.
  std::vector<Recall> takeBatch(SessionId session, kj::TimePoint now);
  // Queues everything again that the session has not answered.
  void resend(SessionId session);
  void answered(SessionId session, const Recall& recall);
  void drop(SessionId session);

  bool owes(SessionId session, const Recall& recall) const;
  bool owesAny(SessionId session) const { return debtors_.contains(session); }
  bool owesNames(SessionId session, InodeId directory) const;
  bool othersOwe(SessionId by, const Recall& recall) const;
  // A recall of names in the directory that another session has yet to answer.
  std::optional<Recall> namesOthersOwe(SessionId by, InodeId directory) const;

  bool empty() const { return debtors_.empty(); }
  std::vector<SessionId> debtors() const;
  // When the session's oldest unanswered recall was first sent.
  std::optional<kj::TimePoint> oldest(SessionId session) const;
  // How often add() was called.
  uint64_t added() const { return added_; }

 private:
  struct Debt {
    bool sent = false;
    bool again = false;
    std::optional<kj::TimePoint> firstSent;
  };
  struct Debtor {
    std::map<Recall, Debt> debts;
    std::vector<Recall> queue;  // may name recalls that are gone
  };
  void unlist(SessionId session, const Recall& recall);

  Listeners listeners_;
  std::map<SessionId, Debtor> debtors_;
  std::map<Recall, std::set<SessionId>> owedBy_;
  uint64_t added_ = 0;
};

}  // namespace trainfs::mds
