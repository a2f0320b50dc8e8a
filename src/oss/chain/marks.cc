#include "oss/chain/marks.h"

#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "oss/store/index/index_keys.h"
#include "trainfs/base/codec.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr size_t kMarkKeyBytes = kMarkPrefix.size() + sizeof(uint32_t) + 1 + kObjectIdBytes;

std::string chainKey(uint32_t chain) {
  std::string key(kMarkPrefix);
  for (int shift = 24; shift >= 0; shift -= 8) key += static_cast<char>(chain >> shift);
  return key;
}

std::string markKey(Mark mark, ChainId chain) {
  return chainKey(chain.value) + static_cast<char>(mark);
}

std::string markKey(Mark mark, ChainId chain, const ObjectId& object) {
  return markKey(mark, chain) + indexKey(object);
}

std::string servedKey(ChainId chain, uint64_t ostVerifier, uint64_t chainVerifier) {
  return markKey(Mark::kServed, chain) + Writer().put(ostVerifier).put(chainVerifier).take();
}

std::string cursorKey(const ChainRow& row, const ResyncCursor& cursor) {
  return markKey(Mark::kCursor, row.id) + encodeCursor(row.verifier, cursor);
}

std::optional<ResyncCursor> cursorOfKey(const ChainRow& row, std::string_view key) {
  return decodeCursor(row.verifier, key.substr(markKey(Mark::kCursor, row.id).size()));
}

// Each member has at most two cursors for each worker of each possible number of workers.
Result<std::vector<std::string>> cursorKeys(ObjectIndex::Reader& reader, ChainId chain) {
  const std::string prefix = markKey(Mark::kCursor, chain);
  return reader.keys(prefix, prefix, 2 * kChainMembersMax * kOstPortsMax * kOstPortsMax);
}

// An owed mark without an epoch is older than all cursors.
Result<bool> isOwedAfter(ObjectIndex::Reader& reader, const std::string& key, uint32_t epoch) {
  const auto value = reader.get(key);
  if (!value) return value.error();
  uint32_t owedIn = 0;
  if (value->size() != sizeof owedIn) return !value->empty();
  std::memcpy(&owedIn, value->data(), sizeof owedIn);
  return owedIn > epoch;
}

ObjectId objectOfMark(const std::string& key) {
  return objectOfIndexKey(std::string_view(key).substr(kMarkKeyBytes - kObjectIdBytes));
}

}  // namespace

Result<bool> ChainMarks::has(Mark mark, ChainId chain, const ObjectId& object) {
  const int error = reader_.get(markKey(mark, chain, object)).errnoOrZero();
  if (error != 0 && error != ENOENT) return Errno(error);
  return error == 0;
}

bool ChainMarks::isSettled(const ObjectId& object) {
  const auto all = chains(reader_);
  if (!all) return false;
  bool belongs = false;
  for (const ChainId chain : *all) {
    if (!reader_.get(markKey(Mark::kObject, chain, object))) continue;
    if (reader_.get(markKey(Mark::kOpen, chain, object))) return false;
    belongs = true;
  }
  return belongs;
}

std::optional<ObjectId> ChainMarks::settledObjectOf(ObjectIndex::Reader& reader, std::string key) {
  if (key.size() != kMarkKeyBytes || !key.starts_with(kMarkPrefix)) return std::nullopt;
  char& letter = key[kMarkKeyBytes - kObjectIdBytes - 1];
  if (letter != static_cast<char>(Mark::kObject)) return std::nullopt;
  letter = static_cast<char>(Mark::kOpen);
  if (reader.get(key)) return std::nullopt;
  return objectOfMark(key);
}

Result<ChainMarks::Page> ChainMarks::list(Mark mark, ChainId chain, const ObjectId& after,
                                          WorkerShare share, uint32_t afterEpoch) {
  const auto keys =
      reader_.keys(markKey(mark, chain), markKey(mark, chain, after) + '\0', kPageKeys);
  if (!keys) return keys.error();
  Page page;
  for (const auto& key : *keys) {
    if (key.size() != kMarkKeyBytes) return Errno(EIO);
    const ObjectId object = objectOfMark(key);
    if (workerOf(object, share.count) != share.number) continue;
    const auto isListed =
        afterEpoch == 0 ? Result<bool>(true) : isOwedAfter(reader_, key, afterEpoch);
    if (!isListed) return isListed.error();
    if (*isListed) page.objects.push_back(object);
  }
  if (keys->size() == kPageKeys) page.last = objectOfMark(keys->back());
  return page;
}

Result<std::vector<ChainId>> ChainMarks::chains(ObjectIndex::Reader& reader) {
  std::vector<ChainId> found;
  for (uint32_t next = kSingleOstChains; next != 0; next = found.back().value + 1) {
    const auto keys = reader.keys(std::string(kMarkPrefix), chainKey(next), 1);
    if (!keys) return keys.error();
    if (keys->empty()) break;
    if (keys->front().size() < kMarkKeyBytes) return Errno(EIO);
    uint32_t chain = 0;
    for (const char byte : keys->front().substr(kMarkPrefix.size(), sizeof chain))
      chain = (chain << 8) | static_cast<uint8_t>(byte);
    found.push_back({chain});
  }
  return found;
}

Result<std::vector<ChainId>> ChainMarks::chainsWith(Mark mark, ObjectIndex::Reader& reader) {
  const auto all = chains(reader);
  if (!all) return all.error();
  std::vector<ChainId> found;
  for (const ChainId chain : *all) {
    const std::string prefix = markKey(mark, chain);
    const auto keys = reader.keys(prefix, prefix, 1);
    if (!keys) return keys.error();
    if (!keys->empty()) found.push_back(chain);
  }
  return found;
}

Task<Status> ChainMarks::commit(IndexChange change) {
  change.kind = IndexChange::Kind::kKeys;
  const int error = co_await ForeignCall<int>(reactor_, [&](ForeignCall<int>::Done done) {
    index_.change(std::move(change), std::move(done));
  });
  if (error != 0) co_return Errno(error);
  co_return Done{};
}

Task<Status> ChainMarks::open(ChainId chain, ObjectId object) {
  const auto isOpen = has(Mark::kOpen, chain, object);
  if (!isOpen) co_return isOpen.error();
  if (*isOpen) co_return Done{};
  IndexChange change{.object = object, .mayBeLogged = true};
  change.addKeys = {markKey(Mark::kObject, chain, object), markKey(Mark::kOpen, chain, object)};
  co_return co_await commit(std::move(change));
}

Task<Status> ChainMarks::settle(const ChainRow& row, ObjectId object, bool exists,
                                std::chrono::milliseconds mayWait) {
  const ChainId chain = row.id;
  const auto cursors = cursorKeys(reader_, chain);
  if (!cursors) co_return cursors.error();
  IndexChange change{.object = object, .mayWait = mayWait};
  change.eraseKeys.push_back(markKey(Mark::kOpen, chain, object));
  (exists ? change.addKeys : change.eraseKeys).push_back(markKey(Mark::kObject, chain, object));
  if (!exists) change.eraseKeys.push_back(markKey(Mark::kDamaged, chain, object));
  if (row.allServe())
    change.eraseKeys.insert(change.eraseKeys.end(), cursors->begin(), cursors->end());
  else if (cursors->empty())
    change.addKeys.push_back(markKey(Mark::kOwed, chain, object));
  else
    change.putKeys.emplace(markKey(Mark::kOwed, chain, object), Writer().put(row.epoch).take());
  co_return co_await commit(std::move(change));
}

Task<Status> ChainMarks::storeCursor(const ChainRow& row, ResyncCursor cursor,
                                     std::optional<ResyncCursor> kept) {
  auto keys = cursorKeys(reader_, row.id);
  if (!keys) co_return keys.error();
  std::erase_if(*keys, [&](const std::string& key) {
    const auto other = cursorOfKey(row, key);
    if (!other || row.find(other->ost) == nullptr) return false;
    return other == cursor || other == kept || other->ost != cursor.ost ||
           other->share != cursor.share;
  });
  IndexChange change;
  change.addKeys.push_back(cursorKey(row, cursor));
  change.eraseKeys = std::move(*keys);
  co_return co_await commit(std::move(change));
}

bool ChainMarks::hasCursor(const ChainRow& row, const ResyncCursor& cursor) {
  return reader_.get(cursorKey(row, cursor)).ok();
}

std::vector<ResyncCursor> ChainMarks::cursors(const ChainRow& row) {
  std::vector<ResyncCursor> found;
  if (const auto keys = cursorKeys(reader_, row.id))
    for (const auto& key : *keys)
      if (const auto cursor = cursorOfKey(row, key)) found.push_back(*cursor);
  return found;
}

Task<Status> ChainMarks::eraseCursors(ChainId chain) {
  auto keys = cursorKeys(reader_, chain);
  if (!keys) co_return keys.error();
  if (keys->empty()) co_return Done{};
  IndexChange change;
  change.eraseKeys = std::move(*keys);
  co_return co_await commit(std::move(change));
}

Result<IndexChange> ChainMarks::erasureOfAllCursors(ObjectIndex& index) {
  ObjectIndex::Reader reader(index);
  const auto all = chains(reader);
  if (!all) return all.error();
  IndexChange change{.kind = IndexChange::Kind::kKeys};
  for (const ChainId chain : *all) {
    const auto keys = cursorKeys(reader, chain);
    if (!keys) return keys.error();
    change.eraseKeys.insert(change.eraseKeys.end(), keys->begin(), keys->end());
  }
  return change;
}

Status ChainMarks::eraseAllCursors(ObjectIndex& index) {
  const auto change = erasureOfAllCursors(index);
  return change ? index.changeAndWait({*change}) : Status(change.error());
}

Task<Status> ChainMarks::noteServed(ChainId chain, uint64_t chainVerifier) {
  if (hasServed(chain, chainVerifier)) co_return Done{};
  const std::string prefix = markKey(Mark::kServed, chain);
  auto former = reader_.keys(prefix, prefix, kPageKeys);
  if (!former) co_return former.error();
  IndexChange change;
  change.addKeys.push_back(servedKey(chain, index_.verifier(), chainVerifier));
  change.eraseKeys = std::move(*former);
  std::erase(change.eraseKeys, change.addKeys.front());
  co_return co_await commit(std::move(change));
}

bool ChainMarks::hasServed(ChainId chain, uint64_t chainVerifier) {
  return reader_.get(servedKey(chain, index_.verifier(), chainVerifier)).ok();
}

std::optional<bool> ChainMarks::isServedVerifier(ChainId chain, uint64_t chainVerifier) {
  const std::string prefix = markKey(Mark::kServed, chain);
  const auto keys = reader_.keys(prefix, prefix, 2);
  if (!keys || keys->size() != 1) return std::nullopt;
  return keys->front().ends_with(Writer().put(chainVerifier).take());
}

bool ChainMarks::hasServedUnder(ChainId chain, uint64_t chainVerifier) {
  return isServedVerifier(chain, chainVerifier).value_or(false);
}

bool ChainMarks::hasServedEarlier(ChainId chain, uint64_t chainVerifier) {
  return !isServedVerifier(chain, chainVerifier).value_or(true);
}

Task<Status> ChainMarks::change(ChainId chain, ObjectId object, std::vector<Mark> added,
                                std::vector<Mark> erased) {
  IndexChange keys{.object = object};
  for (const Mark mark : added) keys.addKeys.push_back(markKey(mark, chain, object));
  for (const Mark mark : erased) keys.eraseKeys.push_back(markKey(mark, chain, object));
  co_return co_await commit(std::move(keys));
}

Task<Status> ChainMarks::setDamaged(ChainId chain, ObjectId object, bool isDamaged) {
  const auto isMarked = has(Mark::kDamaged, chain, object);
  if (isMarked && *isMarked == isDamaged) co_return Done{};
  std::vector<Mark> added, erased;
  (isDamaged ? added : erased).push_back(Mark::kDamaged);
  auto marking = change(chain, object, std::move(added), std::move(erased));
  co_return co_await marking;
}

Task<Status> ChainMarks::add(Mark mark, ChainId chain, std::span<const ObjectId> objects) {
  if (objects.empty()) co_return Done{};
  IndexChange change{.object = objects.front()};
  for (const auto& object : objects) change.addKeys.push_back(markKey(mark, chain, object));
  co_return co_await commit(std::move(change));
}

Task<Status> ChainMarks::erase(Mark mark, ChainId chain, std::span<const ObjectId> objects) {
  if (objects.empty()) co_return Done{};
  IndexChange change{.object = objects.front()};
  for (const auto& object : objects) change.eraseKeys.push_back(markKey(mark, chain, object));
  co_return co_await commit(std::move(change));
}

}  // namespace trainfs::oss
