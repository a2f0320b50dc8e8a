// The client's side of short-circuit reads of replicas. See trainfs/protocol/loan.h.
#pragma once

#include <optional>

#include "trainfs/protocol/loan.h"

namespace trainfs {

// Like borrow(). request.chainVersion is the chain's epoch. A renewal leaves `loan` empty.
// Returns nothing if no complete reply came; the connection is then unusable.
std::optional<LoanReply> borrowReplica(int lender, LoanRequest request, ChainLoan chain,
                                       Loan& loan);

}  // namespace trainfs
