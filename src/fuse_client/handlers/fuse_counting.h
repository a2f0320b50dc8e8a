// What goes around every handler of the FUSE table: which one a request began in, for the
// statistics and the log, and that the handler has returned, for Request. It also finds the caller's
// job, and holds the request back if a limit says so.
#pragma once

#include <memory>

#include "client/activity/caller.h"
#include "client/base/statistics.h"
#include "fuse_client/handlers/fuse_ops.h"

namespace trainfs::client {

// Wraps the handlers of the table, which must be complete. The table of the process: once.
void countRequests(fuse_lowlevel_ops& ops);

// Requests that are held back may take a sixteenth of one of the kernel's rings. Null: no more.
std::shared_ptr<void> placeToWait(fuse_req_t request);

// What the handler that runs on this thread was called for.
struct Beginning {
  RequestKind kind = RequestKind::kOther;
  fuse_ino_t node = 0;  // as the kernel numbers it; of names, the directory
};
Beginning requestBeginning();
// For an ioctl that reads or writes, before Request::begin().
void countRequestAs(RequestKind kind);

// To whom a request is charged, and for what.
struct RequestCharge {
  CallerPtr caller;  // null: it is not counted
  CallEvent event;
};
// Of the same handler. Only the first call gets the caller.
RequestCharge takeRequestCharge();

}  // namespace trainfs::client
