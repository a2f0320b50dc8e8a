#include "oss/chain/replicas.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

namespace {

// A resignation waits this long for the loans to expire.
constexpr std::chrono::milliseconds kLoanTerm{1000};

// One burst of reads can exhaust descriptors or memory on all members, so none resigns for that.
bool isReplicaFault(int error) {
  return error != 0 && error != EMFILE && error != ENFILE && error != ENOMEM;
}

}  // namespace

void Replicas::refresh() {
  member_.links.cancelEnded();
  const uint64_t version = member_.board.version();
  if (std::exchange(version_, version) == version) return;
  for (auto& epoch : member_.board.epochs()) {
    if (epoch->row.isGroup()) continue;
    Chain& chain = chains_[epoch->row.id];
    if (chain.epoch == epoch) continue;
    chain = {.epoch = epoch,
             .head = epoch->isHead() ? std::make_shared<Head>(member_, epoch) : nullptr,
             .checkNotBefore = chain.checkNotBefore};
    if (!epoch->isFormer) keeping_.erase(epoch->row.id);
    if (chain.head) chain.head->start();
    if (epoch->serves() && member_.share.number == 0) member_.start(member_.noteServing(epoch));
    if (epoch->isFormer || (epoch->serves() && epoch->row.allServe()))
      member_.start(cleanUp(epoch));
  }
}

void Replicas::tick() {
  refresh();
  for (const auto& [id, chain] : chains_)
    if (chain.head) chain.head->tick();
  if (!isChecking_ && member_.lease.holds()) member_.start(checkChains());
}

Replicas::Chain Replicas::find(ChainId chain) {
  if (version_ != member_.board.version()) refresh();
  const auto found = chains_.find(chain);
  return found == chains_.end() ? Chain{} : found->second;
}

// The lease comes first: the rows of a registration are applied before its lease begins.
Result<Replicas::Chain> Replicas::findServed(ChainId chain) {
  if (!member_.lease.holds()) return Errno(EAGAIN);
  auto found = find(chain);
  if (!found.epoch || !found.epoch->serves() || found.epoch->retired) return Errno(ESTALE);
  return found;
}

Result<std::shared_ptr<Head>> Replicas::findHead(ChainId chain) {
  const auto found = findServed(chain);
  if (!found) return found.error();
  if (!found->head) return Errno(ESTALE);
  return found->head;
}

// ---- reads ----

Status Replicas::checkSettled(const ChainEpoch& epoch, const ObjectId& object) {
  const auto open = member_.marks.has(Mark::kOpen, epoch.row.id, object);
  if (!open) return open.error();
  if (*open) return Errno(EREMOTE);
  if (!member_.lease.holds() || epoch.retired) return Errno(EAGAIN);
  return Done{};
}

// Runs a read of the store. After a failure it repairs the range and tries again. If that fails
// too, the fault is in this OST and not in the data, so the other members must take over.
template <typename Read>
std::invoke_result_t<Read> Replicas::withRepair(ChainEpoch& epoch, ObjectId object, FileRange range,
                                                Read read) {
  auto first = co_await read();
  if (!isReplicaFault(first.errnoOrZero())) co_return first;
  if (auto repaired = co_await member_.repair(epoch, object, range); !repaired)
    co_return repaired.error();
  auto second = co_await read();
  if (!isReplicaFault(second.errnoOrZero())) co_return second;
  co_return Errno(co_await member_.giveUp(epoch, object, second.error().code()));
}

// A member marks an object open before it changes it. So if the object is not open before and after
// the read, the data is that of all serving members, and the read needs no other member.
Task<Result<ObjectStore::Slice>> Replicas::read(ChainId chain, ObjectId object, FileRange range,
                                                std::span<std::byte> room,
                                                ObjectStore::Reading reading) {
  const auto found = findServed(chain);
  if (!found) co_return found.error();
  ChainEpoch& epoch = *found->epoch;
  const auto readStore = [&] { return member_.store.read(object, range, room, reading); };
  Status settled = checkSettled(epoch, object);
  if (settled) {
    auto slice = co_await withRepair(epoch, object, range, readStore);
    settled = checkSettled(epoch, object);
    if (settled) co_return slice;
  }
  const int error = settled.error().code();
  if (error != EREMOTE && error != EAGAIN)  // the index has failed
    co_return Errno(co_await member_.giveUp(epoch, object, error));
  if (error != EREMOTE || !found->head) co_return Errno(error);
  const auto order = co_await found->head->share(
      object, {range.offsetBytes / kBlockBytes, blocksOf(range.endBytes())});
  if (!order) co_return order.error();
  auto slice = co_await withRepair(epoch, object, range, readStore);
  if (!found->head->isCurrent()) co_return Errno(EAGAIN);
  co_return slice;
}

Result<std::chrono::milliseconds> Replicas::extendLoans(ChainRef ref) {
  const auto now = std::chrono::steady_clock::now();
  const auto end = std::min(now + kLoanTerm, member_.lease.end());
  const auto found = findServed(ref.chain);
  if (!found) return found.error();
  if (found->epoch->row.epoch != ref.epoch) return Errno(ESTALE);
  member_.board.lendUntil(end);
  if (found->epoch->retired) return Errno(ESTALE);
  if (end <= now) return Errno(EAGAIN);
  return std::chrono::floor<std::chrono::milliseconds>(end - now);
}

Task<Result<Loan>> Replicas::lend(ChainRef ref, ObjectId object) {
  const auto found = findServed(ref.chain);
  if (!found) co_return found.error();
  if (auto settled = checkSettled(*found->epoch, object); !settled) co_return settled.error();
  auto loan = co_await member_.store.lend(object);
  if (auto settled = checkSettled(*found->epoch, object); !settled) co_return settled.error();
  co_return loan;
}

// ---- the head ----

// As withRepair(), under the head's order lock on `blocks`.
template <typename Read>
std::invoke_result_t<Read> Replicas::readAtHead(ChainId chain, ObjectId object, BlockRange blocks,
                                                FileRange range, Read read) {
  const auto found = findServed(chain);
  if (!found) co_return found.error();
  if (!found->head) co_return Errno(ESTALE);
  const auto order = co_await found->head->share(object, blocks);
  if (!order) co_return order.error();
  auto result = co_await withRepair(*found->epoch, object, range, read);
  if (!found->head->isCurrent()) co_return Errno(EAGAIN);
  co_return result;
}

Task<Result<ObjectStore::Figures>> Replicas::stat(ChainId chain, ObjectId object) {
  return readAtHead(chain, object, {}, {}, [this, object] { return member_.store.stat(object); });
}

// A seek fails if the file has lost its end, so the repair covers the rest of the object.
Task<Result<ObjectStore::Place>> Replicas::seek(ChainId chain, ObjectId object,
                                                uint64_t offsetBytes, Sought sought) {
  const FileRange rest{std::min(offsetBytes, kReplicaBytesMax), kReplicaBytesMax};
  return readAtHead(chain, object, {}, rest, [this, object, offsetBytes, sought] {
    return member_.store.seek(object, offsetBytes, sought);
  });
}

Task<Result<std::vector<uint64_t>>> Replicas::contentChecksums(ChainId chain, ObjectId object,
                                                               BlockRange blocks) {
  const FileRange range{blocks.first * kBlockBytes, (blocks.end - blocks.first) * kBlockBytes};
  return readAtHead(chain, object, blocks, range, [this, object, blocks] {
    return member_.store.confirmedChecksums(object, blocks);
  });
}

Task<Result<Replicas::Changed>> Replicas::change(ChainRef ref, PeerRequest request,
                                                 Admission caller) {
  const auto found = findServed(ref.chain);
  if (!found) co_return found.error();
  if (!found->head || found->epoch->row.epoch != ref.epoch) co_return Errno(ESTALE);
  const auto exists = co_await found->head->change(request, caller);
  if (!exists) co_return exists.error();
  co_return Changed{*exists, found->epoch->row.verifier};
}

uint64_t Replicas::spareBytes(ChainId chain) {
  const auto found = findServed(chain);
  return found && found->head ? found->head->spareBytes() : 0;
}

Task<Result<Replicas::CloneProgress>> Replicas::clone(ChainRef ref, ObjectId source,
                                                      PeerRequest request, Admission caller) {
  const auto found = findServed(ref.chain);
  if (!found) co_return found.error();
  if (!found->head || found->epoch->row.epoch != ref.epoch) co_return Errno(ESTALE);
  const auto next = co_await found->head->clone(source, request, caller);
  if (!next) co_return next.error();
  co_return CloneProgress{*next, found->epoch->row.verifier};
}

// ---- other members ----

Task<PeerReply> Replicas::serve(PeerRequest request) {
  if (!member_.lease.holds()) co_return PeerReply{.error = EAGAIN};
  const ChainEpochPtr epoch = find(request.chain).epoch;
  if (!epoch) co_return PeerReply{.error = EAGAIN};
  // The sender may have an older list of this server's ports.
  const bool misdirected = request.op != PeerOp::kList &&
                           workerOf(request.object, member_.share.count) != member_.share.number;
  // In any epoch: the sender verifies the block.
  if (request.op == PeerOp::kFetch && (request.flags & kPeerOfFormer) != 0 && epoch->isFormer &&
      epoch->row.verifier == request.verifier) {
    if (misdirected) co_return PeerReply{.error = EAGAIN};
    co_return co_await member_.fetchAsFormer(request);
  }
  if (epoch->row.epoch < request.epoch) co_return PeerReply{.error = EAGAIN};
  if (epoch->row.epoch != request.epoch || epoch->row.verifier != request.verifier ||
      epoch->ended || epoch->position + request.hops >= epoch->path.size())
    co_return PeerReply{.error = ESTALE};
  if (misdirected || !epoch->isQuiet()) co_return PeerReply{.error = EAGAIN};
  if (request.op == PeerOp::kWrite &&
      !verifyPieces(request.offsetBytes, request.data, request.words.data())) {
    spdlog::warn("{}: chain {}: checksum mismatch in transit", member_.name,
                 chainName(request.chain));
    co_return PeerReply{.error = EAGAIN};
  }
  auto reply = co_await member_.apply(*epoch, request);
  if (epoch->serves()) reply.roomBytes = std::min(reply.roomBytes, member_.roomBytes());
  if (reportsSpareBytes(request.op)) {
    if (request.hops == 0) reply.value = ~uint64_t{0};
    if (epoch->serves()) reply.value = std::min(reply.value, member_.spareBytes());
  }
  co_return reply;
}

// ---- the scrubber ----

std::optional<ChainId> Replicas::chainOf(const ObjectId& object) {
  refresh();
  for (const auto& [id, chain] : chains_)
    if (const auto has = member_.marks.has(Mark::kObject, id, object); has && *has) return id;
  return std::nullopt;
}

Task<Result<uint64_t>> Replicas::repair(ChainId chain, ObjectId object, FileRange range) {
  const auto found = findServed(chain);
  if (!found) co_return found.error();
  co_return co_await member_.repair(*found->epoch, object, range);
}

Task<Result<Head::Comparison>> Replicas::compare(ChainId chain, ObjectId object) {
  const auto head = findHead(chain);
  if (!head) co_return head.error();
  co_return co_await (*head)->compare(object);
}

}  // namespace trainfs::oss
