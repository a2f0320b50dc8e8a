// The operations of DiskCache that `tfs warmup` and `tfs cache` request.
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "client/disk_cache/disk_cache.h"

namespace trainfs::client {

namespace {

constexpr uint64_t kWarmupStepBytes = kMiB;
constexpr uint64_t kChunksPerStep = 64;
static_assert(disk::kChunkBytes % kWarmupStepBytes == 0);

Status stepOverShards(disk::EntryStore& store, CacheCall& call) {
  call.end = store.shards().count();
  if (call.offset >= call.end) return Done{};
  const auto shard = static_cast<uint32_t>(call.offset++);
  call.bytes = call.op == CacheOp::kDropAll ? store.dropShard(shard) : store.unpinShard(shard);
  return Done{};
}

Status stepOfQuery(disk::EntryStore& store, const disk::FileVersion& file, CacheCall& call) {
  call.end = std::min(call.end, file.sizeBytes);
  for (uint64_t i = 0; i < kChunksPerStep && call.offset < call.end; ++i) {
    const uint64_t chunk = call.offset / disk::kChunkBytes;
    const auto presence = store.query(file, chunk);
    call.bytes += presence.bytes;
    if (presence.pinned) call.pinnedBytes += presence.bytes;
    call.offset = (chunk + 1) * disk::kChunkBytes;
  }
  return Done{};
}

// Continues beyond the size while it finds entries, which a longer version may have left.
Status stepOfRemoval(disk::EntryStore& store, const Attributes& file, bool privileged,
                     CacheCall& call) {
  for (uint64_t i = 0; i < kChunksPerStep && call.offset < call.end; ++i) {
    const uint64_t chunk = call.offset / disk::kChunkBytes;
    const auto changed = call.op == CacheOp::kDrop ? store.drop(file.inode, chunk, privileged)
                                                   : store.setPinned(file.inode, chunk, false);
    if (!changed && changed.error() != Errno(ENOENT)) return changed.error();
    if (changed) call.bytes += *changed;
    call.offset = (chunk + 1) * disk::kChunkBytes;
    if (!changed && call.offset >= file.sizeBytes) call.end = call.offset;
  }
  return Done{};
}

}  // namespace

struct DiskCache::Command {
  StorePtr store;
  InodePtr inode;
  CacheCall call;
  bool privileged;
  Answer<CacheCall> answer;
  TransferPtr transfer;
};

void DiskCache::control(InodePtr inode, CacheCall call, bool privileged, Answer<CacheCall> answer,
                        TransferPtr transfer) {
  if (call.op > CacheOp::kDropAll || call.reserved != 0 || call.offset > kFileBytesMax)
    return answer(Errno(EINVAL));
  if (isAwaitingPredecessor()) return answer(Errno(EAGAIN));  // tfs repeats the step
  auto store = usableStore();
  if (!store) return answer(Errno(ENOMEDIUM));
  call.end = std::min(call.end, kFileBytesMax);
  call.bytes = call.fetchedBytes = call.pinnedBytes = 0;
  beginCommand(
      std::make_shared<Command>(Command{std::move(store), std::move(inode), call, privileged,
                                        std::move(answer), std::move(transfer)}));
}

void DiskCache::beginCommand(const CommandPtr& command) {
  const CacheOp op = command->call.op;
  if (op == CacheOp::kDropAll || op == CacheOp::kUnpinAll)
    return runOnDisk(command, [store = command->store](CacheCall& call) {
      return stepOverShards(*store, call);
    });
  files_.attributes().getOrEstimate(
      command->inode, [this, command, op](Result<Inodes::Taken> taken) {
        if (!taken) return command->answer(taken.error());
        if (!S_ISREG(taken->attributes.mode)) return command->answer(Errno(EINVAL));
        if (op == CacheOp::kDrop || op == CacheOp::kUnpin)
          return runOnDisk(command, [store = command->store, file = taken->attributes,
                                     privileged = command->privileged](CacheCall& call) {
            return stepOfRemoval(*store, file, privileged, call);
          });
        if (op != CacheOp::kQuery && seemsReleased(*command->inode))
          return command->answer(Errno(kFileIsReleased));
        const auto snapshot = snapshotOf(*command->inode);
        if (!snapshot) return command->answer(Errno(EBUSY));
        if (op != CacheOp::kQuery) return warm(command, *snapshot);
        runOnDisk(command, [store = command->store, file = snapshot->file](CacheCall& call) {
          return stepOfQuery(*store, file, call);
        });
      });
}

void DiskCache::runOnDisk(const CommandPtr& command, std::function<Status(CacheCall&)> work) {
  struct Outcome {
    CacheCall call;
    Status status = Done{};
  };
  const auto outcome = std::make_shared<Outcome>(Outcome{command->call});
  writers_.submit([outcome, work = std::move(work)] { outcome->status = work(outcome->call); },
                  [this, command, outcome](End how) {
                    if (!hasFinished(how)) return command->answer(Errno(EAGAIN));
                    if (!outcome->status) return command->answer(outcome->status.error());
                    command->answer(outcome->call);
                  });
}

// Loads what is cached already, so that a warm-up also finds and repairs corrupt entries.
void DiskCache::warm(const CommandPtr& command, const Snapshot& snapshot) {
  auto& call = command->call;
  const uint64_t size = snapshot.file.sizeBytes;
  call.end = std::min(call.end, size);
  call.offset = std::max(call.offset, snapshot.firstByte);
  if (call.offset >= call.end) return command->answer(call);
  const uint64_t first = call.offset / disk::kCacheBlockBytes * disk::kCacheBlockBytes;
  const uint64_t end = std::min({((first / kWarmupStepBytes) + 1) * kWarmupStepBytes,
                                 disk::blocksIn(call.end) * disk::kCacheBlockBytes, size});
  const auto blocks =
      std::make_shared<Blocks>(Blocks{command->store, snapshot, {first, end - first}});
  blocks->charge = charge(end - first);
  if (!blocks->charge) return command->answer(Errno(EAGAIN));
  call.offset = end;
  call.bytes = end - first;
  readers_.submit(
      [blocks, pool = buffers_] { blocks->load(*pool, disk::EntryStore::Purpose::kWarmup); },
      [this, command, blocks](End how) {
        if (!hasFinished(how)) return command->answer(Errno(EAGAIN));
        if (blocks->loaded.missing.lengthBytes != 0) return fetchForWarmup(command, blocks);
        if (command->call.op == CacheOp::kPin) return finishWarmup(command, blocks);
        command->answer(command->call);
      });
}

void DiskCache::fetchForWarmup(const CommandPtr& command, const BlocksPtr& blocks) {
  if (files_.context().needsDownOst(*command->inode)) return command->answer(Errno(EHOSTDOWN));
  const FileRange missing = blocks->loaded.missing;
  auto fetched = [this, command, blocks, missing](Result<size_t> bytes) {
    if (!bytes) return command->answer(bytes.error());
    if (*bytes != missing.lengthBytes || snapshotOf(*command->inode) != blocks->snapshot)
      return command->answer(Errno(EBUSY));
    command->call.fetchedBytes = *bytes;
    finishWarmup(command, blocks);
  };
  files_.reads().read(command->inode, missing.offsetBytes,
                      {blocks->at(missing.offsetBytes), missing.lengthBytes}, std::move(fetched),
                      command->transfer);
}

void DiskCache::finishWarmup(const CommandPtr& command, const BlocksPtr& blocks) {
  runOnDisk(command, [blocks](CacheCall& call) -> Status {
    auto& store = *blocks->store;
    const auto& file = blocks->snapshot.file;
    if (const FileRange missing = blocks->loaded.missing; missing.lengthBytes != 0) {
      auto stored = store.store(file, missing, blocks->at(missing.offsetBytes),
                                std::min(call.since, disk::kClockMax) + 1,
                                disk::EntryStore::Purpose::kWarmup);
      if (!stored) return stored.error() == Errno(ENOSPC) ? stored : Errno(ENOMEDIUM);
    }
    if (call.op != CacheOp::kPin) return Done{};
    const auto pinned =
        store.setPinned(file.inode, blocks->range.offsetBytes / disk::kChunkBytes, true);
    if (pinned) return Done{};
    return Errno(pinned.error() == Errno(ENOENT) ? EAGAIN : ENOMEDIUM);
  });
}

}  // namespace trainfs::client
