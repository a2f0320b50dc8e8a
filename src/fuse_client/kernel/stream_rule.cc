#include "fuse_client/kernel/stream_rule.h"

namespace trainfs::client {

namespace {

// Less is a look at a header or an index, and a pass may skip as much.
constexpr uint64_t kMinorShare = 8;

// The client sees neither hits nor evictions in the page cache. A file that has to fill it a third
// time does not stay there.
bool probablyHasPages(const FileHistory& file) {
  return file.filledBytes >= file.sizeBytes / kMinorShare &&
         file.filledBytes / 5 < file.sizeBytes / 2;
}

bool wasReadWhole(const FileHistory& file) {
  return file.streamedBytes + file.filledBytes >= file.sizeBytes - (file.sizeBytes / kMinorShare);
}

}  // namespace

uint64_t LargeReads::recentBytes() const {
  const uint64_t start = windowStart_;  // before the total, which is then not behind it
  return total_ - start;
}

void LargeReads::tick() {
  const uint64_t total = total_;
  totals_.push_back(total);
  if (totals_.size() > kPauseTicks && totals_[totals_.size() - 1 - kPauseTicks] == total) {
    totals_.clear();
    windowStart_ = total;
  } else if (totals_.size() > kWindowTicks) {
    windowStart_ = totals_.front();
    totals_.pop_front();
  }
}

uint64_t marksIn(FileRange range, uint64_t sizeBytes) {
  constexpr uint64_t kMarks = 64, kInnerMarks = ~uint64_t{0} >> 4 << 2;
  const uint64_t spacing = sizeBytes / kMarks;
  if (spacing == 0) return 0;
  const auto marksBefore = [spacing](uint64_t offset) {
    const uint64_t count = (offset + spacing - 1 - (spacing / 2)) / spacing;
    return count >= kMarks ? ~uint64_t{0} : (uint64_t{1} << count) - 1;
  };
  return marksBefore(range.endBytes()) & ~marksBefore(range.offsetBytes) & kInnerMarks;
}

StreamChoice chooseStreaming(const FileHistory& file, uint64_t recentBytes, uint64_t budgetBytes) {
  if (file.sizeBytes > budgetBytes) return StreamChoice::kStream;
  const uint64_t othersBytesMax = budgetBytes - file.sizeBytes;
  if (probablyHasPages(file)) return StreamChoice::kFits;
  if ((file.wasReread || wasReadWhole(file)) && file.sinceReadBytes <= othersBytesMax)
    return StreamChoice::kReadAgain;
  if (file.isLocal) return StreamChoice::kStream;  // its OST's page cache has it
  if (recentBytes <= othersBytesMax) return StreamChoice::kFits;
  return file.hasOtherHandles ? StreamChoice::kShared : StreamChoice::kStream;
}

}  // namespace trainfs::client
