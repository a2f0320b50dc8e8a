#include "client/prefetch/read_ahead.h"

#include <algorithm>

#include "striping/layout.h"

namespace trainfs::client {

namespace {

FileRange within(FileRange range, FileRange bounds) {
  uint64_t begin = std::max(range.offsetBytes, bounds.offsetBytes);
  uint64_t end = std::min(range.endBytes(), bounds.endBytes());
  return {begin, std::max(begin, end) - begin};
}

}  // namespace

std::optional<ReadAhead::Version> ReadAhead::versionOf(Inode& inode) const {
  std::lock_guard lock(inode.mutex);
  if (!inode.known || !inode.kept || inode.overtaken() || inode.cutUnknown ||
      !coherence_.mayCache())
    return std::nullopt;
  return Version{inode.changedAt, inode.unreported.changes + inode.failedChanges,
                 inode.present().sizeBytes};
}

ReadAhead::File* ReadAhead::fileOf(const InodePtr& inode) {
  // First: what was in the way has changed the version by the time that it is not.
  if (!inode->access->admitsShared()) return nullptr;
  auto version = versionOf(*inode);
  if (!version || (known_.size() >= kFilesMax && !known_.contains(inode->id))) return nullptr;
  File& file = known_[inode->id];
  if (!file.inode || file.version != *version) file = {inode, *version};
  return &file;
}

// So far that each OST of the component has something to do.
ReadPattern::Reach ReadAhead::reachOf(Inode& inode, uint64_t offset, Reader reader) const {
  uint64_t window = windowBytes_, width = 0;
  std::lock_guard lock(inode.mutex);
  if (auto index = inode.layout ? striping::componentAt(*inode.layout, offset) : std::nullopt) {
    auto& component = inode.layout->components[*index];
    if (component.chains.size() > 1) width = component.chains.size() * component.stripeBytes;
  }
  bool kernelDoes = reader == Reader::kCached && width <= window;
  return {.sequentialBytes = kernelDoes ? 0 : std::clamp(width, window, (kWindows - 1) * window),
          .stridedBytes = kWindows / 4 * window};
}

// ---- giving ----

void ReadAhead::read(const InodePtr& inode, uint64_t offset, std::span<std::byte> into,
                     Reader reader, Answer<Parts> answer, const TransferPtr& transfer) {
  std::vector<Expected> next;
  std::shared_ptr<void> waiter;  // answers when the last piece lets go of it
  if (reader != Reader::kDirect && isOn()) {
    auto reach = reachOf(*inode, offset, reader);
    std::lock_guard lock(mutex_);
    // Most files are read once, whole.
    if (File* file = offset != 0 || known_.contains(inode->id) ? fileOf(inode) : nullptr) {
      auto range = within({offset, into.size()}, {0, file->version.sizeBytes});
      next = file->pattern.note(range, reach);
      auto pieces = take(*file, range);
      if (!pieces.empty()) {
        waiter.reset(this, [=, this](void*) {
          if (std::ranges::all_of(pieces, &Piece::good)) return give(pieces, range, answer);
          readNow(inode, offset, into, answer, transfer);
        });
      }
      for (auto& piece : pieces)
        if (!piece->arrived) piece->awaitedBy.push_back(waiter);
    }
  }
  if (!waiter) readNow(inode, offset, into, std::move(answer), transfer);
  waiter.reset();
  if (inode->readsAtHand >= kReadsAtHand) return;
  for (auto& expected : next) fetch(inode, expected);
}

void ReadAhead::readNow(const InodePtr& inode, uint64_t offset, std::span<std::byte> into,
                        Answer<Parts> answer, const TransferPtr& transfer) {
  auto done = [into, answer = std::move(answer)](Result<size_t> bytes) {
    if (!bytes) return answer(bytes.error());
    iovec all{into.data(), *bytes};
    answer(Parts(&all, 1));
  };
  files_.read(inode, offset, into, std::move(done), transfer);
}

std::vector<ReadAhead::PiecePtr> ReadAhead::take(File& file, FileRange range) {
  std::vector<PiecePtr> pieces;
  uint64_t covered = 0;
  auto at = file.pieces.upper_bound(range.offsetBytes);
  while (at != file.pieces.end() && at->second->range.offsetBytes < range.endBytes()) {
    Piece& piece = *pieces.emplace_back(at->second);
    uint64_t bytes = within(range, piece.range).lengthBytes;
    covered += bytes;
    piece.wantedBytes -= std::min(bytes, piece.wantedBytes);
    at = piece.wantedBytes == 0 ? file.pieces.erase(at) : std::next(at);
  }
  if (covered == 0 || covered < range.lengthBytes) pieces.clear();
  return pieces;
}

void ReadAhead::give(const std::vector<PiecePtr>& pieces, FileRange range,
                     const Answer<Parts>& answer) {
  std::vector<iovec> parts;
  for (auto& piece : pieces) {
    auto part = within(range, piece->range);
    parts.push_back(
        {piece->memory + (part.offsetBytes - piece->range.offsetBytes), part.lengthBytes});
  }
  statistics_.bytesFoundAhead += range.lengthBytes;
  answer(Parts(parts));
}

// ---- fetching ----

void ReadAhead::fetch(const InodePtr& inode, Expected expected) {
  std::vector<PiecePtr> fresh;
  {
    std::lock_guard lock(mutex_);
    File* file = fileOf(inode);
    if (file == nullptr) return;
    auto range = within(expected.range, {0, file->version.sizeBytes});
    for (uint64_t at = range.offsetBytes; at < range.endBytes() && *pieces_ < piecesMax();) {
      uint64_t end = std::min(at + kPieceBytes, range.endBytes());
      if (auto next = file->pieces.upper_bound(at); next != file->pieces.end()) {
        end = std::min(end, next->second->range.offsetBytes);
        if (end <= at) {
          at = next->first;
          continue;
        }
      }
      bool inner = at != range.offsetBytes && end != range.endBytes();
      auto& piece = fresh.emplace_back(newPiece({at, end - at}, inner ? 0 : expected.spareBytes));
      file->pieces[end] = piece;
      underWay_[piece] = inode;
      at = end;
    }
  }
  for (auto& piece : fresh) ask(inode, piece);
}

ReadAhead::PiecePtr ReadAhead::newPiece(FileRange range, uint64_t spareBytes) {
  ++*pieces_;
  statistics_.bytesReadAhead += range.lengthBytes;
  Places::Place place(nullptr, [count = pieces_](void*) { --*count; });
  auto transfer = std::make_shared<Transfer>(buffers_->takeShifted(), std::move(place));
  return std::make_shared<Piece>(
      Piece{.range = range,
            .wantedBytes = range.lengthBytes - std::min(spareBytes, range.lengthBytes),
            .memory = transfer->memory(),
            .transfer = transfer,
            .round = rounds_});
}

void ReadAhead::ask(const InodePtr& inode, const PiecePtr& piece) {
  auto done = [this, piece](Result<size_t> bytes) {
    arrived(piece, bytes && *bytes == piece->range.lengthBytes);
  };
  files_.read(inode, piece->range.offsetBytes, {piece->memory, piece->range.lengthBytes}, done,
              piece->transfer);
}

void ReadAhead::arrived(const PiecePtr& piece, bool good) {
  std::vector<std::shared_ptr<void>> waiters;  // go on without the lock
  std::lock_guard lock(mutex_);
  if (underWay_.erase(piece) == 0) return;
  piece->arrived = true;
  piece->good = good;
  waiters.swap(piece->awaitedBy);
}

// ---- letting go ----

void ReadAhead::drop(InodeId inode) {
  std::lock_guard lock(mutex_);
  known_.erase(inode);
}

// An OST that is away must not keep the room from others, nor writers from its files.
void ReadAhead::dropOld() {
  std::vector<std::pair<PiecePtr, InodePtr>> late;
  {
    std::lock_guard lock(mutex_);
    auto isOld = [now = rounds_++](const PiecePtr& piece) { return piece->round < now; };
    for (auto& [piece, inode] : underWay_)
      if (isOld(piece)) late.emplace_back(piece, inode);
    for (auto& [id, file] : known_) {
      file.pattern = {};
      std::erase_if(file.pieces, [&](auto& entry) { return isOld(entry.second); });
    }
    std::erase_if(known_, [](auto& entry) { return entry.second.pieces.empty(); });
  }
  for (auto& [piece, inode] : late) {
    arrived(piece, false);
    files_.withdraw(inode, *piece->transfer, FileIo::Direction::kRead);
  }
}

}  // namespace trainfs::client
