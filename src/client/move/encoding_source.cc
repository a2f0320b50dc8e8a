#include "client/move/encoding_source.h"

#include <algorithm>
#include <cstring>

#include "parity/coder.h"
#include "striping/layout.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

Status EncodingSource::forEachWindow(const std::function<Status(const RowWindow&)>& visit) const {
  for (uint64_t row = 0; row < plan_.rows();) {
    if (const int error = io_.check(); error != 0) return Errno(error);
    const auto window = windowAt(row);
    if (!window) return window.error();
    row = window->endRow();
    if (!hasNoData(window->checksums)) {
      if (auto visited = visit(*window); !visited) return visited;
    } else if (row < plan_.rows()) {
      // A sparse file can be far too long to go through window by window.
      const FileRange rest = plan_.rangeOf(row, plan_.rows() - row);
      const auto next = findData(io_, layout_, rest);
      if (!next) return next.error();
      row = *next >= rest.endBytes() ? plan_.rows() : std::max(row, plan_.rowAt(*next));
    }
  }
  return Done{};
}

Result<RowWindow> EncodingSource::windowAt(uint64_t firstRow) const {
  const uint64_t rows = std::min(kWindowRows, plan_.rows() - firstRow);
  const FileRange range = plan_.rangeOf(firstRow, rows);
  auto checksums = fetchChecksums(io_, layout_, range);
  if (!checksums) return checksums.error();
  if (range.lengthBytes % kBlockBytes != 0 && checksums->back() != kNoDataChecksum) {
    const auto tail = checksumOfTail(checksums->back());
    if (!tail) return tail.error();
    checksums->back() = *tail;
  }
  checksums->resize(rows * plan_.rowBytes() / kBlockBytes, kNoDataChecksum);
  return RowWindow{.firstRow = firstRow, .rows = rows, .checksums = *std::move(checksums)};
}

// A failed write may have left bytes beyond the end of the file, which the stored checksum covers.
Result<uint64_t> EncodingSource::checksumOfTail(uint64_t stored) const {
  const uint64_t sizeBytes = plan_.target().encodedBytes;
  const uint64_t usedBytes = sizeBytes % kBlockBytes;
  const auto block = std::make_shared<Buffer::element_type>(kBlockBytes);
  std::vector<ReadPiece> pieces;
  plan({.offsetBytes = sizeBytes - usedBytes, .lengthBytes = kBlockBytes}, *block, pieces);
  if (const auto read = send(std::move(pieces), block).wait(io_.check); !read) return read.error();
  if (parity::contentChecksum(block->data()) != stored) return Errno(kSourceDiffers);
  std::ranges::fill(std::span(*block).subspan(usedBytes), std::byte{0});
  return parity::contentChecksum(block->data());
}

void EncodingSource::startRead(const RowWindow& window, uint64_t row, const Buffer& buffer) {
  const FileRange range = plan_.rangeOf(row, 1);
  const auto memory = std::span(*buffer).first(plan_.rowBytes());
  std::vector<ReadPiece> pieces;
  uint64_t filled = 0;
  for (const BlockRun run : runsWithData(window.ofRow(row))) {
    std::memset(memory.data() + filled, 0, run.offsetBytes - filled);
    const uint64_t length = std::min(run.lengthBytes, range.lengthBytes - run.offsetBytes);
    plan({.offsetBytes = range.offsetBytes + run.offsetBytes, .lengthBytes = length},
         memory.subspan(run.offsetBytes, length), pieces);
    filled = run.offsetBytes + length;
  }
  std::memset(memory.data() + filled, 0, memory.size() - filled);
  read_ = send(std::move(pieces), buffer);
}

Status EncodingSource::finishRead() {
  return read_.wait(io_.check);
}

// A block with data always has an object.
void EncodingSource::plan(FileRange range, std::span<std::byte> into,
                          std::vector<ReadPiece>& pieces) const {
  for (const auto& extent : striping::split(io_.inode, layout_, range).extents)
    pieces.push_back(
        {.extent = extent,
         .data = into.subspan(extent.fileOffsetBytes - range.offsetBytes, extent.lengthBytes),
         .mustExist = true});
}

Pending<Done> EncodingSource::send(std::vector<ReadPiece> pieces, const Buffer& buffer) const {
  Pending<Done> pending;
  io_.data.read(std::move(pieces), pending.completion(buffer), io_.unwanted);
  return pending;
}

}  // namespace trainfs::client
