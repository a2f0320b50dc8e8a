#include <catch2/catch_test_macros.hpp>
#include <sstream>

#include "backup/manifest.h"
#include "backup/store_dump.h"

namespace trainfs::formats_test {

using namespace trainfs::backup;
using namespace std::string_literals;

size_t recordsIn(const std::string& dump) {
  std::istringstream in(dump);
  size_t count = 0;
  readDumpHeader(in);
  readDumpBlocks(in, [&](const DumpRecords& records) { count += records.size(); });
  return count;
}

std::vector<ManifestEntry> entriesIn(const std::string& manifest) {
  std::istringstream in(manifest);
  std::vector<ManifestEntry> entries;
  readManifest(in, [&](ManifestEntry entry) { entries.push_back(std::move(entry)); });
  return entries;
}

TEST_CASE("a dump of version 1 is read, unless it is truncated or has a wrong bit") {
  const auto dump =
      "\x54\x44\x4d\x50\x18\x00\x00\x00\xf8\x80\xcd\x72\xfe\xcf\x7f\x67\x01\x00\x00\x00\x02\x00"
      "\x00\x00\x66\x73\x01\x00\x02\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x14\x00\x00\x00"
      "\xa2\xb8\xc5\xeb\x81\x62\xfc\xcd\x01\x01\x00\x00\x00\x61\x01\x00\x00\x00\x31\x01\x00\x00"
      "\x00\x62\x00\x00\x00\x00\x09\x00\x00\x00\x7e\x92\xe0\x73\x20\x63\xc1\xb1\x02\x02\x00\x00"
      "\x00\x00\x00\x00\x00"s;
  CHECK(dump == encodeDumpHeader({"fs", 1, {2, 3}}) + encodeDumpBlock({{"a", "1"}, {"b", ""}}) +
                    encodeDumpEnd(2));
  CHECK(recordsIn(dump) == 2);
  for (size_t i = 0; i < dump.size(); ++i) {
    auto flipped = dump;
    flipped[i] ^= 1;
    CHECK_THROWS(recordsIn(flipped));
    CHECK_THROWS(recordsIn(dump.substr(0, i)));
  }
}

TEST_CASE("a manifest of version 1 is read and written") {
  const auto stored = "trainfs manifest 1\0s 7 8 -1 2 3 4\0a/\n\xe9\0generation=1\0"s;
  const ManifestEntry entry{
      ManifestEntry::Kind::kSparseFile, "a/\n\xe9", 7, 8, {-1, 2}, {3, 4}, "generation=1"};
  CHECK(entriesIn(stored) == std::vector{entry});
  std::ostringstream out;
  writeManifestHeader(out);
  writeManifestEntry(out, entry);
  CHECK(out.str() == stored);
  CHECK_THROWS(entriesIn(stored.substr(0, stored.size() - 1)));
  for (const auto& path : {"../x"s, "/x"s, "a//b"s, ""s})
    CHECK_THROWS(entriesIn("trainfs manifest 1\0f 1 1 1 1 1 1\0"s + path + "\0\0"s));
}

}  // namespace trainfs::formats_test
