// What a segment of the MDT's log holds: heads, records, commands: a kj exception that says what is
// damaged, or values that are written and read back the same; records lie within the segment.
#include <kj/exception.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <set>
#include <span>
#include <variant>

#include "lib/cpp/operations.h"
#include "mds/replica/log/log_record.h"
#include "mds/state/model/command_record.h"
#include "refusal.h"

using namespace trainfs;
using namespace trainfs::mds;
using fuzz::require;

namespace {

constexpr uint64_t kSeed = 7;

std::vector<std::string> someCommands() {
  std::vector<std::string> encoded;
  std::set<size_t> kinds;
  for (auto& op : oneOfEachOperation()) {
    kinds.insert(op.index());
    encoded.push_back(encodeCommand({.session = {2},
                                     .slot = 3,
                                     .sequence = 9,
                                     .identity = {7, 8, {9}},
                                     .now = {5, 6},
                                     .op = op}));
  }
  require(kinds.size() == std::variant_size_v<Operation>);
  encoded.push_back(encodeCommand(commandWithTrash()));
  return encoded;
}

}  // namespace

// The first byte says what the rest is.
std::vector<std::string> fuzz::seeds() {
  std::vector<std::string> seeds;
  LogRecord record{.firstIndex = 1, .entries = {}};
  auto commands = someCommands();
  for (auto& command : commands) {
    seeds.push_back('\0' + command);
    record.entries.push_back({.term = 2, .bytes = command});
  }
  record.entries.push_back({.term = 3, .kind = LogEntry::Kind::kBarrier});
  std::string one = encodeLogRecord({.firstIndex = 1, .entries = {record.entries[0]}}, kSeed);
  seeds.push_back('\1' + one +
                  encodeLogRecord({.firstIndex = 2, .entries = {record.entries[1]}}, kSeed));
  seeds.push_back('\1' + encodeLogRecord(record, kSeed));
  seeds.push_back('\3' + seeds.back().substr(1));
  seeds.push_back('\2' + encodeSegmentHead({.sequence = 4, .seed = kSeed}));
  return seeds;
}

namespace {

// Makes the sums of records fit, to reach what they guard; their form is in src/mds/replica/log/log_record.cc.
void seal(std::span<char> records) {
  constexpr size_t kHeadBytes = 32, kSumOffset = 24;
  while (records.size() >= kHeadBytes) {
    uint32_t bytes;
    std::memcpy(&bytes, records.data() + 4, sizeof bytes);
    if (bytes > records.size() - kHeadBytes) return;
    uint64_t sum = XXH3_64bits_withSeed(records.data(), kSumOffset, kSeed);
    sum = XXH3_64bits_withSeed(records.data() + kHeadBytes, bytes, sum);
    std::memcpy(records.data() + kSumOffset, &sum, sizeof sum);
    records = records.subspan(std::min(records.size(), logRecordBytes(0, bytes)));
  }
}

void readSegment(std::string_view records, bool sealed) {
  std::string segment(kSegmentHeadBytes, '\0');
  segment.append(records);
  if (sealed) seal(std::span(segment).subspan(kSegmentHeadBytes));
  const auto first = peekFirstEntry(segment, kSeed);
  LogRecordReader reader(segment, kSeed);
  size_t entryBytes = 0;
  for (bool isFirst = true; auto record = reader.next(); isFirst = false) {
    if (isFirst && !reader.skippedAt())
      require(first == LogPosition{record->firstIndex, record->entries[0].term});
    for (auto& entry : record->entries) {
      require(entry.bytes.data() >= segment.data());
      require(entry.bytes.data() + entry.bytes.size() <= segment.data() + segment.size());
      entryBytes += entry.bytes.size();
    }
    require(entryBytes <= segment.size());
    if (auto at = reader.skippedAt()) require(*at < segment.size());
  }
}

void decodeAs(uint8_t kind, std::string_view bytes) {
  if (kind == 0) {
    auto once = encodeCommand(decodeCommand(bytes));
    require(encodeCommand(decodeCommand(once)) == once);
  } else if (kind == 1 || kind == 3) {
    readSegment(bytes, kind == 3);
  } else if (auto head = decodeSegmentHead(bytes, "segment")) {
    auto again = decodeSegmentHead(encodeSegmentHead(*head), "segment");
    require(again && again->sequence == head->sequence && again->seed == head->seed);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  fuzz::mayRefuse([&] { decodeAs(data[0], fuzz::text(data + 1, size - 1)); });
  return 0;
}
