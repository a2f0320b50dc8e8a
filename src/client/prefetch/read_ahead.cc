#include "client/prefetch/read_ahead.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "client/base/file_ranges.h"
#include "client/base/waiter.h"
#include "client/cache/attribute_view.h"
#include "client/cache/layout_view.h"
#include "client/cache/read_view.h"
#include "client/prefetch/read_ahead_state.h"
#include "striping/layout.h"

namespace trainfs::client {

namespace {

FileRange within(FileRange range, FileRange bounds) {
  const uint64_t begin = std::max(range.offsetBytes, bounds.offsetBytes);
  const uint64_t end = std::min(range.endBytes(), bounds.endBytes());
  return {begin, std::max(begin, end) - begin};
}

bool isWholeFile(Inode& inode, FileRange range) {
  if (range.offsetBytes != 0) return false;
  return range.lengthBytes >= AttributeView(inode).present().sizeBytes;
}

}  // namespace

ReadAhead::ReadAhead(FileReads& reads, Coherence& coherence, Statistics& statistics)
    : reads_(reads),
      coherence_(coherence),
      statistics_(statistics),
      cache_(std::make_shared<MemoryCache>()) {}

ReadAhead::~ReadAhead() = default;

void ReadAhead::setWindow(uint64_t bytes, uint64_t memoryBytes) {
  const bool grows = bytes >= kGrowingWindowBytes;
  const uint64_t limitBytes = std::max(kWindows * bytes, grows ? memoryBytes / kMemoryShare : 0);
  windowBytes_ = bytes;
  piecesMax_ = std::min(limitBytes / kPieceBytes, kPiecesMax);
  grownWindowBytesMax_ = grows ? piecesMax_ * kPieceBytes / kGrownWindows : 0;
}

// Inode numbers come in runs and strides, which the multiplication spreads evenly.
ReadAhead::Shard& ReadAhead::shardOf(InodeId inode) {
  return shards_[(inode.value * 0x9e3779b97f4a7c15 >> 32) % kShards];
}

void ReadAhead::setMemoryCache(uint64_t limitBytes) {
  cache_->setLimit(limitBytes);
  reportMemoryCache();
}

bool ReadAhead::hasMemoryCache() const {
  return cache_->isOn();
}

void ReadAhead::reportMemoryCache() {
  statistics_.memoryCacheBytes = cache_->usedBytes();
  statistics_.memoryCacheLimitBytes = cache_->limitBytes();
  statistics_.memoryCacheReclaimedBytes = cache_->reclaimedBytes();
}

std::optional<DataVersion> ReadAhead::versionOf(Inode& inode) const {
  return ReadView(inode).prefetchableVersion(coherence_);
}

ReadAhead::File* ReadAhead::fileOf(Shard& shard, const InodePtr& inode) {
  const auto version = versionOf(*inode);
  if (!version || (shard.known.size() >= kShardFilesMax && !shard.known.contains(inode->id)))
    return nullptr;
  if (inode->hints.retained && inode->hints.retained->version != *version)
    inode->hints.retained.reset();
  auto& file = shard.known[inode->id];
  if (!file || file->inode != inode || file->version != *version)
    file = std::make_unique<File>(File{shard, inode, *version});
  return file.get();
}

// So far that each OST of the component has something to do.
ReadPattern::Reach ReadAhead::reachOf(Inode& inode, FileRange range, Reader reader) const {
  const uint64_t window = windowBytes_;
  const uint64_t width = LayoutView(inode).stripeWidthAt(range.offsetBytes);
  // The kernel requests single pages after MADV_RANDOM, and when its read-ahead keeps missing.
  const bool random =
      reader == Reader::kCached && range.lengthBytes <= static_cast<uint64_t>(getpagesize());
  return {.sequentialBytes = random ? 0 : std::clamp(width, window, (kWindows - 1) * window),
          .stridedBytes = kWindows / 4 * window,
          .readerCaches = reader == Reader::kCached};
}

// ---- giving ----

void ReadAhead::read(const InodePtr& inode, uint64_t offset, std::span<std::byte> into,
                     Reader reader, Answer<Parts> answer, const TransferPtr& transfer,
                     bool retain) {
  const FileRange range{offset, into.size()};
  Pieces fresh;
  Waiter waiter;  // answers when the last piece lets go of it
  bool hasSources = false;
  std::shared_ptr<RetainedData> retained;
  if (reader != Reader::kDirect && (isOn() || cache_->isOn())) {
    const auto reach = reachOf(*inode, range, reader);
    const bool whole = isWholeFile(*inode, range);  // most files are read once, like that
    Shard& shard = shardOf(inode->id);
    const MutexLock lock(shard.mutex);
    File* file = !whole || shard.known.contains(inode->id) ? fileOf(shard, inode) : nullptr;
    if (file != nullptr) {
      file->fillsPages = reader == Reader::kCached;
      file->hasRetainingReader |= retain;
      file->retains = file->shouldRetain(range, reader) && cache_->isOn() && !file->hasWhole();
    }
    if (auto sources = file != nullptr ? plan(*file, range, reach, fresh) : std::nullopt) {
      hasSources = true;
      waiter = makeWaiter([this, inode = inode, offset, into, transfer = transfer,
                           sources = *sources, answer = std::move(answer)] {
        if (!give(sources, answer)) readNow(inode, offset, into, answer, transfer);
      });
      for (const auto& piece : sources->pieces)
        if (!piece->arrived) piece->awaitedBy.push_back(waiter);
    }
    retained = inode->hints.retained;
  }
  if (!hasSources) readNow(inode, offset, into, std::move(answer), transfer);
  waiter.reset();
  for (const auto& piece : fresh) ask(inode, piece);
  if (retained) MemoryCache::trim(retained->cached);
}

// Prefetching is decided under the same lock as the read. Otherwise the next read could come in
// between, and its range would be fetched twice.
std::optional<ReadAhead::Sources> ReadAhead::plan(File& file, FileRange range,
                                                  ReadPattern::Reach reach, Pieces& fresh) {
  const uint64_t sizeBytes = file.version.sizeBytes;
  Sources sources{within(range, {0, sizeBytes})};
  if (sources.range.lengthBytes == 0) return std::nullopt;
  const bool hadWhole = file.hasWhole();
  const auto gaps = take(file, sources);
  if (hadWhole) return sources;  // nothing is left to prefetch
  const bool complete = std::ranges::all_of(
      gaps, [&](FileRange gap) { return completeSources(file, gap, sources, fresh); });
  reach.again = file.retains && !gaps.empty();
  reach.fileBytes = sizeBytes;
  if (reach.sequentialBytes != 0)
    reach.sequentialBytes =
        std::max(reach.sequentialBytes, std::min(file.window.bytes(), grownWindowBytesMax_.load()));
  auto next = file.pattern.note(sources.range, reach);
  if (file.pattern.isEndFirst()) file.dropPassed(range.offsetBytes);
  // A program that begins a short file with a large read wants all of it.
  if (reach.readerCaches && range.offsetBytes == 0 && range.lengthBytes >= kKernelWindowBytes &&
      sizeBytes <= reach.sequentialBytes && sizeBytes <= windowBytes_)
    next = {{{range.endBytes(), sizeBytes}}};
  if (file.inode->hints.readsAtHand < kReadsAtHand)
    for (const auto& expected : next) prefetch(file, expected, fresh);
  return complete ? std::optional(std::move(sources)) : std::nullopt;
}

std::vector<FileRange> ReadAhead::take(File& file, Sources& sources) {
  const FileRange range = file.toFetch(sources.range);
  std::vector<FileRange> gaps{range};
  auto at = file.pieces.upper_bound(range.offsetBytes);
  while (at != file.pieces.end() && at->second->range().offsetBytes < range.endBytes()) {
    Piece& piece = *sources.pieces.emplace_back(at->second);
    subtract(gaps, piece.range());
    piece.wantedBytes -=
        std::min(within(sources.range, piece.range()).lengthBytes, piece.wantedBytes);
    at = piece.isSpent() ? file.pieces.erase(at) : std::next(at);
  }
  if (file.inode->hints.retained)
    cache_->find(file.inode->hints.retained->cached, gaps, &sources.blocks);
  return gaps;
}

// A read that finds nothing and retains nothing needs no piece: it has its own buffer.
bool ReadAhead::completeSources(File& file, FileRange gap, Sources& sources, Pieces& fresh) {
  while (gap.lengthBytes != 0) {
    const bool partial = !sources.pieces.empty() || !sources.blocks.empty();
    auto piece = newPiece(file, gap, partial && *pieces_ < piecesMax() + kGapPiecesMax, false);
    if (!piece) return false;
    gap = {piece->range().endBytes(), gap.endBytes() - piece->range().endBytes()};
    sources.pieces.push_back(piece);
    fresh.push_back(std::move(piece));
  }
  return true;
}

// False: a piece has failed, or the kernel has reclaimed cached data.
bool ReadAhead::give(const Sources& sources, const Answer<Parts>& answer) {
  if (!std::ranges::all_of(sources.pieces, &Piece::good) ||
      !std::ranges::all_of(sources.blocks, [&](auto& block) { return cache_->secure(block); }))
    return false;
  std::vector<std::pair<uint64_t, iovec>> found;
  auto add = [&](FileRange range, std::byte* memory) {
    const auto part = within(sources.range, range);
    if (part.lengthBytes != 0)
      found.emplace_back(part.offsetBytes,
                         iovec{memory + (part.offsetBytes - range.offsetBytes), part.lengthBytes});
    return part.lengthBytes;
  };
  for (const auto& piece : sources.pieces) {
    const uint64_t bytes = add(piece->range(), piece->memory);
    if (piece->ahead) statistics_.bytesFoundAhead += bytes;
  }
  for (const auto& block : sources.blocks)
    statistics_.memoryCacheHitBytes += add(block.range, block.memory.get());
  std::ranges::sort(found, {}, [](const auto& part) { return part.first; });
  std::vector<iovec> parts;
  parts.reserve(found.size());
  for (const auto& [offset, part] : found) parts.push_back(part);
  answer(Parts(parts));
  return true;
}

void ReadAhead::readBelow(const InodePtr& inode, uint64_t offset, std::span<std::byte> into,
                          Answer<size_t> answer, const TransferPtr& transfer) {
  below_->read(inode, offset, into, std::move(answer), transfer);
}

void ReadAhead::readNow(const InodePtr& inode, uint64_t offset, std::span<std::byte> into,
                        Answer<Parts> answer, const TransferPtr& transfer) {
  auto done = [into, answer = std::move(answer)](Result<size_t> bytes) {
    if (!bytes) return answer(bytes.error());
    iovec all{into.data(), *bytes};
    answer(Parts(&all, 1));
  };
  readBelow(inode, offset, into, std::move(done), transfer);
}

// ---- fetching ----

void ReadAhead::fetch(const InodePtr& inode, Expected expected) {
  if (!reads_.mayRead(inode->id)) return;
  Pieces fresh;
  {
    Shard& shard = shardOf(inode->id);
    const MutexLock lock(shard.mutex);
    if (File* file = fileOf(shard, inode)) prefetch(*file, expected, fresh);
  }
  for (const auto& piece : fresh) ask(inode, piece);
}

void ReadAhead::fetchWhole(std::span<const InodePtr> files, const std::shared_ptr<void>& inFlight) {
  std::vector<DataSource::Request> requests;
  for (const auto& inode : files) {
    Shard& shard = shardOf(inode->id);
    const MutexLock lock(shard.mutex);
    File* file = fileOf(shard, inode);
    const auto piece = file != nullptr ? newWholePiece(*file) : nullptr;
    if (!piece) continue;
    piece->awaitedBy.push_back(inFlight);
    requests.push_back(requestFor(inode, piece));
  }
  if (!requests.empty()) below_->readBatch(std::move(requests));
}

bool ReadAhead::hasWhole(InodeId inode) {
  Shard& shard = shardOf(inode);
  const MutexLock lock(shard.mutex);
  const auto file = shard.known.find(inode);
  return file != shard.known.end() && file->second->hasWhole();
}

void ReadAhead::prefetch(File& file, Expected expected, Pieces& fresh) {
  const FileRange range = file.toFetch(expected.range);
  if (range.lengthBytes == 0) return;
  std::vector<FileRange> gaps{range};
  for (auto at = file.pieces.upper_bound(range.offsetBytes);
       at != file.pieces.end() && at->second->range().offsetBytes < range.endBytes(); ++at)
    subtract(gaps, at->second->range());
  if (file.inode->hints.retained) cache_->find(file.inode->hints.retained->cached, gaps);
  for (const FileRange gap : gaps) {
    for (uint64_t at = gap.offsetBytes; at < gap.endBytes() && *pieces_ < piecesMax();) {
      Piece& piece = *fresh.emplace_back(newPiece(file, {at, gap.endBytes() - at}, true, true));
      const uint64_t bytes = piece.range().lengthBytes;
      const bool inner = at != range.offsetBytes && at + bytes != range.endBytes();
      const uint64_t wanted = within(expected.range, piece.range()).lengthBytes;
      piece.wantedBytes = wanted - (inner ? 0 : std::min(expected.spareBytes, wanted));
      statistics_.bytesReadAhead += bytes;
      at += bytes;
    }
  }
}

// For a first part of the range. Null: there is no memory.
ReadAhead::PiecePtr ReadAhead::newPiece(File& file, FileRange range, bool mayUsePool, bool ahead) {
  range.lengthBytes = std::min(range.lengthBytes, kPieceBytes);
  auto& retained = file.inode->hints.retained;
  if (file.retains && !retained) retained = std::make_shared<RetainedData>(file.version, cache_);
  const auto stay =
      file.inode->hints.isReadOnce ? MemoryCache::Stay::kBrief : MemoryCache::Stay::kLasting;
  const auto block = file.retains ? cache_->reserve(retained->cached, range, stay) : std::nullopt;
  if (!block && !mayUsePool) return nullptr;
  Places::Place place;
  if (ahead || !block) {
    ++*pieces_;
    place = Places::onRelease([count = pieces_] { --*count; });
  }
  auto piece = std::make_shared<Piece>();
  piece->block = block.value_or(MemoryCache::Block{.range = range});
  if (block) piece->retained = retained;
  // The kernel fills a page of its cache with one copy if the source is aligned too.
  auto takeBuffer = [&] { return file.fillsPages ? buffers_->take() : buffers_->takeShifted(); };
  piece->transfer =
      std::make_shared<Transfer>(block ? block->memory : takeBuffer(), std::move(place));
  piece->ahead = ahead;
  start(file, piece);
  return piece;
}

// Null: the file is empty or has pieces, or there is no memory.
ReadAhead::PiecePtr ReadAhead::newWholePiece(File& file) {
  const uint64_t bytes = file.version.sizeBytes;
  auto transfer = bytes != 0 && file.pieces.empty() ? smallBuffers_.take(bytes) : nullptr;
  if (!transfer) return nullptr;
  auto piece = std::make_shared<Piece>();
  piece->block.range = {0, bytes};
  piece->transfer = std::move(transfer);
  piece->ahead = piece->isWhole = true;
  piece->wantedBytes = bytes;
  statistics_.bytesReadAhead += bytes;
  start(file, piece);
  return piece;
}

void ReadAhead::start(File& file, const PiecePtr& piece) {
  file.shard.mutex.assertHeld();
  piece->memory = piece->transfer->memory();
  piece->request = file.window.send(ReadWindow::Clock::now());
  piece->round = file.shard.rounds;
  if (piece->ahead || piece->retained) file.pieces[piece->range().endBytes()] = piece;
  file.shard.underWay[piece] = file.inode;
}

DataSource::Request ReadAhead::requestFor(const InodePtr& inode, const PiecePtr& piece) {
  const FileRange range = piece->range();
  auto done = [this, id = inode->id, piece, range](Result<size_t> bytes) {
    arrived(id, piece, bytes && *bytes == range.lengthBytes);
  };
  return {inode, range.offsetBytes, {piece->memory, range.lengthBytes}, done, piece->transfer};
}

void ReadAhead::ask(const InodePtr& inode, const PiecePtr& piece) {
  auto request = requestFor(inode, piece);
  readBelow(inode, request.offsetBytes, request.into, std::move(request.answer), request.transfer);
}

void ReadAhead::arrived(InodeId inode, const PiecePtr& piece, bool good) {
  std::vector<std::shared_ptr<void>> waiters;  // go on without the lock
  Shard& shard = shardOf(inode);
  const MutexLock lock(shard.mutex);
  const auto request = shard.underWay.extract(piece);
  if (!request) return;
  piece->arrived = true;
  piece->good = good;
  waiters.swap(piece->awaitedBy);
  const auto file = shard.known.find(inode);
  if (file != shard.known.end() && good && piece->range().lengthBytes == kPieceBytes)
    file->second->window.arrive(piece->request, kPieceBytes, ReadWindow::Clock::now());
  if (piece->retained) {
    if (good) cache_->insert(piece->retained->cached, piece->block);
    reportMemoryCache();
  } else if (!piece->isWhole) {
    return;
  }
  if (file == shard.known.end() || (good && !piece->isSpent())) return;
  auto& pieces = file->second->pieces;
  if (auto at = pieces.find(piece->range().endBytes()); at != pieces.end() && at->second == piece)
    pieces.erase(at);
}

// ---- letting go ----

void ReadAhead::drop(InodeId inode) {
  Shard& shard = shardOf(inode);
  const MutexLock lock(shard.mutex);
  const auto file = shard.known.find(inode);
  if (file != shard.known.end() && !file->second->hasWhole()) shard.known.erase(file);
}

void ReadAhead::dropOld() {
  for (auto& shard : shards_) dropOld(shard);
  smallBuffers_.trim();
  cache_->tick();
  reportMemoryCache();
}

// An OST that is away must not keep the room from others, nor writers from its files.
void ReadAhead::dropOld(Shard& shard) {
  std::vector<std::pair<PiecePtr, InodePtr>> late;
  {
    const MutexLock lock(shard.mutex);
    auto isOld = [now = shard.rounds++](const PiecePtr& piece) { return piece->isOldIn(now); };
    for (const auto& [piece, inode] : shard.underWay)
      if (isOld(piece)) late.emplace_back(piece, inode);
    for (auto at = shard.known.begin(); at != shard.known.end();) {
      File& file = *at->second;
      // A reader that is too slow for its window starts again without one.
      if (std::erase_if(file.pieces, [&](auto& entry) { return isOld(entry.second); }) != 0)
        file.pattern = {};
      const bool isRead = file.pattern.dropIdle();
      at = isRead || !file.pieces.empty() ? std::next(at) : shard.known.erase(at);
    }
  }
  for (const auto& [piece, inode] : late) {
    arrived(inode->id, piece, false);
    reads_.withdraw(inode, *piece->transfer);
  }
}

}  // namespace trainfs::client
