// How MoveService encodes a file. See docs/design/parity.md.
#include <algorithm>
#include <cerrno>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "mds/cluster/placement/choices.h"
#include "mds/coordination/sizes/fragment_stats.h"
#include "mds/maintenance/relocation/move_service.h"
#include "mds/maintenance/relocation/redundancy.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/encodings.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/shares.h"
#include "striping/encoding.h"
#include "striping/layout.h"
#include "striping/placement.h"
#include "striping/pools.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kFragmentCheckTimeout = 10 * kj::SECONDS;
// How often a swap is tried while the file keeps getting or losing clones.
constexpr int kEncodedSwapsMax = 4;
// While replaced objects wait for a checkpoint, encoding leaves this part of an OST to the writers.
constexpr uint64_t kEncodingHeadroomDivisor = 20;

Refusal checkEncodingSource(const View& view, const Node& file, ParityCode code,
                            const std::string& pool) {
  const Layout source = file.layout();
  if (source.code == code && source.components.back().pool == pool)
    return {EALREADY, "it is encoded as " + codeName(code) + " already"};
  if (isChanging(view, file.attributes.inode))
    return {ETXTBSY, "it is open for writing; encode it after it has been closed"};
  if (file.attributes.sizeBytes < kEncodedFileBytesMin)
    return {EDOM, fmt::format("it is smaller than {} MiB, so it keeps its copies",
                              kEncodedFileBytesMin / kMiB)};
  return {};
}

bool leavesHeadroom(const Layout& target, uint64_t usedBytes, const OstTable& osts) {
  const auto& groups = target.components.back().chains;
  std::map<uint32_t, uint64_t> neededBytes;
  for (const ChainId group : groups) {
    const ChainRow* row = osts.chain(group);
    if (row == nullptr) continue;
    for (const ChainMember& member : row->members)
      neededBytes[member.ost] += bytesPerMember(group, usedBytes / groups.size());
  }
  return std::ranges::all_of(neededBytes, [&](const auto& need) {
    const Ost* ost = osts.find(need.first);
    return ost == nullptr || ost->space.availableBytes >=
                                 need.second + (ost->space.totalBytes / kEncodingHeadroomDivisor);
  });
}

// EHOSTDOWN: some fragment has no member that replies. EIO: a member lacks its fragment.
kj::Promise<int> confirmGroup(OstTable& osts, kj::Timer& timer, const Layout& target, ChainId group,
                              std::vector<ObjectId> objects) {
  const ChainRow* row = osts.chain(group);
  if (row == nullptr || !row->isRedundant()) co_return EHOSTDOWN;
  const auto members = co_await statFragments(osts, timer, *row, objects, kFragmentCheckTimeout);
  for (const MemberFragments& member : members) {
    if (member.found.empty()) co_return EHOSTDOWN;
    for (const auto& fragment : member.found) {
      const auto flaw = flawOfFragment(fragment, target.code,
                                       striping::encodedObjectBytes(target, fragment.object));
      if (flaw.empty()) continue;
      spdlog::warn("not installing the encoded layout of inode {:#x}: fragment {} {} on OST {}",
                   fragment.object.inode.value, objectIdHex(fragment.object), flaw, member.ost);
      co_return EIO;
    }
  }
  co_return 0;
}

// The members are a second witness, beside the mover, before the replicas become garbage.
kj::Promise<int> confirmFragments(OstTable& osts, kj::Timer& timer, InodeId inode,
                                  const Layout& target) {
  std::map<ChainId, std::vector<ObjectId>> byGroup;
  for (const auto& placed : striping::objectsOf(inode, target, false))
    byGroup[placed.chain].push_back(placed.object);
  auto calls = kj::heapArrayBuilder<kj::Promise<int>>(byGroup.size());
  for (auto& [group, objects] : byGroup)
    calls.add(confirmGroup(osts, timer, target, group, std::move(objects)));
  const auto errors = co_await kj::joinPromises(calls.finish());
  for (const int error : errors)
    if (error != 0) co_return error;
  co_return 0;
}

// After a failover, an OST that has yet to find the new leader is not down.
bool awaitsMembers(const OstTable& osts, const Layout& target) {
  return std::ranges::any_of(target.components.back().chains, [&](ChainId group) {
    const ChainRow* row = osts.chain(group);
    return row != nullptr && std::ranges::any_of(row->members, [&](const ChainMember& member) {
             const Ost* ost = osts.find(member.ost);
             return ost != nullptr && ost->awaited;
           });
  });
}

}  // namespace

Refusal MoveService::chooseEncodedTarget(MoveRequest& request, const Node& file) {
  const ParityCode code = request.encodeAs;
  if (parts_.osts.map().featureLevel < kLevelParity)
    return {EOPNOTSUPP, "erasure coding needs feature level 18; run `tfs upgrade`"};
  if (!code.isValid()) return {EINVAL, "the erasure code is not valid"};
  const Layout source = file.layout();
  const auto& shape = request.target.components.empty() ? source : request.target;
  if (shape.components.empty()) return {EINVAL, "the file has no layout"};
  const std::string pool = shape.components.back().pool;
  if (auto refusal = checkEncodingSource(*parts_.store.snapshot(), file, code, pool);
      refusal.error != 0)
    return refusal;

  const Attributes& attributes = file.attributes;
  Layout target = striping::encodingTarget(source, code, attributes.sizeBytes, pool);
  if (auto wrong = striping::checkPools({.components = {target.components.back()}},
                                        parts_.osts.config().pools);
      !wrong.empty())
    return {EINVAL, std::move(wrong)};
  if (auto admitted = parts_.choices.admitCode(code, pool); admitted.error != 0)
    return {admitted.error, std::move(admitted.message)};
  const PlacementWish wish{.node = request.node,
                           .rack = request.rack,
                           .sizeBytes = std::min(attributes.sizeBytes, attributes.usedBytes),
                           .dryRun = request.dryRun,
                           .file = attributes.inode};
  auto placed = parts_.choices.placeEncoded(target.components.back(), code, wish);
  if (placed.error != 0) return {placed.error, std::move(placed.message)};
  target.components.back().pool = std::move(placed.pool);
  striping::setChains(target.components.back(), std::move(placed.chains));
  if (auto wrong = striping::checkLayout(target); !wrong.empty()) return {EINVAL, std::move(wrong)};

  if (parts_.store.snapshot()->hasAny(kReplacedPrefix) &&
      !leavesHeadroom(target, wish.sizeBytes, parts_.osts))
    return {ENOSPC,
            "the OSTs are nearly full, and keep the copies of moved files until the next recovery "
            "checkpoint; try again after that"};
  std::vector<InodeId> followers;
  auto refusal =
      findFollowers(file, target, request.withClones, request.byAdministrator, followers);
  request.target = std::move(target);
  return refusal;
}

// A holder that stayed behind would keep the replicas, so the encoding would only add space.
Refusal MoveService::findFollowers(const Node& file, const Layout& target, bool withClones,
                                   bool byAdministrator, std::vector<InodeId>& followers) const {
  const Layout source = file.layout();
  auto others = holdersToEncode(*parts_.store.snapshot(), file.attributes.inode, source);
  const int error = others.errnoOrZero();
  if (others && others->empty()) return {};
  if (!withClones)
    return {EMLINK,
            "snapshots, clones or files in the trash share its data and would keep the copies; "
            "only root on a mount without a restricted key can encode them together"};
  if (error == EMLINK)
    return {EMLINK, fmt::format("more than {} files in the trash share its data; empty the trash",
                                kKeptHoldersEncodedMax)};
  if (error == EBUSY) return {EBUSY, "a file that shares its data is being changed; try later"};
  if (error != 0) return {error, "a file that shares its data is corrupt; run `tfs fsck`"};
  if (losesCopies(source, target, file.attributes.sizeBytes, parts_.choices) ||
      (byAdministrator && isWeaker(source, target, parts_.choices, parts_.osts)))
    return {EMLINK,
            "snapshots, clones or files in the trash share its data, and the parity groups would "
            "protect them less well; choose a pool with as many racks as the copies have"};
  followers = *std::move(others);
  return {};
}

kj::Promise<int> MoveService::commitEncoded(MoveCommit request, Layout target) {
  const MoveId id = request.id;
  const auto deadline = parts_.timer.now() + kFragmentCheckTimeout;
  while (awaitsMembers(parts_.osts, target) && parts_.timer.now() < deadline)
    co_await parts_.osts.changed().exclusiveJoin(parts_.timer.atTime(deadline));
  int error = co_await confirmFragments(parts_.osts, parts_.timer, id.inode, target);
  if (error == 0) error = EAGAIN;
  for (int swaps = 0; error == EAGAIN && swaps < kEncodedSwapsMax; ++swaps) {
    const auto file = loadNode(*parts_.store.snapshot(), id.inode);
    if (!file || !findMove(*parts_.store.snapshot(), id.inode, id.session, id.token)) {
      error = ECANCELED;
      break;
    }
    SwapSharedOp op{.swap = {id.inode, id.token, request.exists}};
    error =
        findFollowers(*file, target, request.withClones, request.byAdministrator, op.clones).error;
    if (error != 0) break;
    auto moved = holdersOf(*parts_.store.snapshot(), id.inode, file->layout());
    if (moved.empty()) moved.push_back(id.inode);
    error = co_await swapShared(std::move(op), std::move(moved), id.session, kMdsItself);
  }
  // A repetition of this request may have been faster.
  const auto file = loadNode(*parts_.store.snapshot(), id.inode);
  if (file && file->layout().isEncoded() && file->layout().generation == target.generation &&
      file->layout().source == kNoInode)
    co_return 0;
  co_return error == EAGAIN ? EBUSY : error;
}

}  // namespace trainfs::mds
