#include "oss/parity/fragment_sources.h"

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstring>
#include <map>
#include <utility>

#include "parity/coder.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

FragmentSources::FragmentSources(GroupMember& member, ChainEpoch& epoch, ObjectId fragment)
    : member_(member),
      epoch_(epoch),
      fragment_(fragment),
      code_(codeOf(epoch.row.id)),
      recovery_(code_) {}

Task<std::vector<PeerReply>> FragmentSources::ask(const Holders& holders, PeerRequest request) {
  if (!epoch_.serves()) request.flags = kPeerResyncs;
  std::vector<GroupMember::Call> calls;
  for (const Holder& holder : holders) {
    request.object = fragmentId(fragment_, holder.fragment);
    calls.push_back({.ost = holder.ost, .request = request});
  }
  auto replies = co_await member_.askAll(epoch_, std::move(calls));
  const auto now = std::chrono::steady_clock::now();
  for (size_t i = 0; i < replies.size(); ++i) {
    const PeerReply& reply = replies[i];
    // A fragment that has gone since find() is being destroyed or repaired.
    const bool hasGone = reply.error == 0 && !reply.exists() && shape_.has_value();
    if (hasGone || (reply.error != 0 && reply.error != EIO)) silent_ |= 1U << holders[i].fragment;
    if (reply.data.empty() || isOwn(holders[i])) continue;
    readBytes_ += reply.data.size();
    const auto pause = std::max(reply.pause, member_.board.pace(reply.data.size()));
    if (now + pause > pausedUntil_) pausedUntil_ = now + pause;
  }
  co_return replies;
}

Task<> FragmentSources::pace() {
  const auto left = pausedUntil_ - std::chrono::steady_clock::now();
  return sleepIn(member_.reactor, epoch_,
                 std::chrono::duration_cast<std::chrono::microseconds>(left));
}

uint64_t FragmentSources::takeReadBytes() {
  return std::exchange(readBytes_, 0);
}

bool FragmentSources::includesOwn() const {
  return std::ranges::any_of(holders_, [this](const Holder& holder) { return isOwn(holder); });
}

Task<Status> FragmentSources::find(bool withOwn) {
  shape_.reset();
  holders_.clear();
  silent_ = 0;
  Holders asked;
  for (const ChainMember& member : epoch_.row.members) {
    const Holder holder{.ost = member.ost, .fragment = member.fragment};
    if (isOwn(holder) ? withOwn : member.serves())
      asked.push_back(holder);
    else if (!isOwn(holder) && member.complete)
      silent_ |= 1U << member.fragment;
  }
  std::ranges::sort(asked, {}, &Holder::fragment);
  const PeerRequest request{.op = PeerOp::kFragmentChecksums};
  const auto replies = co_await ask(asked, request);
  isBeingEncoded_ = std::ranges::any_of(replies, [](const PeerReply& reply) {
    return reply.error == 0 && !reply.exists() && reply.value == kFragmentIsBeingEncoded;
  });

  std::vector<std::optional<FragmentShape>> shapes(asked.size());
  std::map<uint64_t, uint32_t> votes;  // by the number of rows: a bit for each fragment
  std::optional<FragmentShape> best, ofSameFragment;
  uint32_t bestVotes = 0;
  for (size_t i = 0; i < asked.size(); ++i) {
    if (replies[i].error != 0 || !replies[i].exists()) continue;
    shapes[i] = FragmentShape::ofFragment(code_, asked[i].fragment, replies[i].sizeBytes);
    if (!shapes[i]) continue;
    uint32_t& agreeing = votes[shapes[i]->rows()];
    agreeing |= 1U << asked[i].fragment;
    if (std::popcount(agreeing) > std::popcount(bestVotes)) {
      best = shapes[i];
      bestVotes = agreeing;
    }
    if (asked[i].fragment == epoch_.fragment && (!ofSameFragment || isOwn(asked[i])))
      ofSameFragment = shapes[i];
  }
  isConfirmed_ = std::popcount(bestVotes) >= code_.data;
  shape_ = isConfirmed_ ? best : ofSameFragment;
  if (!shape_) {
    const bool mayExist = ((silent_ >> epoch_.fragment) & 1U) != 0 ||
                          std::popcount(bestVotes | silent_) >= code_.data;
    co_return Errno(mayExist ? EAGAIN : ENOENT);
  }
  for (size_t i = 0; i < asked.size(); ++i)
    if (shapes[i] == shape_) holders_.push_back(asked[i]);
  co_return Done{};
}

Task<std::vector<FetchedBlocks>> FragmentSources::fetch(const Holders& holders, uint64_t first,
                                                        BlockMask wanted) {
  const PeerRequest request{
      .op = PeerOp::kFetchFragment, .offsetBytes = first, .lengthBytes = wanted};
  auto replies = co_await ask(holders, request);
  std::vector<FetchedBlocks> fetched(holders.size());
  for (size_t i = 0; i < holders.size(); ++i) {
    if (replies[i].error != 0) continue;
    if (auto blocks = FetchedBlocks::of(std::move(replies[i])))
      fetched[i] = std::move(*blocks);
    else
      silent_ |= 1U << holders[i].fragment;  // corrupt in transit
  }
  co_return fetched;
}

// ---- checksums ----

Task<> FragmentSources::addStoredChecksums(ChecksumTable& stored) {
  Holders holders = holders_;
  std::erase_if(holders, [this](const Holder& holder) { return holder.fragment >= code_.data; });
  const BlockRange blocks = stored.blocks();
  for (uint64_t first = blocks.first; first < blocks.end; first += kFragmentChecksumsMax) {
    const uint64_t count = std::min(kFragmentChecksumsMax, blocks.end - first);
    const PeerRequest request{
        .op = PeerOp::kFragmentChecksums, .offsetBytes = first, .lengthBytes = count};
    const auto replies = co_await ask(holders, request);
    for (size_t i = 0; i < holders.size(); ++i) {
      if (replies[i].error != 0 || replies[i].words.size() != count) continue;
      for (uint64_t block = 0; block < count; ++block)
        stored.at(first + block)[holders[i].fragment] = replies[i].words[block];
    }
  }
}

// Holes are skipped on the word of this table, so it does not rest on a single witness.
Task<ChecksumTable> FragmentSources::table(BlockRange segment) {
  Holders holders = holders_;
  std::erase_if(holders, [this](const Holder& holder) { return holder.fragment < code_.data; });
  ChecksumTable stored(code_, segment);
  const uint64_t bytes = stored.words().size_bytes(), blocks = blocksOf(bytes);
  const auto fetched =
      co_await fetch(holders, shape().tableOffset(segment.first) / kBlockBytes, (1U << blocks) - 1);
  std::vector<ChecksumTable> tables(fetched.size(), stored);
  for (size_t i = 0; i < fetched.size(); ++i) {
    const auto memory = std::as_writable_bytes(tables[i].words());
    for (uint64_t at = 0; at < bytes; at += kBlockBytes)
      if (const std::byte* block = fetched[i].at(at / kBlockBytes))
        std::memcpy(&memory[at], block, std::min(kBlockBytes, bytes - at));
  }
  if (ChecksumTable::areUnanimous(tables)) co_return std::move(tables.front());
  co_await addStoredChecksums(stored);
  co_return ChecksumTable::merge(tables, std::move(stored));
}

// ---- blocks ----

Task<BlockMask> FragmentSources::copy(const ChecksumTable& table, uint64_t first, BlockMask wanted,
                                      std::span<std::byte> window) {
  Holders same = holders_;
  std::erase_if(same, [this](const Holder& holder) {
    return holder.fragment != epoch_.fragment || isOwn(holder);
  });
  if (same.empty()) co_return 0;
  const auto fetched = co_await fetch(same, first, wanted);
  BlockMask copied = 0;
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
    const std::byte* block = fetched.front().at(i);
    if (!hasBlock(wanted, i) || block == nullptr) continue;
    const uint64_t expected =
        epoch_.fragment < code_.data ? table.at(first + i)[epoch_.fragment] : kUnknownChecksum;
    if (expected != kUnknownChecksum && expected != parity::contentChecksum(block)) continue;
    std::memcpy(&window[i * kBlockBytes], block, kBlockBytes);
    copied |= 1U << i;
  }
  co_return copied;
}

bool FragmentSources::decode(const Fetched& fetched, std::span<const uint64_t> checksums,
                             uint64_t index, std::byte* block) {
  std::array<const std::byte*, kFragmentsMax> have{};
  std::array<std::byte*, kFragmentsMax> wanted{};
  for (uint32_t i = 0; i < code_.fragments(); ++i) {
    if (i == epoch_.fragment)
      wanted.at(i) = block;
    else if (i < code_.data && checksums[i] == kNoDataChecksum)
      have.at(i) = blockOfZeros().data();
    else
      have.at(i) = fetched.at(i).at(index);
  }
  return recovery_.recover(std::span(have).first(code_.fragments()), checksums,
                           std::span(wanted).first(code_.fragments()));
}

// It reads K other fragments, and the rest only for the blocks that those do not give.
Task<BlockMask> FragmentSources::recover(const ChecksumTable& table, uint64_t first,
                                         BlockMask wanted, std::span<std::byte> window) {
  BlockMask got = co_await copy(table, first, wanted, window);
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i)
    if (hasBlock(wanted, i) && !table.isKnown(first + i)) wanted &= ~(1U << i);
  std::array<Holders, 2> rounds;
  uint32_t chosen = 0;
  for (const Holder& holder : holders_) {
    if (holder.fragment == epoch_.fragment) continue;
    const bool isFirst = rounds[0].size() < code_.data && ((chosen >> holder.fragment) & 1U) == 0;
    chosen |= 1U << holder.fragment;
    rounds.at(isFirst ? 0 : 1).push_back(holder);
  }
  Fetched fetched;
  for (const Holders& holders : rounds) {
    const BlockMask missing = wanted & ~got;
    if (missing == 0) break;
    auto blocks = co_await fetch(holders, first, missing);
    for (size_t i = 0; i < holders.size(); ++i) {
      // Of two members with one fragment, the second must not hide a block of the first.
      FetchedBlocks& kept = fetched.at(holders[i].fragment);
      if (kept.at(std::countr_zero(missing)) == nullptr) kept = std::move(blocks[i]);
    }
    for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i)
      if (hasBlock(missing, i) && decode(fetched, table.at(first + i), i, &window[i * kBlockBytes]))
        got |= 1U << i;
  }
  co_return got;
}

}  // namespace trainfs::oss
