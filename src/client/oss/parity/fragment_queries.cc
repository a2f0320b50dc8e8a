#include "client/oss/parity/fragment_queries.h"

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "client/oss/parity/row_cache.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client {

namespace {

// With 4+2, that is one block of a table, for 512 MiB of data.
constexpr uint64_t kRowsPerQuery = 128;
// A long wait looks for the object about every 5 s.
constexpr uint32_t kAttemptsPerExistenceCheck = 8;

// The error that a request for a fragment in this state would get, or 0 if it is to be sent.
int errorOfState(FragmentState state, FragmentState worst) {
  if (state == FragmentState::kLost) return EIO;
  return state > worst ? EHOSTDOWN : 0;
}

}  // namespace

GroupState FragmentQueries::state() const {
  return source_.groupState({.object = extent_.object, .chain = extent_.chain});
}

ObjectExtent FragmentQueries::extentIn(uint32_t fragment, uint64_t offsetBytes,
                                       uint64_t lengthBytes) const {
  return {.object = fragmentId(extent_.object, fragment),
          .chain = extent_.chain,
          .objectOffsetBytes = offsetBytes,
          .lengthBytes = lengthBytes};
}

// A member that is down keeps its fragment of a destroyed object, but the others have deleted
// theirs.
Task<bool> FragmentQueries::isWaitInVain(uint32_t attempt) {
  if (attempt % kAttemptsPerExistenceCheck != 0) co_return false;
  const GroupState states = state();
  uint32_t missing = 0;
  for (uint32_t fragment = 0; fragment < code_.fragments(); ++fragment) {
    if (states.at(fragment) != FragmentState::kReady) continue;
    const auto figures = co_await statFragment(fragment, false);
    if (!figures) continue;
    if (figures->exists) co_return false;
    ++missing;
  }
  co_return missing > code_.parity;
}

Task<int> FragmentQueries::pause() {
  if (co_await isWaitInVain(attempt_)) co_return EIO;
  const Status waited = co_await awaitCallback<Status>([this](auto done) {
    source_.after(pauseAfterAttempt(attempt_++), std::move(done), call_.unwanted());
  });
  co_return waited ? call_.obstacle() : waited.errnoOrZero();
}

// ---- The checksums of rows ----

uint64_t FragmentQueries::checksumIn(const Rows& rows, uint64_t block) const {
  const auto place = shape_.placeOf(block * kBlockBytes);
  const uint64_t column = (place.offsetBytes / kBlockBytes) - (rows.first * kBlocksPerUnit);
  return rows.entries.at((column * code_.data) + place.fragment);
}

// The first rows with these blocks of the object.
Task<Result<FragmentQueries::Rows>> FragmentQueries::loadRows(uint64_t firstBlock,
                                                              uint64_t endBlock) {
  Rows rows{.first = firstBlock / blocksPerRow()};
  rows.count = std::min(((endBlock - 1) / blocksPerRow()) + 1 - rows.first,
                        kRowsPerQuery - (rows.first % kRowsPerQuery));
  rows.entries.resize(rows.count * blocksPerRow());
  int error = call_.obstacle();
  while (error == 0) {
    error = co_await loadFromAny(rows);
    if (error == 0) co_return rows;
    if (error == EHOSTDOWN) error = co_await pause();
  }
  co_return Errno(error);
}

// EHOSTDOWN: a member that does not answer could help.
Task<int> FragmentQueries::loadFromAny(Rows& rows) {
  const GroupState states = state();
  bool mayHelp = false;
  for (const FragmentState worst : {FragmentState::kReady, FragmentState::kSuspect}) {
    mayHelp = false;
    for (uint32_t fragment = code_.data; fragment < code_.fragments(); ++fragment) {
      int error = errorOfState(states.at(fragment), worst);
      if (error == 0) error = co_await loadFromTable(rows, fragment);
      if (!isFragmentError(error)) co_return error;
      mayHelp |= error == EHOSTDOWN;
    }
    const int error = co_await loadFromData(rows, states, worst);
    if (!isFragmentError(error)) co_return error;
    mayHelp |= error == EHOSTDOWN;
    if (!mayHelp) break;
  }
  co_return mayHelp ? EHOSTDOWN : EIO;
}

Task<int> FragmentQueries::loadFromTable(Rows& rows, uint32_t fragment) {
  const auto data = std::as_writable_bytes(std::span(rows.entries));
  const ReadPiece piece{
      .extent = extentIn(fragment, shape_.tableOffset(rows.first * kBlocksPerUnit), data.size()),
      .data = data,
      .mustExist = true};
  const Status read = co_await awaitCallback<Status>([this, piece](auto done) {
    source_.sendRead({piece}, attempt_, std::move(done), call_.unwanted());
  });
  co_return read.errnoOrZero();
}

Task<int> FragmentQueries::loadFromData(Rows& rows, const GroupState& state, FragmentState worst) {
  const FragmentState least = std::ranges::max(std::span(state).first(code_.data));
  if (const int error = errorOfState(least, worst); error != 0) co_return error;
  for (uint32_t fragment = 0; fragment < code_.data; ++fragment) {
    if (const int error = co_await checkLength(fragment); error != 0) co_return error;
    const SearchPiece piece{
        .extent = extentIn(fragment, rows.first * kParityUnitBytes, rows.count * kParityUnitBytes),
        .mustExist = true};
    const auto reply = co_await awaitCallback<Result<std::vector<std::vector<uint64_t>>>>(
        [this, piece](auto done) {
          source_.sendChecksums({piece}, attempt_, std::move(done), call_.unwanted());
        });
    if (!reply) co_return reply.errnoOrZero();
    for (size_t column = 0; column < rows.count * kBlocksPerUnit; ++column)
      rows.entries.at((column * code_.data) + fragment) = reply->at(0).at(column);
  }
  co_return 0;
}

Task<Result<std::vector<uint64_t>>> FragmentQueries::checksums() {
  const uint64_t first = extent_.objectOffsetBytes / kBlockBytes;
  std::vector<uint64_t> found((extent_.lengthBytes + kBlockBytes - 1) / kBlockBytes,
                              kNoDataChecksum);
  const uint64_t end = std::min<uint64_t>(first + found.size(), objectBlocks());
  for (uint64_t block = first; block < end;) {
    const auto rows = co_await loadRows(block, end);
    if (!rows) co_return rows.error();
    const uint64_t stop = std::min(end, (rows->first + rows->count) * blocksPerRow());
    bool anyData = false;
    for (; block < stop; ++block) {
      found[block - first] = checksumIn(*rows, block);
      anyData |= found[block - first] != kNoDataChecksum;
    }
    if (!anyData && block < end)
      block = (co_await skipEmptyRows(block / blocksPerRow())) * blocksPerRow();
  }
  co_return found;
}

// ---- Seeking ----

Task<Result<uint64_t>> FragmentQueries::seek(Sought sought) {
  const uint64_t from = extent_.objectOffsetBytes;
  const uint64_t end = from < extent_.encodedBytes ? objectBlocks() : 0;
  for (uint64_t block = from / kBlockBytes; block < end;) {
    const auto rows = co_await loadRows(block, end);
    if (!rows) co_return rows.error();
    const uint64_t stop = std::min(end, (rows->first + rows->count) * blocksPerRow());
    for (; block < stop; ++block) {
      const bool isData = checksumIn(*rows, block) != kNoDataChecksum;
      if (isData == (sought == Sought::kData))
        co_return std::max<uint64_t>(from, block * kBlockBytes);
    }
    if (sought == Sought::kData && block < end)
      block = (co_await skipEmptyRows(block / blocksPerRow())) * blocksPerRow();
  }
  co_return sought == Sought::kData ? kFileBytesMax : std::max(from, extent_.encodedBytes);
}

// A row from `row` on that is not after the next with data. This only saves time, so it neither
// waits nor fails.
Task<uint64_t> FragmentQueries::skipEmptyRows(uint64_t row) {
  const GroupState states = state();
  for (uint32_t fragment = code_.data; fragment < code_.fragments(); ++fragment) {
    if (states.at(fragment) != FragmentState::kReady) continue;
    const uint64_t offsetBytes = shape_.tableOffset(row * kBlocksPerUnit);
    const auto found = co_await seekData(fragment, offsetBytes);
    if (!found) continue;
    // The OSS vouches only for holes of whole blocks.
    const uint64_t holeEnd = std::max(offsetBytes, *found / kBlockBytes * kBlockBytes);
    const uint64_t skipped = (holeEnd - offsetBytes) / (blocksPerRow() * sizeof(uint64_t));
    co_return std::min(row + skipped, shape_.rows());
  }
  uint64_t next = shape_.rows();
  for (uint32_t fragment = 0; fragment < code_.data; ++fragment) {
    if (states.at(fragment) != FragmentState::kReady) co_return row;
    const auto found = co_await seekData(fragment, row * kParityUnitBytes);
    if (!found) co_return row;
    next = std::min(next, *found / kParityUnitBytes);
  }
  co_return next;
}

Task<Result<uint64_t>> FragmentQueries::seekData(uint32_t fragment, uint64_t offsetBytes) {
  if (const int error = co_await checkLength(fragment); error != 0) co_return Errno(error);
  const SearchPiece piece{.extent = extentIn(fragment, offsetBytes, 0), .mustExist = true};
  const auto found =
      co_await awaitCallback<Result<std::vector<uint64_t>>>([this, piece](auto done) {
        source_.sendSeek({piece}, Sought::kData, attempt_, std::move(done));
      });
  if (!found) co_return found.error();
  co_return found->at(0);
}

// To a seek and to a request for checksums, the missing end of a fragment looks like a hole.
Task<int> FragmentQueries::checkLength(uint32_t fragment) {
  const auto figures = co_await statFragment(fragment, false);
  if (!figures) co_return figures.errnoOrZero();
  co_return figures->exists && figures->sizeBytes == shape_.lengthBytes(fragment) ? 0 : EIO;
}

// ---- Stat ----

Task<Result<ObjectFigures>> FragmentQueries::statFragment(uint32_t fragment, bool evicts) {
  const ObjectRef object{.object = fragmentId(extent_.object, fragment), .chain = extent_.chain};
  const auto figures =
      co_await awaitCallback<Result<std::vector<ObjectFigures>>>([this, object, evicts](auto done) {
        source_.sendStat({object}, evicts, attempt_, std::move(done));
      });
  if (!figures) co_return figures.error();
  co_return figures->at(0);
}

// A data fragment that does not answer counts as much as the largest that does.
Task<Result<ObjectFigures>> FragmentQueries::statOnce(bool evicts) {
  const GroupState states = state();
  const FragmentState worst = attempt_ == 0 ? FragmentState::kReady : FragmentState::kSuspect;
  ObjectFigures whole;
  uint64_t mostBytes = 0;
  uint32_t unknown = code_.data;
  int lastError = 0;
  for (uint32_t fragment = 0; fragment < code_.fragments(); ++fragment) {
    if (fragment >= code_.data && whole.exists && !evicts) break;
    Result<ObjectFigures> figures = Errno(EIO);
    if (const int error = errorOfState(states.at(fragment), worst); error != 0)
      figures = Errno(error);
    else
      figures = co_await statFragment(fragment, evicts);
    if (!figures) {
      if (!isFragmentError(figures.errnoOrZero())) co_return figures;
      if (lastError != EHOSTDOWN) lastError = figures.errnoOrZero();
      if (evicts) whole.eviction = std::max(whole.eviction, Eviction::kUncertain);
      continue;
    }
    if (!figures->exists) continue;
    whole.exists = true;
    whole.eviction = std::max(whole.eviction, figures->eviction);
    mostBytes = std::max(mostBytes, figures->usedBytes);
    if (fragment >= code_.data) continue;
    whole.usedBytes += figures->usedBytes;
    --unknown;
  }
  if (!whole.exists && lastError != 0) co_return Errno(lastError);
  whole.usedBytes += unknown * mostBytes;
  co_return whole;
}

Task<Result<ObjectFigures>> FragmentQueries::stat(bool evicts) {
  for (;;) {
    const auto figures = co_await statOnce(evicts);
    if (figures.errnoOrZero() != EHOSTDOWN) co_return figures;
    if (const int error = co_await pause(); error != 0) co_return Errno(error);
  }
}

}  // namespace trainfs::client
