#include "client/file/io/file_reads.h"

#include <algorithm>
#include <cstring>
#include <thread>

#include "client/cache/read_view.h"
#include "client/dirops/async_dirops.h"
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

// It also counts the reads in a row that needed no other thread: read-ahead cannot speed those up.
auto readFromOsts(DataClient& data, const DataSource::Request& read,
                  std::vector<ReadPiece> pieces) {
  return awaitCallback<Status>([&data, &read, pieces = std::move(pieces)](auto done) mutable {
    auto count = [&atHand = read.inode->hints.readsAtHand, caller = std::this_thread::get_id(),
                  done = std::move(done)](Status status) {
      atHand = std::this_thread::get_id() == caller ? atHand + 1 : 0;
      done(status);
    };
    ReadBatch::read(data, std::move(pieces), std::move(count), TransferPtr(read.transfer));
  });
}

// The last report of a closed file keeps its exclusive access while it waits in the queue.
void hurryQueuedReport(MdsClient& mds, const InodePtr& inode) {
  AsyncDirops* dirops = mds.asyncDirops();
  if (dirops != nullptr && !inode->access->admitsShared()) dirops->hurry(inode->id);
}

Result<uint64_t> seekResult(uint64_t foundBytes, uint64_t sizeBytes, Sought sought) {
  if (foundBytes == sizeBytes && sought == Sought::kData) return Errno(ENXIO);
  return foundBytes;
}

}  // namespace

void FileReads::read(InodePtr inode, uint64_t offset, std::span<std::byte> into,
                     Answer<size_t> answer, TransferPtr transfer) {
  spawn(serveRead({std::move(inode), offset, into, std::move(answer), std::move(transfer)}));
}

// The access lasts through the answer, so that no truncation comes before the data is delivered.
Task<> FileReads::serveRead(Request read) {
  hurryQueuedReport(io_.mds, read.inode);
  const Access access = co_await read.inode->access->shared(read.transfer.get());
  if (!access) co_return read.answer(Errno(EINTR));
  if (!attributes_.areValid(*read.inode)) {
    const auto taken = co_await attributes_.get(read.inode);
    if (!taken) co_return read.answer(taken.error());
  }
  read.answer(co_await readNow(read));
}

// The transfer begins after all waits but that for the OSTs, which alone can be cancelled. The loop
// repeats if the file was moved meanwhile.
Task<Result<size_t>> FileReads::readNow(Request& read) {
  const InodePtr& inode = read.inode;
  const uint64_t offset = read.offsetBytes;
  for (;;) {
    auto [size, layout] = ReadView(*inode).sizeAndLayout();
    if (!layout) co_return Errno(EIO);
    if (offset >= size) co_return size_t{0};
    read.into = read.into.first(std::min<uint64_t>(read.into.size(), size - offset));

    co_await io_.writeBack.flush(inode);
    layout = ReadView(*inode).sizeAndLayout().layout;  // the flush may have created objects
    if (!layout) co_return Errno(EIO);
    if (layout->released) co_return Errno(kFileIsReleased);

    const size_t onMdt = striping::bytesOnMdt(*layout, {offset, read.into.size()});
    if (onMdt != 0) {
      if (const Status copied = co_await readOnMdt(read, onMdt); !copied) co_return copied.error();
    } else if (!beginTransfer(read.transfer)) {
      co_return Errno(EINTR);
    }

    auto pieces = planRead(inode, *layout, offset + onMdt, read.into.subspan(onMdt));
    if (pieces.empty()) co_return read.into.size();
    const bool mayBeAbsent = !std::ranges::all_of(pieces, &ReadPiece::mustExist);
    const Status status = co_await readFromOsts(io_.data, read, std::move(pieces));
    const auto result = status ? Result<size_t>(read.into.size()) : status.error();
    if (status ? !mayBeAbsent : !mayMeanMoved(status.error())) co_return result;

    const auto moved = co_await layouts_.checkMoved(inode, *layout, !status);
    if (!moved) co_return result ? moved.error() : result.error();
    if (!*moved) co_return result;
    if (read.transfer) read.transfer->rewind();
  }
}

Task<Status> FileReads::readOnMdt(const Request& read, size_t bytes) {
  const FileRange range{read.offsetBytes, bytes};
  const auto cached = ReadView(*read.inode).takeLookupData(io_.coherence, range);
  Result<std::string> fetched = std::string();
  if (!cached) {
    fetched = co_await awaitCallback<Result<std::string>>(
        [this, id = read.inode->id](auto done) { io_.mds.read(id, std::move(done)); });
    if (!fetched) co_return fetched.error();
  }
  if (!beginTransfer(read.transfer)) co_return Errno(EINTR);
  const auto there = partOf(cached ? *cached : *fetched, range);
  const auto end = std::ranges::copy(std::as_bytes(std::span(there)), read.into.begin()).out;
  std::fill_n(end, bytes - there.size(), std::byte{0});
  co_return Done{};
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

Task<Result<bool>> FileReads::fill(const InodePtr& inode) {
  const auto askedAt = io_.inodes.now();
  const auto node = co_await awaitCallback<Result<Node>>(
      [this, id = inode->id](auto done) { io_.mds.getattrToFill(id, std::move(done)); });
  if (!node) co_return node.error();
  io_.inodes.take(*inode, *node, askedAt);
  co_return !node->mayFill && (node->lease == kNoInode || !io_.isAlone(inode));
}

void FileReads::seek(InodePtr inode, uint64_t offset, Sought sought, Answer<uint64_t> answer) {
  spawn(serveSeek(std::move(inode), offset, sought, std::move(answer)));
}

Task<> FileReads::serveSeek(InodePtr inode, uint64_t offset, Sought sought,
                            Answer<uint64_t> answer) {
  hurryQueuedReport(io_.mds, inode);
  const Access access = co_await inode->access->shared();
  if (const auto taken = co_await attributes_.get(inode); !taken) co_return answer(taken.error());
  co_await io_.writeBack.flush(inode);
  answer(co_await seekNow(inode, offset, sought));
}

Task<Result<uint64_t>> FileReads::seekNow(const InodePtr& inode, uint64_t offset, Sought sought) {
  for (;;) {
    const auto [size, layout] = ReadView(*inode).sizeAndLayout();
    if (!layout) co_return Errno(EIO);
    if (offset >= size) co_return Errno(ENXIO);
    const bool alone = layout->isShared() || io_.isAlone(inode);
    const auto search =
        striping::searchIn(inode->id, *layout, {offset, size - offset}, sought, alone);
    if (search.ranges.empty() || search.firstBytes == offset)
      co_return seekResult(search.firstBytes, size, sought);

    std::vector<SearchPiece> pieces;
    pieces.reserve(search.ranges.size());
    for (const auto& range : search.ranges)
      pieces.push_back({range, striping::exists(*layout, range.object)});
    const auto found = co_await awaitCallback<Result<std::vector<uint64_t>>>(
        [&](auto done) { io_.data.seek(std::move(pieces), sought, std::move(done)); });
    if (!found && !mayMeanMoved(found.error())) co_return found.error();

    const auto moved = co_await layouts_.checkMoved(inode, *layout, !found);
    if (moved && *moved) continue;
    if (!found || !moved) co_return found ? moved.error() : found.error();
    co_return seekResult(striping::firstFound(*layout, search, *found), size, sought);
  }
}

}  // namespace trainfs::client
