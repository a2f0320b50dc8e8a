// Merges prefetching reads of several files, so that one bulk frame carries many objects. While a
// batch exists, it collects the admitted reads that FileReads starts on the batch's thread. Its
// destructor sends them, one operation per chain.
//
// The reads of an operation succeed, fail and are withdrawn together. So admit only reads whose
// failure does no harm.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "client/oss/data_client.h"
#include "client/oss/transfer.h"
#include "trainfs/types.h"

namespace trainfs::client {

class ReadBatch {
 public:
  ReadBatch();
  ~ReadBatch();
  ReadBatch(const ReadBatch&) = delete;
  ReadBatch& operator=(const ReadBatch&) = delete;

  // Replaces the transfer whose read may join.
  void admit(TransferPtr transfer) { admitted_ = std::move(transfer); }

  // As DataClient::read(), or as a part of this thread's batch.
  static void read(DataClient& data, std::vector<ReadPiece> pieces, DataClient::Completion done,
                   const TransferPtr& transfer);

 private:
  static constexpr uint64_t kOperationBytes = kMiB;

  struct Merged {
    DataClient* data;
    Unwanted unwanted;  // of the first read
    uint64_t bytes = 0;
    std::vector<ReadPiece> pieces = {};
    std::vector<DataClient::Completion> completions = {};
  };

  Merged& mergedFor(DataClient& data, const ReadPiece& piece, const Unwanted& unwanted);

  ReadBatch* const outer_;
  TransferPtr admitted_;
  std::vector<Merged> merged_;
};

}  // namespace trainfs::client
