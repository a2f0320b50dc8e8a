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

namespace {

// For each segment. Each costs a read of one block from all fragments.
constexpr size_t kFailedAppealsMax = 16;

}  // namespace

FragmentSources::FragmentSources(GroupMember& member, ChainEpoch& epoch, ObjectId fragment)
    : member_(member),
      epoch_(epoch),
      fragment_(fragment),
      code_(codeOf(epoch.row.id)),
      recovery_(code_) {}

Task<std::vector<PeerReply>> FragmentSources::ask(const Holders& holders, PeerRequest request) {
  if (!epoch_.serves()) request.flags |= kPeerResyncs;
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
    if (!holders[i].isFormer && (hasGone || (reply.error != 0 && reply.error != EIO)))
      silent_ |= 1U << holders[i].fragment;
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

bool FragmentSources::includesAll() const {
  uint32_t fragments = 0;
  for (const Holder& holder : holders_) fragments |= 1U << holder.fragment;
  return std::cmp_equal(std::popcount(fragments), code_.fragments());
}

Task<Status> FragmentSources::find(bool withOwn, uint64_t fileBytes) {
  shape_.reset();
  holders_.clear();
  former_.reset();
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

  const std::vector<Witness> witnesses = witnessesOf(asked, replies);
  const uint32_t agreeing = chooseShape(witnesses);
  // Former members alone must not bring back an object that has been destroyed.
  if (!shape_ && !witnesses.empty()) {
    co_await findFormer();
    std::vector<Witness> all = witnesses;
    all.insert(all.end(), former_->begin(), former_->end());
    chooseShape(all);
    const auto own = FragmentShape::ofFragment(code_, epoch_.fragment, fileBytes);
    if (!shape_ && own && silent_ == 0) {
      all.push_back({.holder = {.fragment = epoch_.fragment}, .shape = *own});
      chooseShape(all);
      const bool hasTable = std::ranges::any_of(all, [&](const Witness& witness) {
        return witness.holder.fragment >= code_.data && witness.shape == *own;
      });
      if (!isConfirmed_ && !(epoch_.fragment < code_.data && hasTable)) shape_.reset();
    }
  }
  if (!shape_) {
    const bool mayExist =
        ((silent_ >> epoch_.fragment) & 1U) != 0 || std::popcount(agreeing | silent_) >= code_.data;
    co_return Errno(mayExist ? EAGAIN : ENOENT);
  }
  for (const Witness& witness : witnesses)
    if (witness.shape == shape_) holders_.push_back(witness.holder);
  co_return Done{};
}

std::vector<FragmentSources::Witness> FragmentSources::witnessesOf(
    const Holders& asked, const std::vector<PeerReply>& replies) const {
  std::vector<Witness> witnesses;
  for (size_t i = 0; i < asked.size(); ++i) {
    if (replies[i].error != 0 || !replies[i].exists()) continue;
    if (const auto shape =
            FragmentShape::ofFragment(code_, asked[i].fragment, replies[i].sizeBytes))
      witnesses.push_back({.holder = asked[i], .shape = *shape});
  }
  return witnesses;
}

// Returns a bit for each fragment of the largest set that agrees.
uint32_t FragmentSources::chooseShape(const std::vector<Witness>& witnesses) {
  std::map<uint64_t, uint32_t> votes;  // by the number of rows: a bit for each fragment
  std::optional<FragmentShape> best, ofSameFragment;
  uint32_t bestVotes = 0;
  for (const auto& [holder, shape] : witnesses) {
    uint32_t& agreeing = votes[shape.rows()];
    agreeing |= 1U << holder.fragment;
    if (std::popcount(agreeing) > std::popcount(bestVotes)) {
      best = shape;
      bestVotes = agreeing;
    }
    if (holder.fragment == epoch_.fragment && (!ofSameFragment || isOwn(holder)))
      ofSameFragment = shape;
  }
  isConfirmed_ = std::popcount(bestVotes) >= code_.data;
  shape_ = isConfirmed_ ? best : ofSameFragment;
  return bestVotes;
}

// The row does not say which fragments they had, or which members have joined again with another
// fragment.
FragmentSources::Holders FragmentSources::possibleFormer() const {
  Holders asked;
  for (const uint32_t ost : epoch_.row.former)
    for (uint32_t i = 0; i < code_.fragments(); ++i)
      asked.push_back({.ost = ost, .fragment = i, .isFormer = true});
  for (const ChainMember& member : epoch_.row.members)
    for (uint32_t i = 0; member.getsChanges() && i < code_.fragments(); ++i)
      if (i != member.fragment)
        asked.push_back({.ost = member.ost, .fragment = i, .isFormer = true});
  return asked;
}

// Several windows may run this at once.
Task<> FragmentSources::findFormer() {
  if (former_) co_return;
  const Holders asked = possibleFormer();
  const PeerRequest request{.op = PeerOp::kFragmentChecksums};
  const auto replies = co_await ask(asked, request);
  former_ = witnessesOf(asked, replies);
}

Task<FragmentSources::Holders> FragmentSources::formerHolders() {
  co_await findFormer();
  Holders holders;
  for (const Witness& witness : *former_)
    if (witness.shape == shape_) holders.push_back(witness.holder);
  co_return holders;
}

Task<std::vector<FetchedBlocks>> FragmentSources::fetch(const Holders& holders, uint64_t first,
                                                        BlockMask wanted, uint8_t flags) {
  const PeerRequest request{
      .op = PeerOp::kFetchFragment, .flags = flags, .offsetBytes = first, .lengthBytes = wanted};
  auto replies = co_await ask(holders, request);
  std::vector<FetchedBlocks> fetched(holders.size());
  for (size_t i = 0; i < holders.size(); ++i) {
    if (replies[i].error != 0) continue;
    if (auto blocks = FetchedBlocks::of(std::move(replies[i])))
      fetched[i] = std::move(*blocks);
    else if (!holders[i].isFormer)
      silent_ |= 1U << holders[i].fragment;  // corrupt in transit
  }
  co_return fetched;
}

Task<std::vector<FetchedBlocks>> FragmentSources::fetchUnverified(uint64_t first,
                                                                  BlockMask wanted) {
  Holders holders = possibleFormer();
  std::erase_if(holders,
                [this](const Holder& holder) { return holder.fragment != epoch_.fragment; });
  co_return co_await fetch(holders, first, wanted, kPeerUnverified);
}

// ---- checksums ----

Task<> FragmentSources::addStoredChecksums(Holders holders, ChecksumTable& stored) {
  std::erase_if(holders, [this](const Holder& holder) { return holder.fragment >= code_.data; });
  const BlockRange blocks = stored.blocks();
  for (uint64_t first = blocks.first; first < blocks.end; first += kFragmentChecksumsMax) {
    const uint64_t count = std::min(kFragmentChecksumsMax, blocks.end - first);
    const PeerRequest request{
        .op = PeerOp::kFragmentChecksums, .offsetBytes = first, .lengthBytes = count};
    const auto replies = co_await ask(holders, request);
    for (size_t i = 0; i < holders.size(); ++i) {
      if (replies[i].error != 0 || replies[i].words.size() != count) continue;
      for (uint64_t block = 0; block < count; ++block) {
        uint64_t& word = stored.at(first + block)[holders[i].fragment];
        if (!holders[i].isFormer || word == kUnknownChecksum) word = replies[i].words[block];
      }
    }
  }
}

Task<ChecksumTable> FragmentSources::table(BlockRange segment) {
  ChecksumTable found = co_await tableOf(holders_, segment);
  if (std::ranges::count(found.words(), kUnknownChecksum) == 0) co_return std::move(found);
  Holders all = co_await formerHolders();
  if (all.empty()) co_return std::move(found);
  all.insert(all.begin(), holders_.begin(), holders_.end());
  co_return co_await tableOf(all, segment);
}

// Holes are skipped on the word of this table, so it uses every witness that is left.
Task<ChecksumTable> FragmentSources::tableOf(const Holders& all, BlockRange segment) {
  Holders holders = all;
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
  // A rebuild may have copied a corrupt table, so the members that store one always check it.
  const bool checksOwn = epoch_.fragment >= code_.data && epoch_.serves();
  const bool areUnanimous = ChecksumTable::areUnanimous(tables);
  if (areUnanimous && !checksOwn) co_return std::move(tables.front());
  co_await addStoredChecksums(all, stored);
  ChecksumTable merged = areUnanimous ? tables.front() : ChecksumTable::merge(tables, stored);
  co_await appeal(stored, merged);
  co_return std::move(merged);
}

// A checksum that a data fragment stores overrules the tables if the parity confirms it.
Task<> FragmentSources::appeal(const ChecksumTable& stored, ChecksumTable& merged) {
  size_t failed = 0;
  for (uint64_t block = merged.blocks().first; block < merged.blocks().end; ++block) {
    for (uint32_t i = 0; i < code_.data && failed < kFailedAppealsMax && !epoch_.ended; ++i) {
      const uint64_t checksum = stored.at(block)[i];
      if (checksum == kUnknownChecksum || !merged.contradicts(i, block, checksum)) continue;
      if (co_await parityConfirms(merged, i, block, checksum))
        merged.overrule(i, block, checksum);
      else
        ++failed;
      co_await pace();
    }
  }
}

Task<bool> FragmentSources::parityConfirms(const ChecksumTable& table, uint32_t fragment,
                                           uint64_t block, uint64_t checksum) {
  std::vector<uint64_t> checksums(table.at(block).begin(), table.at(block).end());
  checksums[fragment] = checksum;
  std::vector<std::byte> decoded(kBlockBytes);
  co_return co_await decodeFromAll(checksums, fragment, block, nullptr, decoded.data());
}

Task<bool> FragmentSources::dataConfirms(const ChecksumTable& table, uint64_t block,
                                         const std::byte* own) {
  if (!table.isKnown(block)) co_return false;
  std::vector<std::byte> decoded(kBlockBytes);
  const bool isDecoded =
      co_await decodeFromAll(table.at(block), epoch_.fragment, block, own, decoded.data());
  if (!isDecoded) co_return false;
  co_return std::memcmp(decoded.data(), own, kBlockBytes) == 0;
}

// Decodes that block of `fragment` from all other fragments, and from `own` unless it is null.
Task<bool> FragmentSources::decodeFromAll(std::span<const uint64_t> checksums, uint32_t fragment,
                                          uint64_t block, const std::byte* own,
                                          std::byte* decoded) {
  Holders others = holders_;
  std::erase_if(others, [fragment](const Holder& holder) { return holder.fragment == fragment; });
  if (others.size() + (own == nullptr ? 0 : 1) < code_.data) co_return false;
  const auto fetched = co_await fetch(others, block, 1);
  std::array<const std::byte*, kFragmentsMax> have{};
  have.at(fragment) = own;
  for (size_t i = 0; i < others.size(); ++i)
    if (fetched[i].at(0) != nullptr) have.at(others[i].fragment) = fetched[i].at(0);
  // Parity that was never written would confirm any hole in an otherwise empty row.
  for (const std::byte*& found : std::span(have).subspan(code_.data))
    if (found != nullptr && parity::contentChecksum(found) == kNoDataChecksum) found = nullptr;
  std::array<std::byte*, kFragmentsMax> wanted{};
  wanted.at(fragment) = decoded;
  co_return recovery_.recover(std::span(have).first(code_.fragments()), checksums,
                              std::span(wanted).first(code_.fragments()));
}

// ---- blocks ----

Task<BlockMask> FragmentSources::copy(Holders same, const ChecksumTable& table, uint64_t first,
                                      BlockMask wanted, std::span<std::byte> window) {
  std::erase_if(same, [this](const Holder& holder) {
    return holder.fragment != epoch_.fragment || isOwn(holder);
  });
  if (same.empty() || wanted == 0) co_return 0;
  const auto fetched = co_await fetch(same, first, wanted);
  BlockMask copied = 0;
  for (const FetchedBlocks& blocks : fetched) {
    for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
      const std::byte* block = blocks.at(i);
      if (!hasBlock(wanted & ~copied, i) || block == nullptr) continue;
      if (table.contradicts(epoch_.fragment, first + i, parity::contentChecksum(block))) continue;
      std::memcpy(&window[i * kBlockBytes], block, kBlockBytes);
      copied |= 1U << i;
    }
  }
  co_return copied;
}

// It takes no hole of the table on trust, because a lost write leaves zeros there too.
bool FragmentSources::decodeBlock(const Fetched& fetched, std::span<const uint64_t> checksums,
                                  uint64_t index, std::byte* block) {
  std::array<const std::byte*, kFragmentsMax> have{};
  std::array<std::byte*, kFragmentsMax> wanted{};
  for (uint32_t i = 0; i < code_.fragments(); ++i) {
    if (i == epoch_.fragment)
      wanted.at(i) = block;
    else
      for (const FetchedBlocks& blocks : fetched.at(i))
        if (have.at(i) == nullptr) have.at(i) = blocks.at(index);
  }
  return recovery_.recover(std::span(have).first(code_.fragments()), checksums,
                           std::span(wanted).first(code_.fragments()));
}

// Adds the blocks of `holders` to `fetched`, and returns those that it can then decode.
Task<BlockMask> FragmentSources::decodeWith(const Holders& holders, Fetched& fetched,
                                            const ChecksumTable& table, uint64_t first,
                                            BlockMask wanted, std::span<std::byte> window) {
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i)
    if (hasBlock(wanted, i) && !table.isKnown(first + i)) wanted &= ~(1U << i);
  BlockMask got = 0;
  if (wanted == 0) co_return got;
  auto blocks = co_await fetch(holders, first, wanted);
  for (size_t i = 0; i < holders.size(); ++i)
    fetched.at(holders[i].fragment).push_back(std::move(blocks[i]));
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i)
    if (hasBlock(wanted, i) &&
        decodeBlock(fetched, table.at(first + i), i, &window[i * kBlockBytes]))
      got |= 1U << i;
  co_return got;
}

Task<BlockMask> FragmentSources::recover(const ChecksumTable& table, uint64_t first,
                                         BlockMask wanted, std::span<std::byte> window) {
  BlockMask got = co_await copy(holders_, table, first, wanted, window);
  got |= co_await decode(table, first, wanted & ~got, window);
  for (const ChecksumTable& candidate : table.candidates()) {
    BlockMask open = 0;
    for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i)
      if (hasBlock(wanted & ~got, i) && !table.isKnown(first + i)) open |= 1U << i;
    got |= co_await decode(candidate, first, open, window);
  }
  if (got == wanted) co_return got;
  Holders former = co_await formerHolders();
  got |= co_await copy(std::move(former), table, first, wanted & ~got, window);
  co_return got;
}

// It reads K other fragments, and the rest only for the blocks that those do not give.
Task<BlockMask> FragmentSources::decode(const ChecksumTable& table, uint64_t first,
                                        BlockMask wanted, std::span<std::byte> window,
                                        bool withFormer) {
  BlockMask got = 0;
  std::array<Holders, 2> rounds;
  uint32_t chosen = 0;
  for (const Holder& holder : holders_) {
    if (holder.fragment == epoch_.fragment) continue;
    const bool isFirst = rounds[0].size() < code_.data && ((chosen >> holder.fragment) & 1U) == 0;
    chosen |= 1U << holder.fragment;
    rounds.at(isFirst ? 0 : 1).push_back(holder);
  }
  Fetched fetched;
  for (const Holders& holders : rounds)
    got |= co_await decodeWith(holders, fetched, table, first, wanted & ~got, window);
  if (got == wanted || !withFormer) co_return got;
  Holders former = co_await formerHolders();
  std::erase_if(former,
                [this](const Holder& holder) { return holder.fragment == epoch_.fragment; });
  if (!former.empty())
    got |= co_await decodeWith(former, fetched, table, first, wanted & ~got, window);
  co_return got;
}

}  // namespace trainfs::oss
