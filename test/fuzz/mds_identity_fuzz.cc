// The small files of an MDT: refused, or a record that is written and read back the same.
#include <kj/exception.h>
#include <xxhash.h>

#include "lmdb/page_checksums.h"
#include "mds/replica/log/identity_file.h"
#include "mds/replica/log/replica_marks.h"
#include "target.h"
#include "trainfs/base/codec.h"

using namespace trainfs;
using namespace trainfs::mds;

namespace {

void check(std::string_view bytes) {
  if (const auto group = decodeReplicaGroup(bytes)) fuzz::require(!group->members.empty());
  if (const auto header = decodePageChecksumsHeader(bytes))
    fuzz::require(encodePageChecksumsHeader(*header) == bytes);
  std::optional<IdentityRecord> record;
  try {
    record = decodeIdentityRecord(bytes, "identity");
  } catch (const kj::Exception&) {
    return;  // a newer version
  }
  if (!record) return;
  fuzz::require(record->uuid.size() <= kUuidBytesMax);
  fuzz::require(decodeIdentityRecord(encodeIdentityRecord(*record), "identity") == record);
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  const auto full = encodeIdentityRecord({.uuid = "3f6c1b0e-52d4-8a97-b1c8-7e20d94a65f3",
                                          .generations = {{0, 31'000'000}, {3, 17}},
                                          .forcedIn = 5});
  return {encodeIdentityRecord({}), full, full.substr(0, full.size() - sizeof(uint64_t)),
          encodeReplicaGroup({7, {{.id = 1, .address = "a:1"}}}),
          encodePageChecksumsHeader({{1, 2}, {3, 4}})};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(fuzz::text(data, size));
  check(bytes);
  // A fuzzer cannot guess the checksum.
  check(bytes + Writer().put(XXH3_64bits(data, size)).take());
  return 0;
}
