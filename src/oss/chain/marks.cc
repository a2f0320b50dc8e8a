#include "oss/chain/marks.h"

#include <array>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "trainfs/base/codec.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// No inode number starts with these bytes.
constexpr std::string_view kMarkPrefix = "\xff\xff";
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
  const auto id = encodeObjectId(object);
  return markKey(mark, chain).append(id.begin(), id.end());
}

std::string servedKey(ChainId chain, uint64_t ostVerifier, uint64_t chainVerifier) {
  return markKey(Mark::kServed, chain) + Writer().put(ostVerifier).put(chainVerifier).take();
}

ObjectId objectOfMark(const std::string& key) {
  std::array<uint8_t, kObjectIdBytes> id{};
  std::memcpy(id.data(), key.data() + kMarkKeyBytes - kObjectIdBytes, id.size());
  return decodeObjectId(id.data());
}

}  // namespace

Result<bool> ChainMarks::has(Mark mark, ChainId chain, const ObjectId& object) {
  const int error = reader_.get(markKey(mark, chain, object)).errnoOrZero();
  if (error != 0 && error != ENOENT) return Errno(error);
  return error == 0;
}

Result<ChainMarks::Page> ChainMarks::list(Mark mark, ChainId chain, const ObjectId& after,
                                          WorkerShare share) {
  const auto keys =
      reader_.keys(markKey(mark, chain), markKey(mark, chain, after) + '\0', kPageKeys);
  if (!keys) return keys.error();
  Page page;
  for (const auto& key : *keys) {
    if (key.size() != kMarkKeyBytes) return Errno(EIO);
    const ObjectId object = objectOfMark(key);
    if (workerOf(object, share.count) == share.number) page.objects.push_back(object);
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
    if (keys->front().size() != kMarkKeyBytes) return Errno(EIO);
    uint32_t chain = 0;
    for (const char byte : keys->front().substr(kMarkPrefix.size(), sizeof chain))
      chain = (chain << 8) | static_cast<uint8_t>(byte);
    found.push_back({chain});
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

Task<Status> ChainMarks::settle(ChainId chain, ObjectId object, bool exists, bool owed,
                                std::chrono::milliseconds mayWait) {
  IndexChange change{.object = object, .mayWait = mayWait};
  change.eraseKeys.push_back(markKey(Mark::kOpen, chain, object));
  (exists ? change.addKeys : change.eraseKeys).push_back(markKey(Mark::kObject, chain, object));
  if (owed) change.addKeys.push_back(markKey(Mark::kOwed, chain, object));
  return commit(std::move(change));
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

bool ChainMarks::hasServedEarlier(ChainId chain, uint64_t chainVerifier) {
  const std::string prefix = markKey(Mark::kServed, chain);
  const auto keys = reader_.keys(prefix, prefix, 2);
  return keys && keys->size() == 1 && !keys->front().ends_with(Writer().put(chainVerifier).take());
}

Task<Status> ChainMarks::erase(Mark mark, ChainId chain, std::span<const ObjectId> objects) {
  if (objects.empty()) co_return Done{};
  IndexChange change{.object = objects.front()};
  for (const auto& object : objects) change.eraseKeys.push_back(markKey(mark, chain, object));
  co_return co_await commit(std::move(change));
}

}  // namespace trainfs::oss
