#include "client/move/file_copy.h"

#include <algorithm>
#include <cstddef>
#include <span>
#include <utility>

#include "striping/layout.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {
namespace {

constexpr uint64_t kChunkBytes = kMoveBufferBytes / 2;
constexpr uint64_t kWindowBytes = 256 * kMiB;  // whose checksums are compared at once
constexpr size_t kClonesAtOnce = 64;

}  // namespace

FileCopy::~FileCopy() {
  if (!hasFailed_) return;
  *unwanted_ = true;
  parts_.data.withdraw();
}

Status FileCopy::clone(const MoveState& state) {
  state_ = &state;
  const auto& file = state.source.attributes;
  const Layout& source = *state.source.layout;
  const auto objects = striping::objectsOf(file.inode, state.target, false);
  const int error = check();
  Status status = error == 0 ? Status(Done{}) : Errno(error);
  for (size_t next = 0; status && next < objects.size();) {
    std::vector<ClonePiece> pieces;
    changed_.clear();
    for (; next < objects.size() && pieces.size() < kClonesAtOnce; ++next) {
      const ObjectId& target = objects[next].object;
      pieces.push_back(
          {{source.objectInode(file.inode), source.generation, target.component, target.stripe},
           target,
           objects[next].chain});
      changed_.push_back({target, objects[next].chain});
    }
    parts_.data.clone(std::move(pieces), change_.completion(parts_.changing), unwanted_,
                      parts_.evicted);
    status = finishChange();
  }
  hasFailed_ = !status;
  return status;
}

Status FileCopy::pass(const MoveState& state) {
  state_ = &state;
  const auto& file = state.source.attributes;
  const uint64_t start = striping::bytesOnMdt(state.target, {0, kMdtBytesMax});
  const FileRange range{start, std::max(file.sizeBytes, start) - start};
  Status status = Done{};
  if (const int error = check(); error != 0)
    status = Errno(error);
  else if (isFirstPass_ && !state.clonable && file.usedBytes >= file.sizeBytes)
    status = copy(range);  // no holes, and nothing to compare
  else
    status = compareAndCopy(range);
  isFirstPass_ = false;
  if (status) status = finishChange();
  if (status) status = sync();
  hasFailed_ = !status;
  if (status && std::exchange(lostWrites_, false)) return Errno(EAGAIN);
  return status;
}

int FileCopy::check() const {
  const InodeId inode = state_->source.attributes.inode;
  for (const Layout* layout : {state_->source.layout.get(), &state_->target})
    if (hasDownChain(parts_.data, inode, *layout)) return EHOSTDOWN;
  return parts_.pace(0, state_->pause != 0) ? 0 : EINTR;
}

Status FileCopy::compareAndCopy(FileRange file) {
  const MoveIo io{.data = parts_.data,
                  .inode = state_->source.attributes.inode,
                  .check = [this] { return check(); },
                  .unwanted = unwanted_};
  const uint64_t end = file.endBytes();
  for (uint64_t offset = file.offsetBytes; offset < end;) {
    const FileRange window{offset, std::min(kWindowBytes, end - offset)};
    const auto source = fetchChecksums(io, *state_->source.layout, window);
    if (!source) return source.error();
    const auto target = fetchChecksums(io, state_->target, window);
    if (!target) return target.error();
    if (auto copied = copyDifferences(window, *source, *target); !copied) return copied;
    offset = window.endBytes();
    if (offset == end || !hasNoData(*source) || !hasNoData(*target)) continue;
    // A sparse file can be far too long to compare window by window.
    const auto inSource = findData(io, *state_->source.layout, {offset, end - offset});
    if (!inSource) return inSource.error();
    const auto inTarget = findData(io, state_->target, {offset, end - offset});
    if (!inTarget) return inTarget.error();
    const uint64_t next = std::min(*inSource, *inTarget);
    offset = next >= end ? end : next / kBlockBytes * kBlockBytes;
  }
  return Done{};
}

Status FileCopy::copyDifferences(FileRange window, const BlockChecksums& source,
                                 const BlockChecksums& target) {
  for (size_t first = 0; first < source.size();) {
    if (source[first] == target[first]) {
      ++first;
      continue;
    }
    const bool isHole = source[first] == kNoDataChecksum;
    size_t last = first + 1;
    while (last < source.size() && source[last] != target[last] &&
           (source[last] == kNoDataChecksum) == isHole)
      ++last;
    const uint64_t begin = first * kBlockBytes;
    const FileRange run{window.offsetBytes + begin,
                        std::min(last * kBlockBytes, window.lengthBytes) - begin};
    if (auto done = isHole ? punch(run) : copy(run); !done) return done;
    first = last;
  }
  return Done{};
}

Status FileCopy::copy(FileRange range) {
  for (uint64_t done = 0; done < range.lengthBytes; done += kChunkBytes) {
    const FileRange chunk{range.offsetBytes + done,
                          std::min(kChunkBytes, range.lengthBytes - done)};
    if (!parts_.pace(chunk.lengthBytes, state_->pause != 0)) return Errno(EINTR);
    if (auto copied = copyChunk(chunk); !copied) return copied;
    bytesCopied_ += chunk.lengthBytes;
  }
  return Done{};
}

Status FileCopy::copyChunk(FileRange chunk) {
  const InodeId inode = state_->source.attributes.inode;
  const Layout& source = *state_->source.layout;
  const auto buffer = std::make_shared<std::vector<std::byte>>(chunk.lengthBytes);
  const auto partOf = [&](const ObjectExtent& extent) {
    return std::span(*buffer).subspan(extent.fileOffsetBytes - chunk.offsetBytes,
                                      extent.lengthBytes);
  };
  std::vector<ReadPiece> reads;
  for (const auto& extent : striping::split(inode, source, chunk).extents)
    reads.push_back({extent, partOf(extent), striping::exists(source, extent.object)});
  if (!reads.empty()) {
    Pending<Done> pending;
    parts_.data.read(std::move(reads), pending.completion(buffer), unwanted_);
    if (auto read = pending.wait([this] { return check(); }); !read) return read;
  }
  if (auto finished = finishChange(); !finished) return finished;

  auto plan = striping::split(inode, state_->target, chunk);
  if (!plan.holes.empty()) return Errno(EPROTO);  // the MDS places all that the file reaches
  changed_ = std::move(plan.extents);
  std::vector<WritePiece> writes;
  writes.reserve(changed_.size());
  // A move must not take the space that the OST keeps for the writes of jobs.
  for (const auto& extent : changed_) writes.push_back({extent, partOf(extent), true});
  using Resources = std::pair<std::shared_ptr<void>, std::shared_ptr<void>>;
  parts_.data.write(std::move(writes),
                    change_.completion(std::make_shared<Resources>(buffer, parts_.changing)),
                    unwanted_, parts_.evicted);
  return Done{};
}

Status FileCopy::punch(FileRange range) {
  if (auto finished = finishChange(); !finished) return finished;
  changed_ = striping::objectRanges(state_->source.attributes.inode, state_->target, range, false);
  parts_.data.punchUnless(parts_.evicted, changed_, change_.completion(parts_.changing));
  return Done{};
}

Status FileCopy::finishChange() {
  if (!change_.isPending()) return Done{};
  const auto verifiers = change_.wait([this] { return check(); });
  if (!verifiers) return verifiers.error();
  for (size_t i = 0; i < changed_.size(); ++i) {
    const uint64_t verifier = verifiers->at(i);
    if (verifier == 0) continue;  // a punch or clone of an object that does not exist
    auto& object = written_[changed_[i].object];
    if (verifier == kVerifiersDiffer || (object.verifier != 0 && object.verifier != verifier))
      lostWrites_ = true;
    object = {changed_[i].chain, verifier};
  }
  return Done{};
}

Status FileCopy::sync() {
  std::vector<ObjectRef> objects;
  for (const auto& [id, object] : written_)
    if (object.verifier != 0) objects.push_back({id, object.chain});
  if (objects.empty()) return Done{};
  Pending<Verifiers> pending;
  parts_.data.sync(objects, pending.completion());
  const auto verifiers = pending.wait([this] { return check(); });
  if (!verifiers) return verifiers.error();
  for (size_t i = 0; i < objects.size(); ++i) {
    if (std::exchange(written_[objects[i].object].verifier, 0) != verifiers->at(i))
      lostWrites_ = true;
    if (verifiers->at(i) == 0) written_.erase(objects[i].object);
  }
  return Done{};
}

StripeList FileCopy::existing() const {
  StripeList stripes;
  for (const auto& [id, object] : written_) stripes.emplace_back(id.component, id.stripe);
  return stripes;
}

}  // namespace trainfs::client
