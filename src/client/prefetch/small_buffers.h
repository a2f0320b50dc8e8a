// Memory for the pieces of ReadAhead that are whole small files. These have a limit of their own,
// so that thousands of them neither take a full piece each nor stop the read-ahead of large files.
// Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "client/base/buffer_pool.h"
#include "client/oss/transfer.h"

namespace trainfs::client {

class SmallBuffers {
 public:
  static constexpr uint64_t kFileBytesMax = kMiB;
  static constexpr uint64_t kBytesMax = 64 * kMiB;
  static constexpr uint64_t kFileBytesLeast = 16 * kKiB;  // that a file counts against kBytesMax

  SmallBuffers();

  // The memory counts for as long as the transfer has it. Null: it would exceed a limit.
  TransferPtr take(uint64_t bytes);
  void trim();  // unmaps the unused buffers

 private:
  static constexpr size_t kSizes = 7;  // the powers of two from kFileBytesLeast on
  static_assert(kFileBytesLeast << (kSizes - 1) == kFileBytesMax);

  std::array<std::shared_ptr<BufferPool>, kSizes> pools_;
  const std::shared_ptr<std::atomic<uint64_t>> countedBytes_ =
      std::make_shared<std::atomic<uint64_t>>(0);
};

}  // namespace trainfs::client
