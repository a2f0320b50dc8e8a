#include "client/file/write_back.h"

#include <algorithm>
#include <cstring>

#include "trainfs/base/logging.h"

namespace trainfs::client {

namespace {

uint64_t endOf(const ObjectExtent& extent) {
  return extent.objectOffsetBytes + extent.lengthBytes;
}

bool overlap(const ObjectExtent& one, const ObjectExtent& other) {
  return one.object == other.object && one.objectOffsetBytes < endOf(other) &&
         other.objectOffsetBytes < endOf(one);
}

bool goesOnWith(const HeldWrite& write, const ObjectExtent& extent) {
  return write.state == HeldWrite::State::kGathering && !*write.lost &&
         write.extent.object == extent.object && endOf(write.extent) == extent.objectOffsetBytes;
}

}  // namespace

bool WriteBack::hold(Inode& inode, std::span<const WritePiece> pieces) {
  if (inode.held.size() + pieces.size() > kHeldOfFileMax || held_ + pieces.size() > kHeldMax)
    return false;
  size_t bytes = 0;
  for (auto& piece : pieces) {
    bytes += piece.data.size();
    auto isInTheWay = [&](auto& write) { return overlap(write.extent, piece.extent); };
    if (bytes > kWriteBytesMax || std::ranges::any_of(inode.held, isInTheWay)) return false;
  }
  for (auto& [extent, data, keepReserve] : pieces) {
    auto& write = placeFor(inode, extent);
    std::memcpy(write.data.get() + write.extent.lengthBytes, data.data(), data.size());
    write.extent.lengthBytes += data.size();
    // The next one begins with a whole block then, whose sum the OST need not make.
    if (endOf(write.extent) % kHeldBytesMax == 0) write.state = HeldWrite::State::kFull;
  }
  return true;
}

HeldWrite& WriteBack::placeFor(Inode& inode, const ObjectExtent& extent) {
  auto before =
      std::ranges::find_if(inode.held, [&](auto& write) { return goesOnWith(write, extent); });
  if (before != inode.held.end()) {
    if (before->extent.lengthBytes + extent.lengthBytes <= kHeldBytesMax) return *before;
    before->state = HeldWrite::State::kFull;
  }
  auto& write = inode.held.emplace_back(extent, buffers_->take(), lost_.of(inode.id.birthMdt()));
  write.extent.lengthBytes = 0;
  write.record = shareRecord(inode.records, ChangeRecord{inode.id, ChangeRecord::Stage::kBuffered});
  ++held_;
  return write;
}

void WriteBack::sendFull(const InodePtr& inode) {
  std::vector<Held> full;
  {
    const MutexLock lock(inode->mutex);
    for (auto write = inode->held.begin(); write != inode->held.end(); ++write) {
      if (write->state != HeldWrite::State::kFull) continue;
      write->state = HeldWrite::State::kSent;
      full.push_back(write);
    }
  }
  for (auto write : full) send(inode, write);
}

bool WriteBack::isStuck(Inode& inode) const {
  const MutexLock lock(inode.mutex);
  return std::ranges::any_of(inode.held, [&](const HeldWrite& write) {
    return data_.isDown(inode.id.birthMdt(), write.extent.chain);
  });
}

void WriteBack::flushFor(const InodePtr& inode, std::shared_ptr<void> waiter) {
  {
    const MutexLock lock(inode->mutex);
    for (auto& write : inode->held) {
      write.state = std::max(write.state, HeldWrite::State::kFull);
      write.awaitedBy.push_back(waiter);
    }
  }
  sendFull(inode);
}

void WriteBack::send(const InodePtr& inode, Held write) {
  auto done = [this, inode, write](Result<Verifiers> verifiers) {
    std::list<HeldWrite> over;  // ends without the lock: who has waited for it goes on then
    const MutexLock lock(inode->mutex);
    auto& extent = write->extent;
    if (verifiers) {
      inode->noteUnsynced({extent.object, extent.chain}, verifiers->front());
    } else {
      spdlog::error("file {:x}: write-back of {} bytes at offset {} failed: {}", inode->id.value,
                    extent.lengthBytes, extent.fileOffsetBytes,
                    std::strerror(verifiers.error().code()));
      inode->losses.add(verifiers.error());
      inode->unsynced.noteFailure();
    }
    over.splice(over.end(), inode->held, write);
    --held_;
  };
  WritePiece piece{write->extent, {write->data.get(), write->extent.lengthBytes}};
  data_.write({piece}, std::move(done), {}, write->lost);
}

}  // namespace trainfs::client
