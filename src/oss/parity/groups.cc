// The requests. groups_upkeep.cc has the work in the background.
#include "oss/parity/groups.h"

#include <cerrno>

#include "oss/parity/fragment_comparison.h"
#include "oss/parity/fragment_repair.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr BlockRange kNoFragmentBlocks{.first = 0, .end = 0};

}  // namespace

ChainEpochPtr Groups::find(ChainId group) {
  refresh();
  const auto found = groups_.find(group);
  return found == groups_.end() ? nullptr : found->second;
}

// The lease comes first: the rows of a registration are applied before its lease begins.
Result<ChainEpochPtr> Groups::findServed(ChainId group, const ObjectId& fragment) {
  if (!member_.lease.holds()) return Errno(EAGAIN);
  ChainEpochPtr epoch = find(group);
  if (!epoch || !epoch->serves() || epoch->retired || fragmentOf(fragment) != epoch->fragment)
    return Errno(ESTALE);
  return epoch;
}

// The index may also have groups that MDT0 does not list.
Result<std::optional<ChainId>> Groups::groupOf(const ObjectId& fragment) {
  refresh();
  for (const auto& [group, epoch] : groups_) {
    if (fragmentOf(fragment) != epoch->fragment) continue;
    const auto has = member_.marks.has(Mark::kObject, group, fragment);
    if (!has) return has.error();
    if (*has) return std::optional(group);
  }
  ObjectIndex::Reader reader(member_.index);
  const auto all = ChainMarks::chains(reader);
  if (!all) return all.error();
  for (const ChainId group : *all) {
    if (!isParityGroup(group)) continue;
    for (const Mark mark : {Mark::kObject, Mark::kSealed}) {
      const auto has = member_.marks.has(mark, group, fragment);
      if (!has) return has.error();
      if (*has) return std::optional(group);
    }
  }
  return std::optional<ChainId>();
}

// ---- reads ----

Status Groups::checkSealed(ChainId group, const ObjectId& fragment) {
  const auto sealed = member_.isSealed(group, fragment);
  if (!sealed) return sealed.error();
  if (!*sealed) return Errno(EIO);
  return Done{};
}

// A repair unseals a fragment before it changes it, so the seal is checked after the read too.
template <typename Read, typename IsWhole>
std::invoke_result_t<Read> Groups::readSealed(ChainId group, ObjectId fragment, BlockRange blocks,
                                              Read read, IsWhole isWhole) {
  if (const auto epoch = findServed(group, fragment); !epoch) co_return epoch.error();
  Status status = checkSealed(group, fragment);
  if (status) {
    auto result = co_await read();
    status = result ? checkSealed(group, fragment) : Status(result.error());
    if (status && isWhole(*result)) co_return result;
    if (status) status = Errno(EIO);
  }
  if (status.error() == Errno(EIO)) wantRepair(group, fragment, blocks);
  co_return status.error();
}

Task<Result<ObjectStore::Slice>> Groups::read(ChainId group, ObjectId fragment, FileRange range,
                                              std::span<std::byte> room,
                                              ObjectStore::Reading reading) {
  const BlockRange blocks{.first = range.offsetBytes / kBlockBytes,
                          .end = blocksOf(range.endBytes())};
  return readSealed(
      group, fragment, blocks,
      [=, this] { return member_.store.read(fragment, range, room, reading); },
      [=, this](const ObjectStore::Slice& slice) {
        // The client knows the length, so the fragment may have the wrong one.
        if (slice.lengthBytes() < range.lengthBytes) wantRepair(group, fragment, kNoFragmentBlocks);
        return !slice.missing;
      });
}

Task<Result<ObjectStore::Place>> Groups::seek(ChainId group, ObjectId fragment,
                                              uint64_t offsetBytes, Sought sought) {
  return readSealed(
      group, fragment, kNoFragmentBlocks,
      [=, this] { return member_.store.seek(fragment, offsetBytes, sought); },
      [](const ObjectStore::Place& place) { return place.exists; });
}

Task<Result<std::vector<uint64_t>>> Groups::contentChecksums(ChainId group, ObjectId fragment,
                                                             BlockRange blocks) {
  return readSealed(
      group, fragment, blocks,
      [=, this] { return member_.store.confirmedChecksums(fragment, blocks); },
      [](const std::vector<uint64_t>& values) { return !values.empty(); });
}

Task<Result<ObjectStore::Figures>> Groups::stat(ChainId group, ObjectId fragment) {
  const auto figures = co_await describe(ChainRef{.chain = group}, fragment);
  if (figures && figures->unsealed) co_return ObjectStore::Figures{};
  co_return figures;
}

Task<Result<ObjectStore::Figures>> Groups::describe(std::optional<ChainRef> ref,
                                                    ObjectId fragment) {
  if (ref)
    if (const auto epoch = findServed(ref->chain, fragment); !epoch) co_return epoch.error();
  auto figures = co_await member_.store.stat(fragment);
  if (!ref && figures && !figures->exists) co_return figures;
  const auto group = ref ? Result<std::optional<ChainId>>(ref->chain) : groupOf(fragment);
  if (!group) co_return group.error();
  const auto sealed = *group ? member_.isSealed(**group, fragment) : Result<bool>(false);
  if (!sealed) co_return sealed.error();
  if (*sealed && (figures ? !figures->exists : figures.error() == Errno(EIO)))
    wantRepair(**group, fragment, kNoFragmentBlocks);
  if (figures) figures->unsealed = figures->exists && !*sealed;
  co_return figures;
}

// ---- changes ----

Status Groups::checkWritable(ChainId group, const ObjectId& fragment) {
  const auto sealed = member_.isSealed(group, fragment);
  const auto underRepair = member_.isUnderRepair(group, fragment);
  if (sealed && !*sealed && underRepair && !*underRepair) return Done{};
  spdlog::warn("{}: group {}: refused to change fragment {}, which is sealed or being rebuilt",
               member_.name, chainName(group), objectIdHex(fragment));
  return Errno(EIO);
}

Task<Status> Groups::write(ChainId group, ObjectId fragment, uint64_t offsetBytes,
                           std::span<const std::byte> data, const uint64_t* pieceSums,
                           Admission caller) {
  const auto found = findServed(group, fragment);
  if (!found) co_return found.error();
  if (offsetBytes + data.size() > kReplicaBytesMax) co_return Errno(EFBIG);
  // Also before the lock, which a repair may hold for long.
  if (auto status = checkWritable(group, fragment); !status) co_return status;
  const GroupMember::Pin gate(member_, fragment);
  const auto hold = co_await gate->locks.take(RangeLocks::Mode::kRead, {});
  const LocalChange running(**found);
  if ((*found)->ended || !caller.holds()) co_return Errno(EAGAIN);
  if (auto status = checkWritable(group, fragment); !status) co_return status;
  if (auto status = co_await member_.marks.open(group, fragment); !status) co_return status;
  co_return co_await member_.store.write(fragment, offsetBytes, data, pieceSums, caller,
                                         ObjectStore::Writing::kStreamed);
}

// A rebuild lists the objects only in a later epoch, which waits for the seals of this one.
Task<Status> Groups::seal(ChainRef ref, ObjectId fragment, Admission caller) {
  const auto found = findServed(ref.chain, fragment);
  if (!found) co_return found.error();
  ChainEpoch& epoch = **found;
  if (checkSealed(ref.chain, fragment)) co_return Done{};
  if (auto status = checkWritable(ref.chain, fragment); !status) co_return status;
  const GroupMember::Pin gate(member_, fragment);
  const auto hold = co_await gate->locks.take(RangeLocks::Mode::kChange, {});
  if (checkSealed(ref.chain, fragment)) co_return Done{};
  if (auto status = checkWritable(ref.chain, fragment); !status) co_return status;
  const LocalChange running(epoch);
  if (epoch.ended || epoch.row.epoch != ref.epoch) co_return Errno(ESTALE);
  if (!caller.holds()) co_return Errno(EAGAIN);
  const auto figures = co_await member_.store.stat(fragment);
  if (!figures) co_return figures.error();
  const bool isWritable = epoch.row.isWritable();
  if (isWritable &&
      FragmentShape::ofFragment(codeOf(ref.chain), epoch.fragment, figures->sizeBytes))
    co_return co_await member_.seal(ref.chain, fragment);
  spdlog::warn("{}: group {}: cannot seal fragment {} of {} bytes: {}", member_.name,
               chainName(ref.chain), objectIdHex(fragment), figures->sizeBytes,
               isWritable ? "no fragment has that length" : "a member is down or being replaced");
  co_return Errno(EIO);
}

Task<Status> Groups::destroy(std::optional<ChainRef> ref, ObjectId fragment, Admission caller) {
  if (!ref) {
    const auto group = groupOf(fragment);
    if (!group) co_return group.error();
    co_return co_await member_.destroy(*group, fragment);
  }
  if (!member_.lease.holds() || !caller.holds()) co_return Errno(EAGAIN);
  const ChainEpochPtr epoch = find(ref->chain);
  if (!epoch || epoch->row.epoch != ref->epoch || !epoch->getsChanges()) co_return Errno(ESTALE);
  if (fragmentOf(fragment) != epoch->fragment) co_return Errno(EINVAL);
  // The listings of a later epoch wait for it.
  const LocalChange running(*epoch);
  if (epoch->ended) co_return Errno(ESTALE);
  co_return co_await member_.destroy(ref->chain, fragment);
}

// ---- other members ----

Task<PeerReply> Groups::serve(PeerRequest request) {
  if (!member_.lease.holds()) co_return PeerReply{.error = EAGAIN};
  const ChainEpochPtr epoch = find(request.chain);
  if (!epoch || epoch->row.epoch < request.epoch) co_return PeerReply{.error = EAGAIN};
  const bool lists = request.op == PeerOp::kListFragments;
  // An OST offers whatever it still has from an earlier membership.
  const bool isEarlier = isOfEarlierMembership(*epoch, request.object);
  const bool answers =
      lists ? epoch->serves() && epoch->row.epoch == request.epoch : isEarlier || epoch->serves();
  if (epoch->row.verifier != request.verifier || epoch->retired || !answers)
    co_return PeerReply{.error = ESTALE};
  // The sender may have an older list of this server's ports.
  if (lists ? !epoch->isQuiet()
            : workerOf(request.object, member_.share.count) != member_.share.number)
    co_return PeerReply{.error = EAGAIN};
  PeerReply reply = co_await member_.answer(*epoch, request);
  // The sender may have the blocks that are missing here.
  if ((request.flags & kPeerReleases) != 0 && reply.exists() && reply.isDamaged() && !isEarlier)
    wantWholeRepair(request.chain, request.object);
  // Otherwise only a rebuild starts repairs here. Two repairs could start each other for ever.
  if ((request.flags & kPeerResyncs) == 0 || lists) co_return reply;
  const bool fetches = request.op == PeerOp::kFetchFragment && reply.exists();
  if (!isEarlier &&
      (reply.error == EIO || (fetches && answeredBlocks(reply) != request.lengthBytes)))
    wantRepair(request.chain, request.object,
               {.first = request.offsetBytes, .end = request.offsetBytes + kFragmentWindowBlocks});
  member_.board.statistics.resyncSentBytes += reply.data.size();
  reply.pause = member_.board.pace(reply.data.size());
  co_return reply;
}

// ---- the scrubber ----

std::optional<ChainId> Groups::groupOfSealed(const ObjectId& fragment) {
  const auto group = groupOf(fragment);
  if (!group || !*group || !checkSealed(**group, fragment)) return std::nullopt;
  const ChainEpochPtr epoch = find(**group);
  if (epoch && isOfEarlierMembership(*epoch, fragment)) return std::nullopt;
  return *group;
}

Task<Result<bool>> Groups::repair(ChainId group, ObjectId fragment,
                                  std::vector<BlockRange> ranges) {
  const auto epoch = findServed(group, fragment);
  if (!epoch) co_return epoch.error();
  OwnFragment own(member_, **epoch, fragment);
  FragmentRepair work(own);
  co_return co_await work.run(std::move(ranges));
}

Task<Result<bool>> Groups::compare(ChainId group, ObjectId fragment) {
  const auto epoch = findServed(group, fragment);
  if (!epoch) co_return epoch.error();
  OwnFragment own(member_, **epoch, fragment);
  FragmentComparison work(own);
  co_return co_await work.run();
}

Task<Result<ChainMarks::Page>> Groups::findMissing(ChainId group, ObjectId after) {
  const ChainEpochPtr epoch = find(group);
  if (!epoch || !epoch->serves() || epoch->ended) co_return Errno(ESTALE);
  auto listing = co_await member_.listOthers(*epoch, after);
  if (epoch->ended) co_return Errno(ESTALE);
  for (ObjectId& object : listing.page.objects) object = fragmentId(object, epoch->fragment);
  // The scrubber has visited those that have a record or a file.
  std::erase_if(listing.page.objects, [&](const ObjectId& fragment) {
    return checkSealed(group, fragment).ok() &&
           (member_.store.hasRecord(fragment) || member_.store.hasFile(fragment));
  });
  co_return std::move(listing.page);
}

}  // namespace trainfs::oss
