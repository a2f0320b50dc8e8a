// Lends the objects that a data worker has on one OST to clients of this machine, see
// protocol/loan.h. On the worker's reactor; whoever is in line with something waits there.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "oss/store/object_store.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/protocol/loan.h"

namespace trainfs::oss {

class DataWorker;

class Lender {
 public:
  // `ost`: which one of this process. An OST without a UUID lends nothing.
  Lender(DataWorker& worker, uint32_t ost) : worker_(worker), ost_(ost) {}
  Lender(const Lender&) = delete;

  // To be called now and then: listens, if it does not. Its name may still be a predecessor's.
  void tick();
  // Its tasks end soon.
  void stop();

 private:
  static constexpr size_t kBorrowersMax = 64;  // connections

  Task<> accept();
  Task<> serve(Descriptor socket);
  Task<bool> receive(int socket, void* data, size_t bytes);
  Task<Result<Loan>> lend(const LoanRequest& request, std::optional<ChainLoan> chain,
                          LoanReply& reply);
  Task<bool> answer(int socket, const LoanRequest& request, std::optional<ChainLoan> chain);
  Task<BulkStatus> admit(const LoanRequest& request);
  Task<bool> send(int socket, const void* data, size_t bytes);

  DataWorker& worker_;
  const uint32_t ost_;
  Descriptor listener_;
  std::set<int> borrowers_;
  bool stopping_ = false;
};

}  // namespace trainfs::oss
