#include <catch2/catch_test_macros.hpp>
#include <sstream>

#include "backup/manifest.h"
#include "backup/store_dump.h"

using namespace trainfs::backup;
using namespace std::string_literals;

namespace {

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

}  // namespace

TEST_CASE("a dump that is truncated or has a wrong bit is refused") {
  const auto dump = encodeDumpHeader({"fs", 1, {2, 3}}) + encodeDumpBlock({{"a", "1"}, {"b", ""}}) +
                    encodeDumpEnd(2);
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
