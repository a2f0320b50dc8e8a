#include "client/file/io/file_reads.h"

#include <algorithm>
#include <cstring>
#include <thread>

#include "client/cache/data_validity.h"
#include "client/file/read_batch.h"
#include "striping/layout.h"
#include "striping/seek.h"

namespace trainfs::client {
namespace {

// The former objects of a file are missing, and those of a clone get no grant.
bool mayMeanMoved(Errno error) {
  return error == Errno(EIO) || error == Errno(EACCES);
}

std::string_view partOf(std::string_view data, FileRange range) {
  return data.substr(std::min<size_t>(range.offsetBytes, data.size()), range.lengthBytes);
}

}  // namespace

void FileReads::read(InodePtr inode, uint64_t offset, std::span<std::byte> into,
                     Answer<size_t> answer, TransferPtr transfer) {
  auto* owner = transfer.get();
  auto read =
      std::make_shared<Read>(Read{inode, offset, into, std::move(answer), std::move(transfer)});
  auto start = [this, read](Pass pass) {
    read->pass = std::move(pass);
    attributes_.get(read->inode, [this, read](Result<Inodes::Taken> taken) {
      if (!taken) return read->answer(taken.error());
      readNow(read);
    });
  };
  inode->access->shared(std::move(start), owner);
}

// The transfer begins after all waits but that for the OSTs, which alone can be cancelled.
void FileReads::readNow(const ReadPtr& read) {
  uint64_t size;
  bool hasLayout;
  {
    const MutexLock lock(read->inode->mutex);
    size = read->inode->present().sizeBytes;
    hasLayout = read->inode->layout != nullptr;
  }
  if (!hasLayout) return read->answer(Errno(EIO));
  if (read->offset >= size) return read->answer(size_t{0});
  read->into = read->into.first(std::min<uint64_t>(read->into.size(), size - read->offset));
  io_.writeBack.flush(read->inode, [this, read] {
    {
      const MutexLock lock(read->inode->mutex);
      read->layout = read->inode->layout;  // only now: the flush may have created objects
    }
    if (!read->layout) return read->answer(Errno(EIO));
    if (read->layout->released) return read->answer(Errno(kFileIsReleased));
    size_t onMdt = striping::bytesOnMdt(*read->layout, {read->offset, read->into.size()});
    if (onMdt == 0) return readParts(read, 0, {});
    readOnMdt(read->inode, {read->offset, onMdt}, [=, this](Result<std::string_view> there) {
      if (!there) return read->answer(there.error());
      readParts(read, onMdt, *there);
    });
  });
}

// Data that came with the lookup is returned once: the kernel has it afterwards.
void FileReads::readOnMdt(const InodePtr& inode, FileRange range, Answer<std::string_view> answer) {
  std::shared_ptr<const std::string> told;
  {
    Inode& state = *inode;
    const MutexLock lock(state.mutex);
    if (cacheableVersion(state, io_.coherence)) told = state.data;
    if (told && range.endBytes() >= told->size()) state.data.reset();
  }
  if (told) return answer(partOf(*told, range));
  io_.mds.read(inode->id, [range, answer = std::move(answer)](Result<std::string> data) {
    if (!data) return answer(data.error());
    answer(partOf(*data, range));
  });
}

void FileReads::readParts(const ReadPtr& read, size_t onMdt, std::string_view there) {
  if (!beginTransfer(read->transfer)) return read->answer(Errno(EINTR));
  auto end = std::ranges::copy(std::as_bytes(std::span(there)), read->into.begin()).out;
  std::fill_n(end, onMdt - there.size(), std::byte{0});
  auto pieces =
      planRead(read->inode, *read->layout, read->offset + onMdt, read->into.subspan(onMdt));
  if (pieces.empty()) return read->answer(read->into.size());
  const bool mayBeAbsent = !std::ranges::all_of(pieces, &ReadPiece::mustExist);
  auto done = [this, read, mayBeAbsent, caller = std::this_thread::get_id()](Status status) {
    auto& atHand = read->inode->hints.readsAtHand;
    atHand = std::this_thread::get_id() == caller ? atHand + 1 : 0;
    const auto result = status ? Result<size_t>(read->into.size()) : status.error();
    if (status ? !mayBeAbsent : !mayMeanMoved(status.error())) return read->answer(result);
    layouts_.checkMoved(read->inode, read->layout, !status,
                        [this, read, result](Result<bool> moved) {
                          if (!moved) return read->answer(result ? moved.error() : result.error());
                          if (!*moved) return read->answer(result);
                          if (read->transfer) read->transfer->rewind();
                          readNow(read);
                        });
  };
  ReadBatch::read(io_.data, std::move(pieces), std::move(done), read->transfer);
}

std::vector<ReadPiece> FileReads::planRead(const InodePtr& inode, const Layout& layout,
                                           uint64_t offset, std::span<std::byte> into) {
  bool alone = layout.isShared() || io_.isAlone(inode);
  auto plan = striping::split(inode->id, layout, {offset, into.size()});
  std::vector<ReadPiece> pieces;
  pieces.reserve(plan.extents.size());
  size_t covered = 0;
  for (auto& extent : plan.extents) {
    auto piece = into.subspan(extent.fileOffsetBytes - offset, extent.lengthBytes);
    covered += piece.size();
    bool there = striping::exists(layout, extent.object);
    if (!there && alone)
      std::memset(piece.data(), 0, piece.size());  // never written by anybody
    else
      pieces.push_back(
          {extent, piece, there,
           static_cast<uint32_t>(layout.components[extent.object.component].chains.size())});
  }
  for (auto& hole : plan.holes) {
    std::memset(into.data() + (hole.offsetBytes - offset), 0, hole.lengthBytes);
    covered += hole.lengthBytes;
  }
  // Sparse beyond the last component's end.
  if (covered < into.size()) std::memset(into.data() + covered, 0, into.size() - covered);
  return pieces;
}

// An arrived range has no holes, so whatever is missing is an error.
void FileReads::readArrived(const InodePtr& inode, const ArrivedData& arrived, uint64_t offset,
                            std::span<std::byte> into, Answer<Done> answer,
                            const TransferPtr& transfer) {
  if (!beginTransfer(transfer)) return answer(Errno(EINTR));
  const size_t onMdt = striping::bytesOnMdt(*arrived.layout, {offset, into.size()});
  const auto there = partOf(arrived.dataOnMdt, {offset, onMdt});
  std::ranges::copy(std::as_bytes(std::span(there)), into.begin());
  auto pieces = planRead(inode, *arrived.layout, offset + onMdt, into.subspan(onMdt));
  size_t covered = there.size();
  for (const auto& piece : pieces) covered += piece.mustExist ? piece.data.size() : 0;
  if (covered != into.size()) return answer(Errno(EIO));
  if (pieces.empty()) return answer(Done{});
  io_.data.read(std::move(pieces), std::move(answer), unwantedOf(transfer));
}

void FileReads::withdraw(const InodePtr& inode, Transfer& transfer) {
  if (!transfer.withdraw()) return io_.data.withdraw();
  inode->access->withdraw(&transfer);
  restores_.dropUnwanted(inode->id);
}

void FileReads::fill(InodePtr inode, Answer<bool> answer) {
  if (io_.isAlone(inode)) return answer(false);
  auto askedAt = io_.inodes.now();
  io_.mds.getattrToFill(inode->id, [=, this, answer = std::move(answer)](Result<Node> node) {
    if (!node) return answer(node.error());
    io_.inodes.take(*inode, *node, askedAt);
    answer(!node->mayFill && (node->lease == kNoInode || !io_.isAlone(inode)));
  });
}

void FileReads::seek(InodePtr inode, uint64_t offset, Sought sought, Answer<uint64_t> answer) {
  inode->access->shared([=, this, answer = std::move(answer)](Pass pass) mutable {
    attributes_.get(inode, [=, this, pass = std::move(pass),
                            answer = std::move(answer)](Result<Inodes::Taken> taken) mutable {
      if (!taken) return answer(taken.error());
      io_.writeBack.flush(inode, [=, this] { seekNow(inode, offset, sought, pass, answer); });
    });
  });
}

void FileReads::seekNow(const InodePtr& inode, uint64_t offset, Sought sought, Pass pass,
                        Answer<uint64_t> answer) {
  uint64_t size;
  std::shared_ptr<const Layout> layout;
  {
    const MutexLock lock(inode->mutex);
    size = inode->present().sizeBytes;
    layout = inode->layout;
  }
  if (!layout) return answer(Errno(EIO));
  if (offset >= size) return answer(Errno(ENXIO));
  bool alone = layout->isShared() || io_.isAlone(inode);
  auto search = striping::searchIn(inode->id, *layout, {offset, size - offset}, sought, alone);
  auto finish = [=](uint64_t first) {
    if (first == size && sought == Sought::kData) return answer(Errno(ENXIO));
    answer(first);
  };
  if (search.ranges.empty() || search.firstBytes == offset) return finish(search.firstBytes);
  std::vector<SearchPiece> pieces;
  pieces.reserve(search.ranges.size());
  for (auto& range : search.ranges)
    pieces.push_back({range, striping::exists(*layout, range.object)});
  auto done = [=, this, search = std::move(search)](Result<std::vector<uint64_t>> found) {
    if (!found && !mayMeanMoved(found.error())) return answer(found.error());
    layouts_.checkMoved(inode, layout, !found, [=, this](Result<bool> moved) {
      if (moved && *moved) return seekNow(inode, offset, sought, pass, answer);
      if (!found || !moved) return answer(found ? moved.error() : found.error());
      finish(striping::firstFound(*layout, search, *found));
    });
  };
  io_.data.seek(pieces, sought, done);
}

}  // namespace trainfs::client
