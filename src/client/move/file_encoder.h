// Writes the fragments of a move's encoded target, seals them and checks them
// (docs/design/parity.md). Belongs to the thread of the move, and blocks.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "client/file/layout_calls.h"
#include "client/move/block_search.h"
#include "client/move/encoding_plan.h"
#include "client/move/encoding_source.h"
#include "client/move/file_copy.h"
#include "client/move/pending.h"
#include "client/oss/data_client.h"
#include "parity/coder.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::client {

// After any error the move must end.
//   EAGAIN: a parity group has failed, and others may do; see problem().
//   EHOSTDOWN: the source is unavailable. kSourceDiffers: it has changed, or its copies differ.
//   EINTR: cancelled.
class FileEncoder {
 public:
  // The target must suit an EncodingPlan.
  FileEncoder(FileCopy::Parts parts, InodeId inode, const Layout& target);
  // Withdraws the requests that are still in flight.
  ~FileEncoder();
  FileEncoder(const FileEncoder&) = delete;
  FileEncoder& operator=(const FileEncoder&) = delete;

  // Writes and seals all fragments. Call it once.
  Status encode(const Layout& source);
  // Compares the fragments with the source as it is now, and with what encode() has computed.
  Status verify(const Layout& source);

  uint64_t bytesCopied() const { return bytesCopied_; }
  StripeList existing() const;  // all objects of the target
  const std::string& problem() const { return problem_; }

 private:
  using Buffer = EncodingSource::Buffer;
  struct Written {
    uint64_t verifier = 0;  // 0: nothing has been written
    uint64_t endBytes = 0;
  };
  // The pieces of one request, and the number in the plan of the fragment of each.
  struct Writes {
    std::vector<WritePiece> pieces;
    std::vector<size_t> numbers;
  };
  static constexpr size_t kFragmentsAtOnce = 512;

  MoveIo ioFor(const Layout& layout) const;
  Status encodeWindow(EncodingSource& source, const RowWindow& window);
  Status startRead(EncodingSource& source, const RowWindow& window, uint64_t row);
  Status writeRow(const RowWindow& window, uint64_t row, const Buffer& buffer);
  Status writeTables(const RowWindow& window);
  Status writeEnds();
  Status seal();
  void add(Writes& writes, size_t number, uint64_t offsetBytes, std::span<const std::byte> data);
  void startWrite(Writes writes, std::shared_ptr<void> memory);
  Status finishWrite();
  Errno blameGroup(Errno error, std::string problem);
  Errno lostWrites(size_t number);

  const FileCopy::Parts parts_;
  const InodeId inode_;
  const EncodingPlan plan_;
  const parity::Coder coder_;
  const std::shared_ptr<std::atomic<bool>> unwanted_ = std::make_shared<std::atomic<bool>>(false);
  const MoveIo targetIo_;
  // Each holds a row and its parity. The first is read while the second is encoded and written.
  std::array<Buffer, 2> buffers_;
  std::vector<Written> written_;          // by fragment of the plan
  std::vector<FragmentDigest> computed_;  // likewise
  Pending<Verifiers> write_;
  std::vector<size_t> writing_;  // the fragments of its pieces
  uint64_t bytesCopied_ = 0;
  bool hasFailed_ = false;
  std::string problem_;
};

}  // namespace trainfs::client
