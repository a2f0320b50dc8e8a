#include "mds/server/service/leadership.h"

#include <kj/debug.h>

#include <cstdlib>
#include <utility>

#include "mds/state/namespace/namespace.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

Leadership::Leadership(Store& store, Readers& readers, Log& log, kj::Timer& timer,
                       Statistics& statistics, ServerOptions given)
    : store(store),
      readers(readers),
      log(log),
      timer(timer),
      statistics(statistics),
      fsname(mds::fsname(*store.snapshot())),
      mdtIndex(mds::mdtIndex(*store.snapshot())),
      options_(std::move(given)),
      givenSilenceMax_(options_.silenceMax),
      tasks_(kj::heap<kj::TaskSet>(static_cast<kj::TaskSet::ErrorHandler&>(*this))) {}

void Leadership::setEvictAfter(uint64_t seconds) {
  options_.silenceMax = givenSilenceMax_;
  if (seconds != 0) options_.silenceMax = seconds * kj::SECONDS;
}

void Leadership::requireServing() const {
  if (stopped_) kj::throwFatalException(KJ_EXCEPTION(DISCONNECTED, "this server is stopping"));
}

kj::Promise<void> Leadership::confirmed(kj::Promise<void> call) {
  co_await call;
  if (!log.isConfirmed()) co_await log.confirm();
}

void Leadership::stop() {
  stopped_ = true;
  calls_.cancel(KJ_EXCEPTION(DISCONNECTED, "this server is stopping"));
  tasks_ = nullptr;
}

// Tasks catch the errors that they expect, so this is a corrupt record or a bug. A server must not
// continue without its reaper or its lease expiry. If another server leads, stop() follows anyway.
void Leadership::taskFailed(kj::Exception&& exception) {
  if (!log.isServing()) return;
  spdlog::critical("a background task failed, stopping: {}", kj::str(exception).cStr());
  std::abort();
}

}  // namespace trainfs::mds
