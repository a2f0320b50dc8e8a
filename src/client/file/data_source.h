// The interface between the layers below ReadAhead that a read passes: DiskCache and FileReads.
// Each layer serves what it has, and passes the rest to the source below it. Thread-safe; no call
// blocks, and an answer can run on any thread, also before the call returns.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "client/cache/inode.h"
#include "client/oss/transfer.h"

namespace trainfs::client {

class DataSource {
 public:
  struct Request {
    InodePtr inode;
    uint64_t offsetBytes = 0;
    std::span<std::byte> into;
    Answer<size_t> answer;
    TransferPtr transfer;
  };

  virtual ~DataSource() = default;

  // `into` belongs to `transfer`, or stays valid until the answer. A short read is the end of the
  // file. FileReads::withdraw() withdraws the transfer in any layer.
  virtual void read(InodePtr inode, uint64_t offset, std::span<std::byte> into,
                    Answer<size_t> answer, TransferPtr transfer) = 0;
  // For prefetching. The requests that reach the OSTs are merged, and can fail together.
  virtual void readBatch(std::vector<Request> requests);
};

}  // namespace trainfs::client
