// Directory totals. The rules for all operations are in call_context.h.
#pragma once

#include "client/ops/call_context.h"
#include "trainfs/protocol/directory_totals.h"

namespace trainfs::client::ops {

// With `waits`, the client first sends its queued changes, and the MDS brings the totals up to
// date. EPERM: the caller is neither the owner nor root. EOPNOTSUPP: the feature level is too low.
// EAGAIN: an MDT is still counting.
void getTotals(const CallPtr& call, InodeId directory, bool waits, Answer<TotalsReport> answer);

// Whether the primary name of a file is in that directory, so that the totals count it there.
void isCountedIn(const CallPtr& call, InodeId directory, InodeId file, Answer<bool> answer);

}  // namespace trainfs::client::ops
