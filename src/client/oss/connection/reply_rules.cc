#include "client/oss/connection/reply_rules.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "client/oss/request_router.h"

namespace trainfs::client {

namespace {

int errnoOfReply(const BulkHeader& header) {
  return header.errorCode > 0 && header.errorCode < 4096 ? header.errorCode : EIO;
}

}  // namespace

void ReplyRules::takeResults(Request& request, const ReplyHead& reply) {
  const uint64_t* sums = reply.sums.data();
  for (size_t i = 0; i < request.slices.size(); ++i) {
    const BulkExtent& extent = reply.extents[i];
    const Slice& slice = request.slices[i];
    bool exists = !(extent.flags & kExtentMissing);
    auto& operation = *request.operation;
    if (slice.spaceGrantBytes != nullptr)
      std::atomic_ref(*slice.spaceGrantBytes)
          .store((extent.flags >> kSpaceGrantShift) * kSpaceGrantUnitBytes);
    switch (request.op) {
      case BulkOp::kStat:
        operation.figures[slice.piece] = {.exists = exists,
                                          .sizeBytes = extent.offsetBytes,
                                          .usedBytes = uint64_t{extent.lengthBytes} * 4096};
        operation.figures[slice.piece].eviction =
            static_cast<Eviction>((extent.flags & kEvictionBits) >> kEvictionShift);
        break;
      case BulkOp::kSeekData:
        operation.found[slice.piece] = exists ? extent.offsetBytes : kBulkNowhere;
        break;
      case BulkOp::kSeekHole:
        operation.found[slice.piece] = exists ? extent.offsetBytes : slice.offsetBytes;
        break;
      case BulkOp::kChecksums: {
        const uint32_t blocks = blockPieces(slice.offsetBytes, slice.lengthBytes);
        const uint64_t first = slice.offsetBytes / kBlockBytes - operation.firstBlocks[slice.piece];
        std::copy_n(sums, blocks, operation.checksums[slice.piece].data() + first);
        sums += blocks;
        break;
      }
      case BulkOp::kClone:
        if ((slice.flags & kExtentSource) != 0) break;
        operation.found[slice.piece] = extent.offsetBytes;
        [[fallthrough]];
      default:
        operation.noteVerifier(slice.piece, extent.verifier);
    }
  }
}

ReplyOutcome ReplyRules::afterRead(Request& request, const ReplyHead& reply) {
  if (isParityGroup(request.chain)) return afterFragmentRead(request, reply);
  const bool replicated = request.replica.route != nullptr;
  if (auto wrong = verifyRead(request, reply); !wrong.empty()) {
    const bool again = ++request.badSums < kBadReadsMax;
    // Next time the server verifies, too, and says whether its disk or the network corrupts data.
    // It also sends a copy, which no write can change on the way.
    for (Slice& slice : request.slices) slice.flags |= kExtentVerify;
    const std::string name = name_.of(*request.channel);
    if (replicated && !again) {
      spdlog::warn("{}: read of {}; trying another copy", name, wrong);
      return moveRead(request, ReadMove::kChecksum, EIO);
    }
    request.replica.stays = replicated;  // the member repairs the block when it verifies it
    if (again)
      spdlog::warn("{}: read of {}; corrupted in transit or on disk, retrying", name, wrong);
    else
      spdlog::error("{}: read of {}; returning EIO", name, wrong);
    return {.error = EIO, .again = again};
  }
  for (size_t i = 0; i < request.slices.size(); ++i) {
    const bool missing = reply.extents[i].flags & kExtentMissing;
    if (missing && (request.slices[i].flags & kExtentMustExist))
      return replicated ? moveRead(request, ReadMove::kError, EIO) : ReplyOutcome{.error = EIO};
  }
  zeroWhatIsMissing(request, reply);
  return {};
}

// A fragment has an exact length, so missing bytes are never zeros.
ReplyOutcome ReplyRules::afterFragmentRead(Request& request, const ReplyHead& reply) {
  for (size_t i = 0; i < request.slices.size(); ++i) {
    const BulkExtent& extent = reply.extents[i];
    if ((extent.flags & kExtentMissing) != 0 || extent.lengthBytes != request.slices[i].lengthBytes)
      return {.error = EIO};
  }
  const std::string wrong = verifyRead(request, reply);
  if (wrong.empty()) return {};
  // The member repairs the block when it verifies it.
  for (Slice& slice : request.slices) slice.flags |= kExtentVerify;
  const bool again = ++request.badSums < kBadReadsMax;
  spdlog::warn("{}: read of {}; {}", name_.of(*request.channel), wrong,
               again ? "corrupted in transit or on disk, retrying" : "the fragment is unreadable");
  return {.error = EIO, .again = again};
}

// Every replica would deny the request as well, and the OST is not at fault.
ReplyOutcome ReplyRules::afterDenial(const Request& request, const SocketSecurity& security,
                                     bool canFetchGrants, bool renewed) {
  const bool readOnly = security.link.peer && security.link.own->key.readOnly;
  if (readOnly && request.isChange()) return {.error = EROFS};
  if (!security.needsGrants || !canFetchGrants) return {.error = EACCES};
  // A new session has other grants.
  if (request.grant != GrantStep::kFetched || renewed) return {.needsGrant = true};
  if (request.grantError != 0) return {.error = request.grantError};
  // The grant era may have risen again. The same grant proves a refusal only when it is repeated,
  // because a fetch can share a request from before the denial.
  constexpr uint32_t kEqualDenialsMax = 2;
  const bool isNew = request.sentGrants != request.deniedGrants;
  const bool writes = std::ranges::any_of(request.slices, [&](const Slice& slice) {
    return request.accessFor(slice) == auth::kGrantWrite;
  });
  if (writes && (isNew || request.equalDenials < kEqualDenialsMax)) return {.needsGrant = true};
  return {.error = EACCES};
}

ReplyOutcome ReplyRules::afterRefusal(Request& request, const BulkHeader& header) {
  if (request.replica.route != nullptr)
    if (auto outcome = refusedByMember(request, header)) return *outcome;
  switch (header.status) {
    case BulkStatus::kStaleChain:
      return {.again = true, .delay = kMapPoll};
    case BulkStatus::kRetry:
      return {.again = true, .delay = retryDelay(request.refusals++)};
    case BulkStatus::kBusy:
      return {.again = true, .congested = true};
    case BulkStatus::kBadSum: {
      if (request.operation->isUnwanted()) return {.error = EINTR};
      const bool again = request.op == BulkOp::kWrite && ++request.badSums < kBadWritesMax;
      spdlog::error("{}: the server reported a checksum mismatch in request {}; {}",
                    name_.of(*request.channel), request.id, again ? "resending" : "EIO");
      return {.error = EIO, .again = again};
    }
    default:
      return {.error = errnoOfReply(header)};
  }
}

// Returns nothing if the status means the same as for a single copy.
std::optional<ReplyOutcome> ReplyRules::refusedByMember(Request& request,
                                                        const BulkHeader& header) {
  if (isParityGroup(request.chain)) return refusedByHolder(request, header);
  const bool notReady =
      header.status == BulkStatus::kStaleChain || header.status == BulkStatus::kRetry;
  if (request.op == BulkOp::kRead) {
    if (notReady) return moveRead(request, ReadMove::kRefused, EIO);
    if (header.status != BulkStatus::kAskHead)
      return moveRead(request, ReadMove::kError, errnoOfReply(header));
    replicas_.referToHead(request, request.answeredAt);
    return ReplyOutcome{.again = true};
  }
  if (!notReady && header.status != BulkStatus::kAskHead) return std::nullopt;
  ChainRoute& route = *request.replica.route;
  if (route.head().epoch != request.replica.epoch) return ReplyOutcome{.again = true};
  if (request.isChange()) route.pause(request.replica.epoch, request.answeredAt);
  return ReplyOutcome{.again = true, .delay = retryDelay(request.refusals++)};
}

std::optional<ReplyOutcome> ReplyRules::refusedByHolder(Request& request,
                                                        const BulkHeader& header) {
  constexpr std::chrono::seconds kRefusedForMax{10};
  const ReplicaState& state = request.replica;
  const TimePoint now = request.answeredAt;
  if (header.status == BulkStatus::kIoError && request.op == BulkOp::kRead) {
    // The damage concerns one fragment. The OST has answered, so other reads need not avoid it.
    state.health->succeeded(state.routedAt, now, now - request.sentAt, request.there.disk);
    return ReplyOutcome{.error = EIO};
  }
  if (header.status != BulkStatus::kStaleChain && header.status != BulkStatus::kRetry)
    return std::nullopt;
  if (state.route->head().epoch != state.epoch) return ReplyOutcome{.again = true};
  // The member or this client may be about to get a newer row.
  if (!request.operation->attempt && now - request.started < kRefusedForMax)
    return ReplyOutcome{.again = true, .delay = retryDelay(request.refusals++)};
  replicas_.leave(request, ReadMove::kRefused, now);
  return ReplyOutcome{.error = EHOSTDOWN};
}

ReplyOutcome ReplyRules::moveRead(Request& request, ReadMove reason, int error) {
  if (replicas_.leave(request, reason, std::chrono::steady_clock::now())) return {.again = true};
  spdlog::error("{}: request {}: no copy of chain {} could be read; returning {}",
                name_.of(*request.channel), request.id, chainName(request.chain),
                std::strerror(error));
  return {.error = error};
}

}  // namespace trainfs::client
