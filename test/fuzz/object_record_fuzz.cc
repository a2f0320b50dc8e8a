// Records of the OST's index, and the names of its files: refused, or exactly these bytes.
#include "oss/store/object_record.h"
#include "oss/control/scrub_record.h"
#include "oss/store/affiliation.h"
#include "oss/store/index/start_file.h"
#include "oss/store/mark_log.h"
#include "target.h"
#include "trainfs/base/codec.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

using namespace trainfs;
using namespace trainfs::oss;
using fuzz::require;

namespace {

// Whatever the list says, the changed blocks are within the record's range.
void checkDirtyList(const std::vector<uint64_t>& list) {
  const ObjectRecord record{.dirty = true, .version = 1, .sizeBytes = 1 << 20, .changed = {3, 16}};
  const BlockSet changed = changedBlocks(record, list);
  require(record.changed.contains(changed.hull()));
  require(unchangedBytes(record, changed) < record.sizeBytes);
  require(changedBlocks(record, encodeDirtyList(record.version, changed)) == changed);
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  StoredRecord clean{.record = {.version = 3, .sizeBytes = 70000}, .firstSums = {1, 2}};
  StoredRecord dirty{.record = {.dirty = true, .version = 1}, .firstSums = {}};
  StoredRecord partly{.record = {.dirty = true, .sizeBytes = 1 << 20, .changed = {3, 9}},
                      .firstSums = {}};
  auto scrub = encodeScrubRecord({.status = {.running = true, .corruptObjects = {{InodeId{5}}}}});
  return {encodeRecord(clean),
          encodeRecord(dirty),
          encodeRecord(partly),
          encodeSums({1, 2, 3}),
          encodeSums({1, 3, 5, 9, 16}),
          encodeRun({.boot = 5, .verifier = 6, .serving = true}),
          encodeStart({.accepted = 7, .current = 8}),
          encodeIdentity({.uuid = "0f8fad5b", .generations = {{0, 1}, {3, 2}}}),
          encodeMarkRecord({.number = 3, .keys = {"one", "two"}})->substr(0, 25),
          encodeMarkRecord({.number = 4, .keys = {"one"}, .values = {{"k", "v"}}})->substr(0, 30),
          encodeKnownStarts({{0, {{1, 2}, 3}}, {4, {}}}),
          scrub,
          scrub.substr(0, scrub.size() - sizeof(uint64_t)),
          objectIdHex({InodeId{5}, 1, 2, 3})};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  auto bytes = fuzz::text(data, size);
  if (auto stored = decodeRecord(bytes)) require(encodeRecord(*stored) == bytes);
  if (auto sums = decodeSums(bytes)) {
    require(encodeSums(*sums) == bytes);
    checkDirtyList(*sums);
  }
  if (auto run = decodeRun(bytes)) require(encodeRun(*run) == bytes);
  if (auto start = decodeStart(bytes)) require(encodeStart(*start) == bytes);
  if (auto identity = decodeIdentity(bytes)) require(encodeIdentity(*identity) == bytes);
  // Also with a valid checksum, which the fuzzer would not find.
  auto sealed = std::string(bytes) + Writer().put(blockSum(data, size)).take();
  for (std::string_view input : {std::string_view(bytes), std::string_view(sealed)})
    if (auto scrub = decodeScrubRecord(input)) require(encodeScrubRecord(*scrub) == input);
  if (auto starts = decodeKnownStarts(sealed)) require(encodeKnownStarts(*starts) == sealed);
  auto logged = std::string(bytes);
  logged.resize(kMarkRecordBytes - sizeof(uint64_t));
  logged += Writer().put(blockSum(logged.data(), logged.size())).take();
  for (std::string_view input : {std::string_view(bytes), std::string_view(logged)})
    if (auto record = decodeMarkRecord(input)) require(encodeMarkRecord(*record) == input);
  if (auto id = parseObjectIdHex(bytes)) require(objectIdHex(*id) == bytes);
  return 0;
}
