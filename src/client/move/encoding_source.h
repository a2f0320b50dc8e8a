// The file that is being encoded, row by row. It may have any layout, also an encoded one. Belongs
// to the thread of the move, and blocks.
#pragma once

#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "client/move/block_search.h"
#include "client/move/encoding_plan.h"
#include "client/move/pending.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::client {

// Data that was read from the source does not have the checksum that its OST stores.
inline constexpr int kSourceDiffers = EBADMSG;

class EncodingSource {
 public:
  using Buffer = std::shared_ptr<std::vector<std::byte>>;
  static constexpr uint64_t kWindowRows = 64;

  EncodingSource(MoveIo io, const Layout& layout, const EncodingPlan& plan)
      : io_(std::move(io)), layout_(layout), plan_(plan) {}

  // Visits, in ascending order, windows that cover all data. It stops at the first error.
  Status forEachWindow(const std::function<Status(const RowWindow&)>& visit) const;

  // Begins to fill the start of `buffer` with the row. Only the blocks with data are read.
  void startRead(const RowWindow& window, uint64_t row, const Buffer& buffer);
  Status finishRead();

 private:
  Result<RowWindow> windowAt(uint64_t firstRow) const;
  Result<uint64_t> checksumOfTail(uint64_t stored) const;
  void plan(FileRange range, std::span<std::byte> into, std::vector<ReadPiece>& pieces) const;
  Pending<Done> send(std::vector<ReadPiece> pieces, const Buffer& buffer) const;

  const MoveIo io_;
  const Layout& layout_;
  const EncodingPlan& plan_;
  Pending<Done> read_;
};

}  // namespace trainfs::client
