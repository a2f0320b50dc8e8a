// The log: commands become durable, then applied, in order; replies leave afterwards. Implemented
// by the replica that leads.
#pragma once

#include <kj/async.h>

#include <memory>
#include <set>
#include <string>

#include "mds/replica/log/store_fill.h"
#include "mds/state/model/command.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

struct ReplicaComparison {
  std::set<std::string> problems;
  bool isConfirmed = true;  // false: the leader's records may be wrong
};

class Log {
 public:
  virtual ~Log() noexcept(false) = default;
  // Resolves on the calling event loop when the command is durable and applied. Commands are
  // applied in the order of the calls. Rejects with OVERLOADED when too many wait, and with
  // DISCONNECTED when another server leads (from now on): whether the command will be applied only
  // that one knows.
  virtual kj::Promise<Outcome> append(Command command) = 0;
  // Resolves when no other server can have answered anything before this call that the store here
  // does not have: to be waited for before an answer that was read from it leaves. Rejects like
  // append().
  virtual kj::Promise<void> confirm() = 0;
  // True if confirm() would succeed without waiting.
  virtual bool isConfirmed() const = 0;
  // False from the moment at which another server may lead.
  virtual bool isServing() const = 0;
  // Compares the whole store between the replicas. One that the majority outvotes repairs itself.
  virtual kj::Promise<ReplicaComparison> compareReplicas() { return ReplicaComparison{}; }
  virtual StoreFill storeFill() const { return {}; }
};

}  // namespace trainfs::mds
