#include "oss/parity/group_member.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <chrono>
#include <set>

#include "oss/parity/checksum_table.h"
#include "parity/coder.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kWindowsInFlightMax = 6, kWindowReadsMax = 8;
constexpr unsigned kZerosMaskShift = 32;
constexpr std::chrono::minutes kEncodingPauseMax{10};

// Only EIO says something about the fragment.
PeerReply failedReply(Errno error) {
  return {.error = error == Errno(EIO) ? EIO : EAGAIN};
}

}  // namespace

BlockMask answeredBlocks(const PeerReply& reply) {
  return static_cast<BlockMask>(reply.value | (reply.value >> kZerosMaskShift));
}

std::optional<FetchedBlocks> FetchedBlocks::of(PeerReply reply) {
  FetchedBlocks blocks;
  blocks.sent_ = static_cast<BlockMask>(reply.value);
  blocks.zeros_ = static_cast<BlockMask>(reply.value >> kZerosMaskShift);
  const auto count = static_cast<size_t>(std::popcount(blocks.sent_));
  if (reply.words.size() != count || blocksOf(reply.data.size()) != count) return std::nullopt;
  if (count > 0 && !verifyPieces(0, reply.data, reply.words.data())) return std::nullopt;
  blocks.data_ = std::move(reply.data);
  blocks.data_.resize(count * kBlockBytes);
  return blocks;
}

const std::byte* FetchedBlocks::at(uint64_t index) const {
  if (hasBlock(zeros_, index)) return parity::blockOfZeros().data();
  if (!hasBlock(sent_, index)) return nullptr;
  return &data_[std::popcount(sent_ & ((1U << index) - 1)) * kBlockBytes];
}

GroupMember::GroupMember(MemberContext context)
    : MemberContext(std::move(context)),
      marks(reactor, index),
      windows(reactor, kWindowsInFlightMax),
      reading_(reactor, kWindowReadsMax),
      queries_(reactor, board, links, [this](const ChainEpoch& epoch, const PeerRequest& request) {
        return answer(epoch, request);
      }) {}

GroupMember::Pin::Pin(GroupMember& member, ObjectId fragment)
    : member_(member), entry_(member.gates_.try_emplace(fragment, member.reactor).first) {
  ++entry_->second.pins;
}

GroupMember::Pin::~Pin() {
  if (--entry_->second.pins == 0) member_.gates_.erase(entry_);
}

// ---- this OST's fragments ----

Task<Result<bool>> GroupMember::isBeingEncoded(ChainId group, ObjectId fragment) {
  const auto isOpen = marks.has(Mark::kOpen, group, fragment);
  if (!isOpen || !*isOpen) co_return isOpen;
  const auto figures = co_await store.stat(fragment);
  if (!figures || !figures->exists) co_return false;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  co_return std::chrono::abs(now - std::chrono::seconds(figures->mtime.seconds)) <
      kEncodingPauseMax;
}

Task<Status> GroupMember::seal(ChainId group, ObjectId fragment) {
  const auto existed = co_await store.sync(fragment);
  if (!existed) co_return existed.error();
  if (!*existed) co_return Errno(EIO);
  auto marking =
      marks.change(group, fragment, {Mark::kObject, Mark::kSealed}, {Mark::kOpen, Mark::kOwed});
  co_return co_await marking;
}

Task<Status> GroupMember::unsealForRepair(ChainId group, ObjectId fragment) {
  return marks.change(group, fragment, {Mark::kObject, Mark::kOpen, Mark::kOwed}, {Mark::kSealed});
}

// The marks go last, so that a former member finds the fragment again after a crash.
Task<Status> GroupMember::destroy(std::optional<ChainId> group, ObjectId fragment) {
  const Pin gate(*this, fragment);
  ++gate->destroyers;
  const auto hold = co_await gate->locks.take(RangeLocks::Mode::kChange, {});
  --gate->destroyers;
  const Status destroyed = co_await store.destroy(fragment);
  if (!destroyed || !group) co_return destroyed;
  std::vector<Mark> present{Mark::kObject, Mark::kOpen, Mark::kOwed, Mark::kSealed, Mark::kDamaged};
  std::erase_if(present, [&](Mark mark) {
    const auto has = marks.has(mark, *group, fragment);
    return has && !*has;
  });
  if (present.empty()) co_return Done{};
  auto marking = marks.change(*group, fragment, {}, std::move(present));
  co_return co_await marking;
}

Task<bool> GroupMember::appendBlocks(ObjectId fragment, BlockRange blocks, uint64_t sizeBytes,
                                     PeerReply& reply) {
  const size_t before = reply.data.size();
  const uint64_t begin = blocks.first * kBlockBytes, end = blocks.end * kBlockBytes;
  const FileRange range{begin, std::min(end, sizeBytes) - begin};
  reply.data.resize(before + (end - begin));
  const auto room = std::span(reply.data).subspan(before);
  const auto slice = co_await store.read(fragment, range, room, ObjectStore::Reading::kVerified);
  if (!slice || slice->data.size() != range.lengthBytes) {
    if (!slice && slice.error() != Errno(EIO)) reply.error = EAGAIN;
    reply.data.resize(before);
    co_return false;
  }
  reply.words.insert(reply.words.end(), slice->sums.begin(), slice->sums.end());
  reply.data.resize(before + range.lengthBytes);
  co_return true;
}

Task<PeerReply> GroupMember::readBlocks(ObjectId fragment, uint64_t first, BlockMask wanted) {
  const BlockRange window{.first = first, .end = first + kFragmentWindowBlocks};
  const auto stored = co_await store.checksums(fragment, window);
  if (!stored) co_return failedReply(stored.error());
  if (!stored->exists || stored->lost) co_return PeerReply{.error = EIO};
  wanted &= (1U << stored->sums.size()) - 1;
  BlockMask zeros = 0, sent = 0;
  for (size_t i = 0; i < stored->sums.size(); ++i)
    if (hasBlock(wanted, i) && stored->sums[i] == zeroBlockSum()) zeros |= 1U << i;
  if (zeros != 0) {
    // A chunk that the index has lost stands for zeros too. Then the file's blocks are read.
    const auto confirmed = co_await store.confirmedChecksums(fragment, window);
    if (!confirmed) zeros = 0;
  }
  wanted &= ~zeros;
  PeerReply reply{.flags = kPeerExists, .sizeBytes = stored->sizeBytes};
  reply.data.reserve(std::popcount(wanted) * kBlockBytes);
  // After an error it reads single blocks, so that the good ones still count.
  for (bool singly = false; wanted != 0;) {
    const int index = std::countr_zero(wanted);
    const int count = singly ? 1 : std::countr_one(wanted >> index);
    const BlockMask run = ((1U << count) - 1) << index;
    const BlockRange blocks{.first = first + index, .end = first + index + count};
    const bool isRead = co_await appendBlocks(fragment, blocks, stored->sizeBytes, reply);
    if (reply.error != 0) co_return PeerReply{.error = reply.error};
    if (isRead) sent |= run;
    if (isRead || count == 1)
      wanted &= ~run;
    else
      singly = true;
  }
  reply.value = sent | (uint64_t{zeros} << kZerosMaskShift);
  co_return reply;
}

// The whole blocks that the disk can read. The words protect them only in transit.
Task<PeerReply> GroupMember::readUnverified(const PeerRequest& request) {
  if (!store.hasFile(request.object)) co_return PeerReply{};
  PeerReply reply{.flags = kPeerExists};
  co_await reading_.acquire();
  std::vector<std::byte> room(kBlockBytes);
  for (uint64_t i = 0; i < kFragmentWindowBlocks; ++i) {
    if (!hasBlock(static_cast<BlockMask>(request.lengthBytes), i)) continue;
    const FileRange bytes{(request.offsetBytes + i) * kBlockBytes, kBlockBytes};
    const auto slice =
        co_await store.read(request.object, bytes, room, ObjectStore::Reading::kCopied);
    if (!slice || slice->data.size() != kBlockBytes) continue;
    reply.data.insert(reply.data.end(), slice->data.begin(), slice->data.end());
    reply.words.push_back(blockSum(slice->data.data(), kBlockBytes));
    reply.value |= 1U << i;
  }
  reading_.release();
  co_return reply;
}

// A block has no data only if the index and the file agree on that.
Task<Result<std::vector<uint64_t>>> GroupMember::checksumsOrUnknown(ObjectId fragment,
                                                                    BlockRange blocks) {
  auto values = co_await store.confirmedChecksums(fragment, blocks);
  if (values.errnoOrZero() != EIO) co_return values;
  values = co_await store.contentChecksums(fragment, blocks);
  for (uint64_t i = 0; values && i < values->size(); ++i) {
    if ((*values)[i] != kNoDataChecksum) continue;
    const BlockRange block{.first = blocks.first + i, .end = blocks.first + i + 1};
    const auto confirmed = co_await store.confirmedChecksums(fragment, block);
    if (!confirmed) (*values)[i] = kUnknownChecksum;
  }
  co_return values;
}

Task<PeerReply> GroupMember::checksums(const PeerRequest& request) {
  const auto figures = co_await store.stat(request.object);
  if (!figures) co_return failedReply(figures.error());
  if (!figures->exists || figures->lost) co_return PeerReply{.error = EIO};
  PeerReply reply{.flags = kPeerExists, .sizeBytes = figures->sizeBytes};
  if (request.lengthBytes == 0) co_return reply;
  const BlockRange blocks{.first = request.offsetBytes,
                          .end = request.offsetBytes + request.lengthBytes};
  auto values = co_await checksumsOrUnknown(request.object, blocks);
  if (!values) co_return failedReply(values.error());
  reply.words = std::move(*values);
  co_return reply;
}

// Fragments with other numbers may remain from an earlier membership. A page cannot end at one.
PeerReply GroupMember::list(const ChainEpoch& epoch, const PeerRequest& request) {
  const WorkerShare asker{.number = static_cast<uint32_t>(request.words[0]),
                          .count = static_cast<uint32_t>(request.words[1])};
  PeerReply reply;
  std::optional<ObjectId> last = fragmentId(request.object, epoch.fragment);
  do {
    const auto page = marks.list(Mark::kSealed, epoch.row.id, *last, asker);
    if (!page) return {.error = EAGAIN};
    last = page->last;
    for (const ObjectId& fragment : page->objects) {
      if (fragmentOf(fragment) != epoch.fragment) continue;
      appendObjectWords(reply.words, wholeObject(fragment));
      if (reply.words.size() < 2 * ChainMarks::kPageKeys) continue;
      last = fragment;
      break;
    }
  } while (last && fragmentOf(*last) != epoch.fragment);
  if (!last) return reply;
  appendObjectWords(reply.words, wholeObject(*last));
  reply.flags = kPeerExists;
  return reply;
}

Task<PeerReply> GroupMember::describeUnsealed(ChainId group, ObjectId fragment) {
  const auto isOpen = marks.has(Mark::kOpen, group, fragment);
  const auto isOwed = isUnderRepair(group, fragment);
  if (!isOpen || !isOwed) co_return PeerReply{.error = EAGAIN};
  if (*isOwed) co_return PeerReply{.flags = kPeerDamaged};
  const auto encodes = co_await isBeingEncoded(group, fragment);
  // The client may have sealed it meanwhile.
  const auto sealed = isSealed(group, fragment);
  if (!encodes || !sealed || *sealed) co_return PeerReply{.error = EAGAIN};
  if (*encodes) co_return PeerReply{.value = kFragmentIsBeingEncoded};
  if (*isOpen || store.hasFile(fragment)) co_return PeerReply{.flags = kPeerDamaged};
  co_return PeerReply{};
}

Task<PeerReply> GroupMember::answer(const ChainEpoch& epoch, const PeerRequest& request) {
  if (request.op == PeerOp::kListFragments) co_return list(epoch, request);
  if (request.op == PeerOp::kFetchFragment && (request.flags & kPeerUnverified) != 0 &&
      isOfEarlierMembership(epoch, request.object))
    co_return co_await readUnverified(request);
  const auto sealed = isSealed(epoch.row.id, request.object);
  if (!sealed) co_return PeerReply{.error = EAGAIN};
  if (!*sealed && request.op == PeerOp::kFetchFragment) co_return PeerReply{};
  if (!*sealed) co_return co_await describeUnsealed(epoch.row.id, request.object);
  co_await reading_.acquire();
  auto reading = request.op == PeerOp::kFetchFragment
                     ? readBlocks(request.object, request.offsetBytes,
                                  static_cast<BlockMask>(request.lengthBytes))
                     : checksums(request);
  PeerReply reply = co_await reading;
  reading_.release();
  const auto isStillSealed = isSealed(epoch.row.id, request.object);
  if (!isStillSealed || !*isStillSealed) co_return PeerReply{.error = EAGAIN};
  if (request.op == PeerOp::kFragmentChecksums) {
    const auto isDamaged = marks.has(Mark::kDamaged, epoch.row.id, request.object);
    if (!isDamaged || *isDamaged) reply.flags |= kPeerDamaged;
  }
  co_return reply;
}

// ---- other members ----

// The union of the members' pages, as far as all of them reach.
Task<GroupMember::Listing> GroupMember::listOthers(ChainEpoch& epoch, ObjectId after) {
  const std::array<uint64_t, 2> words{share.number, share.count};
  std::vector<Call> calls;
  for (size_t position = 0; position < epoch.serving; ++position)
    if (position != epoch.position)
      calls.push_back({.ost = epoch.path[position],
                       .request = {.op = PeerOp::kListFragments, .object = after, .words = words}});
  Listing listing{.isComplete = !calls.empty()};
  std::optional<ObjectId>& last = listing.page.last;
  std::set<ObjectId> objects;
  const auto replies = co_await askAll(epoch, std::move(calls));
  for (const PeerReply& reply : replies) {
    std::vector<ObjectId> listed;
    for (size_t i = 0; i + 1 < reply.words.size(); i += 2)
      listed.push_back(wholeObject(objectOfWords(&reply.words[i])));
    if (reply.error != 0 || (reply.exists() && (listed.empty() || listed.back() <= after))) {
      listing.isComplete = false;
      continue;
    }
    if (reply.exists()) {
      last = std::min(listed.back(), last.value_or(listed.back()));
      listed.pop_back();
    }
    objects.insert(listed.begin(), listed.end());
  }
  listing.page.objects.assign(objects.begin(), last ? objects.upper_bound(*last) : objects.end());
  co_return listing;
}

}  // namespace trainfs::oss
