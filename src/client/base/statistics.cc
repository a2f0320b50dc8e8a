#include "client/base/statistics.h"

namespace trainfs::client {

const std::array<std::string_view, kRequestKinds> kRequestNames = {
    "lookup",      "getattr",    "setattr",  "readlink", "mknod",     "mkdir",       "symlink",
    "link",        "unlink",     "rmdir",    "rename",   "create",    "open",        "release",
    "flush",       "fsync",      "read",     "write",    "fallocate", "opendir",     "readdir",
    "readdirplus", "releasedir", "getxattr", "setxattr", "listxattr", "removexattr", "statfs",
    "getlk",       "setlk",      "flock",    "other"};

constinit const std::array<std::string_view, kMdsCallKinds> kMdsCallNames = [] {
  constexpr std::array kOthers = {"lookup",      "getattr",  "readdir", "open",     "release",
                                  "instantiate", "readlink", "read",    "getxattr", "listxattr",
                                  "statfs",      "lock",     "unlock",  "testLock", "hold",
                                  "batch",       "other"};
  static_assert(kClientOperationNames.size() + kOthers.size() == kMdsCallKinds);
  std::array<std::string_view, kMdsCallKinds> names{};
  std::ranges::copy(kOthers, std::ranges::copy(kClientOperationNames, names.begin()).out);
  return names;
}();

std::string Statistics::text() const {
  auto bytes = [this](RequestKind kind) -> uint64_t {
    return requests[static_cast<size_t>(kind)].bytes;
  };
  std::string text;
  appendSince(text, since);
  appendCounter(text, "bytes.read", bytes(RequestKind::kRead));
  appendCounter(text, "bytes.written", bytes(RequestKind::kWrite));
  appendCounter(text, "bytes.read_locally", bytesReadLocally);
  appendCounter(text, "bytes.read_ahead", bytesReadAhead);
  appendCounter(text, "bytes.found_ahead", bytesFoundAhead);
  appendCounter(text, "bytes.streamed", bytesStreamed);
  appendCounter(text, "bytes.fetched", osts[static_cast<size_t>(BulkOp::kRead)].bytes);
  appendCounter(text, "bytes.node_local", bytesNodeLocal);
  appendCounter(text, "bytes.rack_local", bytesRackLocal);
  appendCounter(text, "bytes.remote", bytesRemote);
  appendCounter(text, "memory_cache.bytes", memoryCacheBytes);
  appendCounter(text, "memory_cache.limit_bytes", memoryCacheLimitBytes);
  appendCounter(text, "memory_cache.hit_bytes", memoryCacheHitBytes);
  appendCounter(text, "memory_cache.reclaimed_bytes", memoryCacheReclaimedBytes);
  appendCounter(text, "shared_buffers.bytes", sharedBufferBytes);
  appendCounter(text, "shared_buffers.read_bytes", sharedReadBytes);
  appendCounter(text, "shared_buffers.written_bytes", sharedWrittenBytes);
  appendCounter(text, "mds.resent", mdsResent);
  appendCounter(text, "mds.connections", mdsConnections);
  appendCounter(text, "mds.recalls", recalls);
  appendCounter(text, "write_behind.lost_changes", lostChanges);
  appendCounter(text, "invariant_violations", invariantViolations);
  appendCounter(text, "names.all_forgotten", allNamesForgotten);
  appendCounter(text, "names.from_table", namesFromTable);
  appendCounter(text, "lock.waits", lockWaits);
  appendCounter(text, "ost.requests", dataFrames);
  appendCounter(text, "ost.resent", dataRerouted);
  appendCounter(text, "ost.connections_refused", dataRefused);
  for (size_t i = 0; i < kReadMoveNames.size(); ++i)
    appendCounter(text, "replica.reads_moved." + std::string(kReadMoveNames[i]), readsMoved[i]);
  appendCounter(text, "replica.reads_referred", readsReferred);
  appendCounter(text, "replica.changes_resent", changesToNewHead);
  appendCounter(text, "parity_fetched_bytes", parityFetchedBytes);
  appendCounter(text, "parity_decoded_bytes", parityDecodedBytes);
  appendTimer(text, "mds.questions", mdsQuestions);
  appendTimer(text, "mds.changes", mdsChanges);
  for (size_t i = 0; i < kMdsCallKinds; ++i)
    appendTimer(text, "mds." + std::string(kMdsCallNames[i]), mds[i]);
  for (auto& [op, name] : kBulkOpNames)
    appendTimer(text, std::string("ost.") + name, osts[static_cast<size_t>(op)]);
  for (size_t i = 0; i < kRequestKinds; ++i)
    appendTimer(text, "request." + std::string(kRequestNames[i]), requests[i]);
  return text;
}

}  // namespace trainfs::client
