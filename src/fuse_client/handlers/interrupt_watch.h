// Lets a process be killed while its request waits for a server that is away, and lets any signal
// end a wait for a lock.
//
// Answering EINTR to whatever signal would break programs that expect none from a file system; so a
// request is given up only once its caller is being killed. The kernel tells of the first signal
// that hits a waiting caller, fatal or not, and of no other; and for a request of its rings it
// forgets to tell when the signal was there first. So whatever has been in flight for a while is
// looked at now and then, and everything at once when the kernel tells of a signal. One thread;
// interruptions come from any.
//
// Waits for locks may be many and long: once such a caller has been seen asleep, the kernel will
// tell of its signal, and only then they are looked at again. They must not be ended without one,
// or the caller would see an error that is the kernel's own (ERESTARTSYS).
//
// It also ends what no process needs and holds up others: stalled read-ahead keeps pages locked and
// fills the kernel's queue of background requests. And it ends overdue requests of `soft` mounts.
#pragma once

#include <atomic>
#include <memory>
#include <vector>

#include "client/base/alarms.h"
#include "fuse_client/handlers/fuse_request.h"
#include "fuse_client/handlers/in_flight.h"

namespace trainfs::client {

class InterruptWatch {
 public:
  explicit InterruptWatch(InFlight& inFlight);
  void interrupted();

 private:
  void step();
  void look(Request& request, bool told, bool shedsReadAhead);

  InFlight& inFlight_;
  std::atomic<bool> interrupted_ = false;
  std::vector<std::weak_ptr<Request>> watched_;  // only the timer's thread uses it
  Alarms timer_{nullptr, [this] { step(); }};
};

// Of a thread, as the kernel names it in a request.
struct CallerState {
  char letter = 0;      // as in proc(5)
  bool killed = false;  // SIGKILL is pending: every fatal signal becomes one
};
CallerState callerState(int thread);

}  // namespace trainfs::client
