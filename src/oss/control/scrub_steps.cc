#include "oss/control/scrub_steps.h"

#include <algorithm>
#include <cerrno>
#include <span>
#include <utility>
#include <vector>

#include "oss/chain/replicas.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// The repair of one object. The methods return an errno, or 0.
struct ScrubRepair {
  DataWorker& worker;
  uint32_t ost;
  ObjectId object;
  std::span<std::byte> room;
  ScrubStep& step;

  Task<int> verify(BlockRange blocks) {
    co_return (co_await worker.store(ost).scrubber().verifyOnDisk(object, blocks, room))
        .errnoOrZero();
  }

  // The page cache may still have what the disk has lost. This also saves a single copy.
  Task<bool> fromCache(uint64_t block) {
    ObjectStore& store = worker.store(ost);
    const auto slice = co_await store.read(object, {block * kBlockBytes, kBlockBytes}, room,
                                           ObjectStore::Reading::kVerified);
    if (!slice || slice->data.empty()) co_return false;
    const auto restored = co_await store.scrubber().restoreBlock(object, block, slice->data);
    if (!restored || !*restored) co_return false;
    spdlog::warn("{}: object {}, block {}: rewritten from the page cache", worker.ost(ost).name,
                 objectIdHex(object), block);
    co_return true;
  }

  Task<int> fromFragments(FileRange range) {
    Groups& groups = worker.groups(ost);
    step.chain = groups.groupOfSealed(object);
    if (!step.chain) co_return EAGAIN;
    std::vector<BlockRange> blocks;
    blocks.push_back({.first = range.offsetBytes / kBlockBytes, .end = blocksOf(range.endBytes())});
    co_return (co_await groups.repair(*step.chain, object, std::move(blocks))).errnoOrZero();
  }

  Task<int> fromPeers(FileRange range) {
    if (!co_await worker.store(ost).disk().isReadable()) co_return EAGAIN;
    if (fragmentOf(object)) co_return co_await fromFragments(range);
    Replicas& replicas = worker.replicas(ost);
    step.chain = replicas.chainOf(object);
    if (!step.chain) co_return worker.ost(ost).leases[0].holds() ? EIO : EAGAIN;
    const auto& resignations = worker.ost(ost).chains.statistics.resignations;
    const uint64_t before = resignations;
    const int error = (co_await replicas.repair(*step.chain, object, range)).errnoOrZero();
    step.resigned = error == ESTALE && resignations != before;
    co_return error;
  }

  Task<int> repairBlock(uint64_t block) {
    const BlockRange only{block, block + 1};
    if (const int error = co_await verify(only); error != EIO) co_return error;
    step.foundCorrupt = true;
    if (!co_await fromCache(block)) {
      const FileRange range{block * kBlockBytes, kBlockBytes};
      if (const int error = co_await fromPeers(range); error != 0) co_return error;
    }
    co_return co_await verify(only);
  }

  // A block that is beyond repair does not keep the others from being repaired.
  Task<int> repairBlocks(BlockRange blocks) {
    int result = 0;
    for (uint64_t block = blocks.first; block < blocks.end; ++block) {
      const int error = co_await repairBlock(block);
      if (error != 0 && error != EIO) co_return error;
      if (error != 0) result = error;
    }
    co_return result;
  }
};

ScrubStep stepOfRepair(ChainId group, const Result<bool>& changed) {
  const int error = changed.errnoOrZero();
  const bool isLeftBad = error == EIO || error == ENOSPC || error == EROFS;
  return {.error = error, .chain = group, .foundCorrupt = changed ? *changed : isLeftBad};
}

}  // namespace

ChainEpochPtr chainEpochOf(const Ost& ost, ChainId chain) {
  for (auto& epoch : ost.chains.epochs())
    if (epoch->row.id == chain) return epoch;
  return nullptr;
}

Task<ScrubStep> scrubPiece(DataWorker& worker, uint32_t ost, ObjectId object, uint64_t block,
                           std::shared_ptr<ScrubBuffer> buffer) {
  ScrubStep step;
  step.absent = block == 0 && (fragmentOf(object) ? !worker.groups(ost).groupOfSealed(object)
                                                  : worker.replicas(ost).isLeftOver(object));
  if (step.absent) co_return step;
  ScrubRepair repair{worker, ost, object, buffer->bytes, step};
  const auto found = co_await worker.store(ost).checksums(object, {block, block});
  step.error = found.errnoOrZero();
  if (step.error == EIO) {
    step.foundCorrupt = true;
    step.error = co_await repair.fromPeers({});
    if (step.error == 0) step.error = EAGAIN;  // usable again, but not verified yet
  }
  if (!found) co_return step;
  if (found->lost && worker.replicas(ost).chainOf(object)) {
    step.foundCorrupt = true;
    step.error = co_await repair.fromPeers({});
    if (step.error == 0) step.error = EAGAIN;  // it has just been replaced
    co_return step;
  }
  step.absent = !found->exists || found->lost;
  if (step.absent) co_return step;

  // A piece ends with its chunk, because holes are skipped only from there. An empty object has one
  // piece too, which checks that its file exists.
  step.endBlock = blocksOf(found->sizeBytes);
  const uint64_t first = found->nextBlock == ObjectStore::kNoBlock ? block : found->nextBlock;
  step.nextBlock = std::min({first + kScrubPieceBlocks, (chunkOfBlock(first) + 1) * kChunkBlocks,
                             std::max(step.endBlock, first + 1)});
  step.bytes = std::min(step.nextBlock * kBlockBytes, found->sizeBytes) -
               std::min(first * kBlockBytes, found->sizeBytes);
  const BlockRange piece{first, step.nextBlock};
  step.error = co_await repair.verify(piece);
  if (step.error == EIO) step.error = co_await repair.repairBlocks(piece);
  co_return step;
}

Task<ScrubStep> scrubCopies(DataWorker& worker, uint32_t ost, ObjectId object) {
  if (fragmentOf(object)) {
    const auto group = worker.groups(ost).groupOfSealed(object);
    if (!group) co_return ScrubStep{};
    co_return stepOfRepair(*group, co_await worker.groups(ost).compare(*group, object));
  }
  Replicas& replicas = worker.replicas(ost);
  ScrubStep step{.chain = replicas.chainOf(object)};
  if (!step.chain) co_return step;
  step.epoch = chainEpochOf(worker.ost(ost), *step.chain);
  const auto comparison = co_await replicas.compare(*step.chain, object);
  step.error = comparison.errnoOrZero();
  if (!comparison) co_return step;
  step.foundCorrupt = *comparison != Head::Comparison::kEqual;
  if (*comparison == Head::Comparison::kUndecided) step.error = EIO;
  co_return step;
}

Task<ScrubStep> scrubMissingFragment(DataWorker& worker, uint32_t ost, ChainId group,
                                     ObjectId fragment) {
  auto repairing = worker.groups(ost).repair(group, fragment, {});
  co_return stepOfRepair(group, co_await repairing);
}

}  // namespace trainfs::oss
