#include "oss/parity/fragment_release.h"

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/task.h"
#include "oss/chain/marks.h"
#include "oss/chain/peer_message.h"
#include "oss/parity/checksum_table.h"
#include "oss/parity/group_member.h"
#include "oss/store/chain_board.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/types.h"

namespace trainfs::oss {

namespace {

// An error unless the holder has it sealed, and knows of no damage.
Task<PeerReply> askHolder(GroupMember& member, ChainEpoch& epoch, uint32_t holder,
                          PeerRequest request) {
  std::vector<GroupMember::Call> calls;
  calls.push_back({.ost = holder, .request = request});
  auto replies = co_await member.askAll(epoch, std::move(calls));
  PeerReply& reply = replies.front();
  if (reply.error == 0 && (!reply.exists() || reply.isDamaged())) reply.error = EIO;
  co_return std::move(reply);
}

// It compares stored checksums, so neither side reads more than the last block.
Task<bool> holderHasSameFragment(GroupMember& member, ChainEpoch& epoch, uint32_t holder,
                                 ObjectId fragment, uint64_t sizeBytes) {
  const uint64_t blocks = blocksOf(sizeBytes);
  for (uint64_t first = 0; first < blocks; first += kFragmentChecksumsMax) {
    const PeerRequest request{.op = PeerOp::kFragmentChecksums,
                              .flags = kPeerReleases,
                              .object = fragment,
                              .offsetBytes = first,
                              .lengthBytes = std::min(kFragmentChecksumsMax, blocks - first)};
    const PeerReply theirs = co_await askHolder(member, epoch, holder, request);
    if (theirs.error != 0 || theirs.sizeBytes != sizeBytes ||
        std::ranges::count(theirs.words, kUnknownChecksum) > 0)
      co_return false;
    const PeerReply own = co_await member.answer(epoch, request);
    if (own.error != 0 || !own.exists() || own.words != theirs.words) co_return false;
  }
  co_return blocks > 0;
}

// No serving member has a trace of it. K of them must have been rebuilt, or never have been new.
Task<bool> isEncodedObjectGone(GroupMember& member, ChainEpoch& epoch, ObjectId fragment) {
  std::vector<GroupMember::Call> calls;
  uint32_t witnesses = 0;  // a bit for each fragment
  for (const ChainMember& other : epoch.row.members) {
    if (!other.serves()) continue;
    if (!other.isNew) witnesses |= 1U << other.fragment;
    calls.push_back({.ost = other.ost,
                     .request = {.op = PeerOp::kFragmentChecksums,
                                 .object = fragmentId(fragment, other.fragment)}});
  }
  if (std::popcount(witnesses) < codeOf(epoch.row.id).data) co_return false;
  const auto replies = co_await member.askAll(epoch, std::move(calls));
  co_return std::ranges::all_of(replies, [](const PeerReply& reply) {
    return reply.error == 0 && !reply.exists() && !reply.isDamaged() &&
           reply.value != kFragmentIsBeingEncoded;
  });
}

}  // namespace

Task<bool> mayReleaseFragment(GroupMember& member, ChainEpoch& epoch, ObjectId fragment) {
  const auto number = fragmentOf(fragment);
  if (!number) co_return false;
  const auto own = co_await member.store.stat(fragment);
  if (own && !own->exists) co_return true;  // only its marks remain
  const ChainMember* holder = epoch.row.holderOf(*number);
  const auto sealed = member.isSealed(epoch.row.id, fragment);
  if (holder != nullptr && sealed && !*sealed) {
    // It may be unfinished, so it cannot be compared. But a repair, or an index that has lost the
    // seal, leaves a complete one like this.
    const PeerRequest request{
        .op = PeerOp::kFragmentChecksums, .flags = kPeerReleases, .object = fragment};
    const PeerReply theirs = co_await askHolder(member, epoch, holder->ost, request);
    if (theirs.error == 0 && !(own && theirs.sizeBytes < own->sizeBytes)) co_return true;
  } else if (holder != nullptr && own) {
    const bool isSame =
        co_await holderHasSameFragment(member, epoch, holder->ost, fragment, own->sizeBytes);
    if (isSame) co_return true;
  }
  co_return co_await isEncodedObjectGone(member, epoch, fragment);
}

Task<bool> restoreFragmentMarks(GroupMember& member, ChainEpoch& epoch) {
  const LocalChange running(epoch);
  for (std::optional<ObjectId> after = ObjectId{}; after;) {
    const auto listing = co_await member.listOthers(epoch, *after);
    if (!listing.isComplete || epoch.ended) co_return false;
    std::vector<ObjectId> fragments;
    for (const ObjectId& object : listing.page.objects)
      for (uint32_t i = 0; i < codeOf(epoch.row.id).fragments(); ++i)
        if (member.store.hasRecord(fragmentId(object, i)))
          fragments.push_back(fragmentId(object, i));
    const Status added = co_await member.marks.add(Mark::kObject, epoch.row.id, fragments);
    if (!added) co_return false;
    after = listing.page.last;
  }
  co_return true;
}

}  // namespace trainfs::oss
