#include "mds/coordination/sessions/ended_sessions.h"

#include "mds/state/namespace/namespace.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

kj::Promise<void> EndedSessions::run() {
  for (;;) {
    auto session = endedWithHolds(*store_.snapshot());
    if (!session) {
      co_await work_.wait();
      continue;
    }
    try {
      co_await releaseAll(*session);
      continue;
    } catch (const kj::Exception& e) {
      spdlog::error("cannot release the resources of session {}: {}", session->value, words(e));
    }
    co_await timer_.afterDelay(retryDelay_);
  }
}

kj::Promise<void> EndedSessions::releaseAll(SessionId session) {
  for (bool more = true; more;) {
    auto outcome = co_await commands_.run(EndSessionOp{session});
    more = outcome.value != 0;
    reaper_.kick();
  }
}

}  // namespace trainfs::mds
