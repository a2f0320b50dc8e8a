// One period in which this replica leads its MDT: the store and the log that it serves, its
// background tasks, and the calls in flight. All of these end with stop(). Part of the Core, and
// used only by the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <memory>
#include <string>

#include "mds/base/options.h"
#include "mds/base/statistics.h"
#include "mds/readers/readers.h"
#include "mds/replica/log/log.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class Leadership final : private kj::TaskSet::ErrorHandler {
 public:
  // The statistics must stay until the end, the others until stop().
  Leadership(Store& store, Readers& readers, Log& log, kj::Timer& timer, Statistics& statistics,
             ServerOptions given);

  // Every RPC runs under this: stop() rejects it, and it touches nothing afterwards. Its reply
  // leaves when no other server can have replied with anything that this one does not know.
  kj::Promise<void> guard(kj::Promise<void> call) { return calls_.wrap(confirmed(kj::mv(call))); }
  // True if a reply that is complete now may leave without guard().
  bool isConfirmed() const { return !stopped_ && log.isConfirmed(); }
  // Throws kj::Exception of type DISCONNECTED after stop().
  void requireServing() const;
  // Until stop(). A task that fails stops the MDS.
  kj::TaskSet& tasks() { return *tasks_; }
  // The cluster parameter that overrides options.silenceMax. 0: it is not set.
  void setEvictAfter(uint64_t seconds);

  void stop();
  bool isStopped() const { return stopped_; }

  Store& store;
  Readers& readers;
  Log& log;
  kj::Timer& timer;
  Statistics& statistics;
  const std::string fsname;
  const uint16_t mdtIndex;

 private:
  kj::Promise<void> confirmed(kj::Promise<void> call);
  void taskFailed(kj::Exception&& exception) override;

  ServerOptions options_;
  const kj::Duration givenSilenceMax_;
  kj::Own<kj::TaskSet> tasks_;
  kj::Canceler calls_;
  bool stopped_ = false;

 public:
  const ServerOptions& options = options_;
};

// Held by each RPC object. It keeps the whole Core alive, and thus the services that the object
// refers to. So a capability that outlives the server finds it stopped, not gone.
using LeadershipPtr = std::shared_ptr<Leadership>;

}  // namespace trainfs::mds
