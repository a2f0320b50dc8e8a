// The files of a disk cache: a state is refused or written back the same, and only an entry's own
// header passes for it.
#include <xxhash.h>

#include "client/disk_cache/cache_format.h"
#include "client/disk_cache/reuse_tracker.h"
#include "target.h"
#include "trainfs/base/codec.h"

using namespace trainfs;
using namespace trainfs::client::disk;

namespace {

FileVersion sampleFile() {
  return makeFileVersion(1, {.inode = {7}, .sizeBytes = kMiB}, 0);
}

void check(std::string_view bytes) {
  const EntryFormat entry(sampleFile(), 0);
  fuzz::require((entry.compare(bytes) == EntryFormat::Match::kSame) ==
                bytes.starts_with(entry.header()));
  const auto state = decodeState(bytes);
  if (!state) return;
  fuzz::require(encodeState(*state) == bytes && state->nextShard < state->shards.size());
  ReuseTracker tracker(kMiB, state->clock, state->samples);
  tracker.note(sampleFile(), {0, 64 * kKiB}, ReuseTracker::Access::kMiss);
  fuzz::require(tracker.evictBefore() == kAnyEntry || tracker.evictBefore() <= tracker.now());
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  const auto state = encodeState({.fileSystem = 1,
                                  .exact = true,
                                  .clock = kGiB,
                                  .nextShard = 1,
                                  .shards = {{8192, 2, 4096}, {}},
                                  .samples = {{77, kMiB}}});
  return {state, state.substr(0, state.size() - sizeof(uint64_t)),
          std::string(EntryFormat(sampleFile(), 0).header())};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(fuzz::text(data, size));
  check(bytes);
  // A fuzzer cannot guess the checksum.
  check(bytes + Writer().put(XXH3_64bits(data, size)).take());
  return 0;
}
