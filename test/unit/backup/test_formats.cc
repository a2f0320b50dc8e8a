#include <sys/mman.h>

#include <catch2/catch_test_macros.hpp>
#include <sstream>

#include "backup_formats/class_state.h"
#include "backup_formats/manifest.h"
#include "backup_formats/sorted_index.h"
#include "backup_formats/store_dump.h"
#include "backup_formats/stored_backup.h"
#include "base/small_file.h"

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

TEST_CASE("the dump of an MDT is found among several") {
  std::string dumps;
  for (const uint16_t mdt : {0, 2})
    dumps += encodeDumpHeader({"fs", mdt, {}}) + encodeDumpBlock({}) +
             encodeDumpBlock({{"mdt", std::to_string(mdt)}}) + encodeDumpEnd(1);
  for (const uint16_t mdt : {0, 1, 2}) {
    std::istringstream in(dumps);
    REQUIRE(findDump(in, mdt).has_value() == (mdt != 1));
    if (mdt == 1) continue;
    readDumpBlocks(in, [&](const DumpRecords& records) {
      for (const auto& record : records) CHECK(record.second == std::to_string(mdt));
    });
  }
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

TEST_CASE("a manifest of version 1 is read") {
  const auto stored = "trainfs manifest 1\0s 7 8 -1 2 3 4\0a/\n\xe9\0generation=1\0"s;
  const ManifestEntry entry{
      ManifestEntry::Kind::kSparseFile, "a/\n\xe9", 7, 8, {-1, 2}, {3, 4}, "generation=1"};
  CHECK(entriesIn(stored) == std::vector{entry});
  CHECK_THROWS(entriesIn(stored.substr(0, stored.size() - 1)));
  for (const auto& path : {"../x"s, "/x"s, "a//b"s, ""s})
    CHECK_THROWS(entriesIn("trainfs manifest 1\0f 1 1 1 1 1 1\0"s + path + "\0\0"s));
}

TEST_CASE("a manifest of version 2 is read and written") {
  using enum ManifestEntry::Kind;
  const auto stored =
      "trainfs manifest 2\0"
      "9 5\0f 7 8 -1 2 3 4 16 42\0a\0generation=1\0l 8 4 1 2 3 4 0 0\0b\0../c\0"s;
  const std::vector<ManifestEntry> entries = {
      {kFile, "a", 7, 8, {-1, 2}, {3, 4}, "generation=1", 16, 42},
      {kSymlink, "b", 8, 4, {1, 2}, {3, 4}, "", 0, 0, "../c"}};
  CHECK(entriesIn(stored) == entries);
  std::ostringstream out;
  writeManifestHeader(out, {9, 5});
  for (const auto& entry : entries) writeManifestEntry(out, entry);
  CHECK(out.str() == stored);
}

TEST_CASE("a manifest of version 3 has origins, and only valid ones") {
  const auto manifestWith = [](const char* version, const char* size, const std::string& origin) {
    return "trainfs manifest "s + version + "\0"s + "9 5\0r 7 "s + size + " 1 2 3 4 0 0\0a\0\0"s +
           origin;
  };
  const auto origin = "corpus\0k/l\0v\0e\0"s + "1\0"s;
  const ManifestEntry entry{.kind = ManifestEntry::Kind::kReleased,
                            .path = "a",
                            .inode = 7,
                            .sizeBytes = 8,
                            .mtime = {1, 2},
                            .ctime = {3, 4},
                            .origin = {"corpus", "k/l", "v", "e", true}};
  CHECK(entriesIn(manifestWith("3", "8", origin)) == std::vector{entry});
  std::ostringstream out;
  writeManifestHeader(out, {9, 5});
  writeManifestEntry(out, entry);
  markManifestWithOrigins(out);
  CHECK(out.str() == manifestWith("3", "8", origin));

  for (const char* version : {"2", "4"})
    CHECK_THROWS(entriesIn(manifestWith(version, "8", origin)));
  for (const char* size : {"0", "-1"}) CHECK_THROWS(entriesIn(manifestWith("3", size, origin)));
  for (size_t bytes = 0; bytes < origin.size(); ++bytes)
    CHECK_THROWS(entriesIn(manifestWith("3", "8", origin.substr(0, bytes))));
  const std::string tooLong(1025, 'x');
  for (const auto& wrong :
       {"\0k\0v\0e\0"s, "b\0\0v\0e\0"s, "b\0../k\0v\0e\0"s, "b\0/k\0v\0e\0"s, "b\0k\0v\0\0"s,
        "b\0"s + tooLong + "\0v\0e\0"s, tooLong + "\0k\0v\0e\0"s})
    CHECK_THROWS(entriesIn(manifestWith("3", "8", wrong + "0\0"s)));
}

TEST_CASE("the tags of a backup have its buckets") {
  StoredBackup made{.className = "c", .seconds = 5};
  for (size_t i = 0; i < kBucketUsesMax + 2; ++i)
    addBucketUse(made.buckets, "b" + std::to_string(i), {2, 30, 1});
  CHECK(made.buckets.at(kOtherBuckets) == BucketUse{4, 60, 2});
  made.buckets = {{"corpus", {2, 30, 1}}};
  const auto tags = tagsOf(made, 0);
  CHECK(tags.back() == "trainfs-bucket=2:30:1:corpus");
  CHECK(backupsAmong({{.id = "a", .tags = tags}}).at(0).buckets == made.buckets);
}

TEST_CASE("a class state of version 1 is read whole or not at all") {
  const ClassState state{.run = 1,
                         .baseRun = 2,
                         .backupId = "b",
                         .baseId = "a",
                         .deltas = 3,
                         .policyDigest = 4,
                         .quotasDigest = 5,
                         .treeFiles = 6,
                         .cursors = {{"history", 7, 8}},
                         .members = {{9, MemberKind::kOther}},
                         .guests = {{10, 11}},
                         .linked = {{"x/\xe9", LinkRole::kTarget}},
                         .retries = {12},
                         .substitutes = {"y"}};
  const auto bytes =
      "\x01\x01\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x62"
      "\x01\x00\x00\x00\x61\x03\x00\x00\x00\x00\x00\x00\x00\x04\x00\x00\x00\x00\x00\x00\x00\x05"
      "\x00\x00\x00\x00\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00"
      "\x00\x07\x00\x00\x00\x68\x69\x73\x74\x6f\x72\x79\x07\x00\x00\x00\x08\x00\x00\x00\x00\x00"
      "\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x09\x00\x00\x00\x00\x00\x00\x00\x02\x01\x00\x00"
      "\x00\x00\x00\x00\x00\x0a\x00\x00\x00\x00\x00\x00\x00\x0b\x00\x00\x00\x00\x00\x00\x00\x01"
      "\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x78\x2f\xe9\x01\x01\x00\x00\x00\x00\x00\x00"
      "\x00\x0c\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x79"s;
  CHECK(encodeClassState(state) == bytes);
  CHECK(decodeClassState(bytes) == state);
  for (size_t i = 0; i < bytes.size(); ++i) CHECK(!decodeClassState(bytes.substr(0, i)));
}

TEST_CASE("a sorted index finds each of its keys and no other") {
  constexpr uint64_t kKeys = 10'000;
  std::vector<SortedIndex::Pair> pairs;
  for (uint64_t i = 0; i < 2 * kKeys; ++i) pairs.push_back({2 * (i * 7 % kKeys), i * 7 % kKeys});
  Descriptor file(memfd_create("index", MFD_CLOEXEC));
  REQUIRE(writeAll(*file, SortedIndex::encode(pairs)));
  SortedIndex index(std::move(file));
  for (uint64_t key = 0; key < 2 * kKeys; ++key)
    REQUIRE(index.find(key) == (key % 2 == 0 ? std::optional(key / 2) : std::nullopt));
  CHECK(!SortedIndex().find(0));
}

}  // namespace trainfs::formats_test
