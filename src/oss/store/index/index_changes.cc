#include "oss/store/index/index_changes.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "oss/store/index/index_keys.h"

namespace trainfs::oss {
namespace {

void applyToKeys(IndexTransaction& transaction, const IndexChange& change) {
  for (const auto& key : change.addKeys)
    if (!transaction.get(key)) transaction.put(key, "");
  for (const auto& [key, value] : change.putKeys) transaction.put(key, value);
  for (const auto& key : change.eraseKeys) transaction.erase(key);
}

void applyToObject(IndexTransaction& transaction, const IndexChange& change) {
  if (const uint64_t first = std::max<uint64_t>(change.dropFirst, 1); first < change.dropEnd)
    transaction.erase(LmdbTree::KeyRange{indexKey(change.object, first),
                                         indexKey(change.object, change.dropEnd)});
  const std::string key = indexKey(change.object);
  if (change.kind == IndexChange::Kind::kRemove) return transaction.erase(key);

  const auto bytes = transaction.get(key);
  auto stored = bytes ? decodeRecord(*bytes) : StoredRecord{};
  if (!stored) throw LmdbError(EIO, "decode a record");
  if (change.kind == IndexChange::Kind::kMarkDirty) {
    if (!bytes) return;  // no record is as good as a dirty one
    stored->record.markDirty(change.record.changed);
  } else {
    stored->record = change.record;
  }
  if (change.dropFirst == 0 && change.dropEnd > 0) stored->firstSums.clear();
  for (const auto& [chunk, checksums] : change.chunks) {
    if (chunk == 0)
      stored->firstSums = checksums;
    else if (checksums.empty())
      transaction.erase(indexKey(change.object, chunk));
    else
      transaction.put(indexKey(change.object, chunk), encodeSums(checksums));
  }
  transaction.put(key, encodeRecord(*stored));
}

}  // namespace

StoredRun loadRun(IndexTransaction& transaction) {
  const auto bytes = transaction.get(kRunKey);
  return bytes ? decodeRun(*bytes).value_or(StoredRun{.serving = true}) : StoredRun{};
}

KnownStarts loadStarts(IndexTransaction& transaction, KnownStarts saved, uint64_t lastTransaction) {
  KnownStarts starts;
  for (uint32_t mdt = 0; mdt < kMdtsMax; ++mdt) {
    const auto bytes = transaction.get(startKey(mdt));
    if (!bytes) continue;
    const auto stored = decodeStart(*bytes);
    if (!stored) throw LmdbError(EIO, "corrupt start record");
    const bool isSaved =
        saved[mdt].resumedAt != 0 && saved[mdt].stored.accepted == stored->accepted;
    starts[mdt] = {*stored, isSaved ? saved[mdt].resumedAt : lastTransaction};
  }
  return starts;
}

void applyChange(IndexTransaction& transaction, const IndexChange& change) {
  using enum IndexChange::Kind;
  if (change.kind == kKeys) return applyToKeys(transaction, change);
  if (!change.isOfNoObject()) return applyToObject(transaction, change);
  if (change.kind == kStart) {
    // MDT0 has recorded the loss before it accepted the start.
    if (change.mdt == 0 && change.start.accepted != 0) transaction.erase(kLostRecordsKey);
    return transaction.put(startKey(change.mdt), encodeStart(change.start));
  }
  StoredRun run = loadRun(transaction);
  if (change.kind == kDisown) run.verifier = 0;
  if (change.kind == kOrderlyStop) run.serving = false;
  transaction.put(kRunKey, encodeRun(run));
}

}  // namespace trainfs::oss
