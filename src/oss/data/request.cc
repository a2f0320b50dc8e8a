#include "oss/data/request.h"

#include <algorithm>
#include <cstring>
#include <optional>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// What became of one extent.
struct Outcome {
  int error = 0;  // an errno
  BulkExtent extent;
  ObjectStore::Slice read;
};

BulkHeader replyHeader(const BulkHeader& request) {
  BulkHeader header;
  header.version = request.version;
  header.op = request.op;
  header.requestId = request.requestId;
  header.session = request.session;
  header.epoch = request.epoch;
  header.chain = request.chain;
  header.chainVersion = request.chainVersion;
  header.lane = request.lane;
  header.ost = request.ost;
  header.flags = kBulkReply;
  return header;
}

std::vector<std::byte> encodeHead(BulkHeader header, const std::vector<Outcome>& outcomes) {
  std::vector<std::byte> head(sizeof header);
  auto append = [&](const void* data, size_t bytes) {
    auto* from = static_cast<const std::byte*>(data);
    head.insert(head.end(), from, from + bytes);
  };
  for (auto& outcome : outcomes) append(&outcome.extent, sizeof outcome.extent);
  for (auto& outcome : outcomes) {
    auto& sums = outcome.read.sums;
    append(sums.data(), sums.size() * sizeof(uint64_t));
    header.sumCount += sums.size();
    header.payloadBytes += outcome.read.lengthBytes();
  }
  header.extentCount = outcomes.size();
  sealHead(header, std::span(head).subspan(sizeof header));
  std::memcpy(head.data(), &header, sizeof header);
  return head;
}

// Runs one extent of a request. `memory`: the extent's part of the request's buffer.
class ExtentRun {
 public:
  ExtentRun(ObjectStore& store, Replicas& replicas, Groups& groups, const std::string& ostName,
            const Request& request, const BulkExtent& extent, std::span<std::byte> memory,
            const uint64_t* sums, Outcome& outcome)
      : store_(store),
        groups_(isForFragment(request.header) ? &groups : nullptr),
        replicas_(isForReplica(request.header) && !groups_ ? &replicas : nullptr),
        chain_{{request.header.chain}, request.header.chainVersion},
        ostName_(ostName),
        op_(request.header.op),
        admission_(request.admission),
        encrypted_(request.encrypted),
        hasSpace_(request.hasSpace),
        evicts_(request.header.lane == kStatEvicts),
        extent_(extent),
        object_(decodeObjectId(extent.object)),
        memory_(memory),
        sums_(sums),
        outcome_(outcome) {
    outcome_.extent = extent;
    outcome_.extent.flags = 0;
    outcome_.extent.verifier = 0;  // the request's grant
  }

  Task<> run() {
    switch (op_) {
      case BulkOp::kRead:
        return read();
      case BulkOp::kWrite:
        return groups_ ? changeFragment() : replicas_ ? changeReplicas() : write();
      case BulkOp::kPunch:
      case BulkOp::kSync:
        return groups_ ? changeFragment() : replicas_ ? changeReplicas() : change();
      case BulkOp::kStat:
        return stat();
      case BulkOp::kSeekData:
      case BulkOp::kSeekHole:
        return seek();
      case BulkOp::kChecksums:
        return checksums();
      case BulkOp::kHello:
      case BulkOp::kReserve:
      case BulkOp::kPeerHello:
      case BulkOp::kClone:
        break;  // never comes here
    }
    std::abort();
  }

 private:
  FileRange range() const { return {extent_.offsetBytes, extent_.lengthBytes}; }
  bool isDurable() const { return (extent_.flags & kExtentDurable) != 0; }

  void missing() {
    outcome_.extent.flags = kExtentMissing;
    if (!(extent_.flags & kExtentMustExist)) return;
    spdlog::error("{}: object {} should exist but is missing", ostName_, objectIdHex(object_));
    outcome_.error = EIO;
  }

  Task<> read() {
    using enum ObjectStore::Reading;
    auto reading = extent_.flags & kExtentVerify ? kVerified : kInPlace;
    auto task = groups_     ? groups_->read(chain_.chain, object_, range(), memory_, reading)
                : replicas_ ? replicas_->read(chain_.chain, object_, range(), memory_, reading)
                            : store_.read(object_, range(), memory_, reading);
    auto slice = co_await task;
    outcome_.extent.lengthBytes = 0;
    outcome_.error = slice.errnoOrZero();
    if (!slice) co_return;
    if (slice->missing) co_return missing();
    outcome_.extent.lengthBytes = slice->lengthBytes();
    outcome_.read = std::move(*slice);
  }

  Task<> write() {
    auto status = co_await store_.write(object_, extent_.offsetBytes, memory_, sums_, admission_);
    outcome_.error = status.errnoOrZero();
    if (status && isDurable()) outcome_.error = (co_await store_.sync(object_)).errnoOrZero();
    outcome_.extent.verifier = store_.verifier();
  }

  Task<> change() {
    auto existed = op_ == BulkOp::kPunch ? co_await store_.punch(object_, range(), admission_)
                                         : co_await store_.sync(object_);
    outcome_.error = existed.errnoOrZero();
    if (existed && !*existed) co_return missing();
    outcome_.extent.verifier = store_.verifier();
  }

  Task<> changeFragment() {
    auto task = op_ == BulkOp::kWrite ? groups_->write(chain_.chain, object_, extent_.offsetBytes,
                                                       memory_, sums_, admission_)
                                      : groups_->seal(chain_, object_, admission_);
    outcome_.error = (co_await task).errnoOrZero();
    outcome_.extent.verifier = store_.verifier();
  }

  Task<> changeReplicas() {
    PeerRequest request{.op = op_ == BulkOp::kPunch ? PeerOp::kPunch : PeerOp::kSync,
                        .object = object_,
                        .offsetBytes = extent_.offsetBytes,
                        .lengthBytes = extent_.lengthBytes,
                        .inClear = !encrypted_};
    if (op_ == BulkOp::kWrite) {
      request.op = PeerOp::kWrite;
      if ((extent_.flags & kExtentSpaceGranted) != 0) request.flags = kPeerBehind;
      if (isDurable()) request.flags |= kPeerSyncs;
      request.words = {sums_, blockPieces(extent_.offsetBytes, extent_.lengthBytes)};
      request.data = memory_;
      request.keepReserve = (extent_.flags & kExtentKeepReserve) != 0;
      request.hasSpace = hasSpace_;
    }
    auto changed = co_await replicas_->change(chain_, request, admission_);
    outcome_.error = changed.errnoOrZero();
    if (!changed) co_return;
    if (!changed->exists) co_return missing();
    outcome_.extent.verifier = changed->verifier;
  }

  Task<> stat() {
    auto task = groups_     ? groups_->stat(chain_.chain, object_)
                : replicas_ ? replicas_->stat(chain_.chain, object_)
                            : store_.stat(object_);
    auto figures = co_await task;
    outcome_.error = figures.errnoOrZero();
    if (!figures) co_return;
    if (!figures->exists) co_return missing();
    outcome_.extent.offsetBytes = figures->sizeBytes;
    outcome_.extent.lengthBytes =
        std::min<uint64_t>((figures->usedBytes + 4095) / 4096, 0xffffffffu);
    if (!evicts_) co_return;
    // It uses the threads that write, so it shares the limit of clones.
    const bool hasSlot = co_await store_.takeCloneSlot();
    Eviction eviction = Eviction::kUncertain;
    if (hasSlot) {
      eviction = co_await store_.evictPages(object_);
      store_.releaseCloneSlot();
    }
    outcome_.extent.flags = static_cast<uint32_t>(eviction) << kEvictionShift;
  }

  Task<> seek() {
    auto sought = op_ == BulkOp::kSeekData ? Sought::kData : Sought::kHole;
    auto task = groups_     ? groups_->seek(chain_.chain, object_, extent_.offsetBytes, sought)
                : replicas_ ? replicas_->seek(chain_.chain, object_, extent_.offsetBytes, sought)
                            : store_.seek(object_, extent_.offsetBytes, sought);
    auto found = co_await task;
    outcome_.error = found.errnoOrZero();
    if (!found) co_return;
    if (!found->exists) co_return missing();
    outcome_.extent.offsetBytes = found->offsetBytes.value_or(kBulkNowhere);
  }

  Task<> checksums() {
    const BlockRange blocks{extent_.offsetBytes / kBlockBytes, blocksOf(range().endBytes())};
    auto task = groups_     ? groups_->contentChecksums(chain_.chain, object_, blocks)
                : replicas_ ? replicas_->contentChecksums(chain_.chain, object_, blocks)
                            : store_.confirmedChecksums(object_, blocks);
    auto values = co_await task;
    outcome_.error = values.errnoOrZero();
    if (!values) co_return;
    if (values->empty()) missing();
    values->resize(blocks.end - blocks.first, kNoDataChecksum);
    outcome_.read.sums = std::move(*values);
  }

  ObjectStore& store_;
  Groups* const groups_;      // null: the object is not a fragment
  Replicas* const replicas_;  // null: it is a fragment, or has one copy
  const ChainRef chain_;
  const std::string& ostName_;
  const BulkOp op_;
  const Admission admission_;
  const bool encrypted_;
  const bool hasSpace_;
  const bool evicts_;  // if it is a stat
  const BulkExtent extent_;
  const ObjectId object_;
  const std::span<std::byte> memory_;
  const uint64_t* const sums_;
  Outcome& outcome_;
};

Task<> countDown(Task<> task, size_t& left, Event& done) {
  co_await std::move(task);
  if (--left == 0) done.set();
}

Task<> runAll(Reactor& reactor, std::vector<ExtentRun>& runs) {
  if (runs.size() == 1) {
    co_await runs.front().run();
    co_return;
  }
  Event done(reactor);
  size_t left = runs.size();
  for (auto& run : runs) spawn(countDown(run.run(), left, done));
  co_await done;
}

// Only the requests of a parity group reach a fragment, so that no other path can change it.
bool fitsItsChain(const Request& request) {
  const BulkOp op = request.header.op;
  const bool isGroup = isForFragment(request.header);
  if (isGroup && (op == BulkOp::kPunch || op == BulkOp::kClone)) return false;
  return std::ranges::all_of(request.extents, [&](const BulkExtent& extent) {
    const auto fragment = fragmentOf(decodeObjectId(extent.object));
    if (!isGroup) return !fragment;
    return fragment && *fragment < membersOf({request.header.chain}) &&
           (extent.flags & kExtentDurable) == 0;
  });
}

bool payloadIsWhole(const Request& request) {
  auto payload = request.buffer.memory().first(request.header.payloadBytes);
  const uint64_t* sums = request.sums.data();
  for (auto& extent : request.extents) {
    if (!verifyPieces(extent.offsetBytes, payload.first(extent.lengthBytes), sums)) return false;
    payload = payload.subspan(extent.lengthBytes);
    sums += blockPieces(extent.offsetBytes, extent.lengthBytes);
  }
  return true;
}

Task<Result<Replicas::CloneProgress>> cloneSingleCopy(ObjectStore& store, SpaceGauge& space,
                                                      ObjectId source, PeerRequest step,
                                                      Admission admission) {
  const bool possible = co_await store.canClone(source, step.object, step.offsetBytes);
  if (!possible) co_return Errno(EOPNOTSUPP);
  const ObjectStore::MayCopy mayCopy = [&](uint64_t bytes) -> Status {
    if (!admission.holds()) return Errno(EAGAIN);
    if (!SpaceGauge::Claim(space, bytes, std::chrono::steady_clock::now()).fits())
      return Errno(ENOSPC);
    return Done{};
  };
  const auto cloned =
      co_await store.clone(source, step.object, step.offsetBytes, mayCopy, admission);
  if (!cloned) co_return cloned.error();
  if (cloned->digest == 0) co_return Errno(EOPNOTSUPP);
  co_return Replicas::CloneProgress{cloned->nextBytes, store.verifier()};
}

// A busy OST replies with the same offset. A refusal would make the client pause all its writes to
// the chain, and a queue would delay fences.
Task<> runClone(ObjectStore& store, Replicas& replicas, SpaceGauge& space, const Request& request,
                Outcome& target) {
  const bool hasSlot = co_await store.takeCloneSlot();
  if (!hasSlot) co_return;
  const ObjectId source = decodeObjectId(request.extents[1].object);
  const PeerRequest step{.op = PeerOp::kClone,
                         .object = decodeObjectId(target.extent.object),
                         .offsetBytes = target.extent.offsetBytes,
                         .inClear = !request.encrypted};
  const ChainRef chain{{request.header.chain}, request.header.chainVersion};
  auto task = isForReplica(request.header)
                  ? replicas.clone(chain, source, step, request.admission)
                  : cloneSingleCopy(store, space, source, step, request.admission);
  const auto progress = co_await task;
  store.releaseCloneSlot();
  target.error = progress.errnoOrZero();
  if (!progress) co_return;
  target.extent.offsetBytes = progress->nextBytes;
  target.extent.verifier = progress->verifier;
}

// For a write to an OST that has no space above its reserve.
Task<bool> mustBeRefused(ObjectStore& store, SpaceGauge& space, const Request& write) {
  const bool endangersGrants = space.endangersGrants(write.received);
  for (const auto& extent : write.extents) {
    if ((extent.flags & kExtentKeepReserve) == 0 && !endangersGrants) continue;
    const FileRange range{extent.offsetBytes, extent.lengthBytes};
    if (co_await store.wouldAllocate(decodeObjectId(extent.object), range)) co_return true;
  }
  co_return false;
}

// The client repeats the request while an MDT can free space by purging its trash.
Reply refuseForSpace(TrashRequests& trash, const BulkHeader& request) {
  const bool allocates = request.op == BulkOp::kWrite || request.op == BulkOp::kClone;
  const ChainId chain{isForFragment(request) ? request.ost : request.chain};
  if (allocates && trash.shouldRetry(chain, std::chrono::steady_clock::now()))
    return refuse(request, BulkStatus::kRetry);
  return refuse(request, BulkStatus::kIoError, ENOSPC);
}

bool spendSpaceGrant(SpaceGauge& space, const Request& write) {
  uint64_t bytes = 0;
  for (const auto& extent : write.extents) {
    if ((extent.flags & kExtentSpaceGranted) == 0) return false;
    bytes += spaceGrantCost(extent.offsetBytes, extent.lengthBytes);
  }
  return space.grants.spend({write.header.session, write.header.chain}, bytes);
}

// For a write that has succeeded.
void renewSpaceGrant(SpaceGauge& space, Replicas& replicas, const Request& write,
                     std::vector<Outcome>& outcomes) {
  const auto wants = [](const BulkExtent& extent) {
    return (extent.flags & kExtentWantsSpace) != 0;
  };
  if (std::ranges::none_of(write.extents, wants)) return;
  const BulkHeader& header = write.header;
  const uint64_t spareBytes =
      isForReplica(header) ? replicas.spareBytes({header.chain}) : space.spareBytes();
  const uint64_t bytes = space.grants.renew({header.session, header.chain},
                                            SpaceGrants::poolBytes(spareBytes, space.totalBytes()),
                                            std::chrono::steady_clock::now());
  const auto units = static_cast<uint32_t>(bytes / kSpaceGrantUnitBytes);
  for (size_t i = 0; i < outcomes.size(); ++i)
    if (wants(write.extents[i])) outcomes[i].extent.flags |= units << kSpaceGrantShift;
}

}  // namespace

bool Request::keepsReserve() const {
  return std::ranges::any_of(
      extents, [](const BulkExtent& extent) { return (extent.flags & kExtentKeepReserve) != 0; });
}

size_t Request::bufferBytes(const BulkHeader& header, std::span<const BulkExtent> extents) {
  if (header.op != BulkOp::kRead) return header.payloadBytes;
  size_t bytes = 0;
  for (auto& extent : extents)
    bytes += ObjectStore::roomFor({extent.offsetBytes, extent.lengthBytes});
  return bytes;
}

BulkStatus statusOfError(int error, bool replicated) {
  if (error == EAGAIN) return BulkStatus::kRetry;
  if (replicated && error == ESTALE) return BulkStatus::kStaleChain;
  if (replicated && error == EREMOTE) return BulkStatus::kAskHead;
  return BulkStatus::kIoError;
}

Reply refuse(const BulkHeader& request, BulkStatus status, uint16_t errorCode) {
  BulkHeader header = replyHeader(request);
  header.status = status;
  header.errorCode = errorCode;
  return {.head = encodeHead(header, {})};
}

Task<Reply> perform(Reactor& reactor, ObjectStore& store, Replicas& replicas, Groups& groups,
                    SpaceGauge& space, TrashRequests& trash, const std::string& ostName,
                    Request& request) {
  const BulkOp op = request.header.op;
  const bool isFragment = isForFragment(request.header);
  if (!fitsItsChain(request)) co_return refuse(request.header, BulkStatus::kIoError, EINVAL);
  // What the network did to it must not become durable.
  if (op == BulkOp::kWrite && !payloadIsWhole(request))
    co_return refuse(request.header, BulkStatus::kBadSum);
  request.hasSpace = op == BulkOp::kWrite && !isFragment && spendSpaceGrant(space, request);
  std::optional<SpaceGauge::Claim> claim;  // a chain's head checks the space of all members
  if (op == BulkOp::kWrite && (isFragment || !isForReplica(request.header))) {
    claim.emplace(space, request.header.payloadBytes, request.received);
    if (!claim->fits() && !request.hasSpace && co_await mustBeRefused(store, space, request)) {
      claim->cancel();
      co_return refuseForSpace(trash, request.header);
    }
  }

  std::vector<Outcome> outcomes(request.extents.size());
  std::vector<ExtentRun> runs;
  runs.reserve(outcomes.size());
  auto memory = request.buffer.memory();
  const uint64_t* sums = request.sums.data();
  for (size_t i = 0; i < outcomes.size(); ++i) {
    auto& extent = request.extents[i];
    size_t bytes = op == BulkOp::kWrite ? extent.lengthBytes
                   : op == BulkOp::kRead
                       ? ObjectStore::roomFor({extent.offsetBytes, extent.lengthBytes})
                       : 0;
    runs.emplace_back(store, replicas, groups, ostName, request, extent, memory.first(bytes), sums,
                      outcomes[i]);
    memory = memory.subspan(bytes);
    if (op == BulkOp::kWrite) sums += blockPieces(extent.offsetBytes, extent.lengthBytes);
  }
  auto begun = std::chrono::steady_clock::now();
  if (op == BulkOp::kClone)
    co_await runClone(store, replicas, space, request, outcomes[0]);
  else
    co_await runAll(reactor, runs);
  if (request.isChange() && !isForReplica(request.header)) store.noteSingleCopyChanged();
  auto ended = std::chrono::steady_clock::now();
  request.stored = ended - begun;
  // The reply repeats it.
  request.header.lane = encodeTimes({.disk = request.stored, .rest = begun - request.received});

  for (auto& outcome : outcomes) {
    if (outcome.error == 0) continue;
    if (outcome.error == ENOSPC) co_return refuseForSpace(trash, request.header);
    BulkStatus status = statusOfError(outcome.error, isForReplica(request.header));
    co_return refuse(request.header, status, status == BulkStatus::kIoError ? outcome.error : 0);
  }
  if (op == BulkOp::kWrite && !isFragment) renewSpaceGrant(space, replicas, request, outcomes);
  if (request.isHot) outcomes.front().extent.flags |= kExtentHot;
  Reply reply{.head = encodeHead(replyHeader(request.header), outcomes)};
  if (op != BulkOp::kRead) co_return reply;
  for (auto& outcome : outcomes) {
    auto& read = outcome.read;
    if (!read.data.empty()) reply.payload.emplace_back(read.data);
    if (read.cached.file) reply.payload.emplace_back(std::move(read.cached));
  }
  co_return reply;
}

}  // namespace trainfs::oss
