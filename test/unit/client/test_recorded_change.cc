// The records of queued changes, as a successor reads them.
#include <unistd.h>

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <cstring>
#include <string>

#include "client/dirops/recorded_change.h"

namespace trainfs::client::recorded_change_test {

using Kind = BatchedChange::Kind;

uint32_t versionOf(const RecordFile& file) {
  uint32_t version = 0;
  REQUIRE(pread(file.descriptor(), &version, sizeof version, 8) == sizeof version);
  return version;
}

TEST_CASE("only the changes of write-behind shut older successors out", "[restart]") {
  const auto file = RecordFile::create();
  const RecordedChange unlink(file.get(), {.kind = Kind::kUnlink, .directory = {1}}, 1);
  CHECK(versionOf(*file) == 1);
  const RecordedChange mkdir(file.get(), {.kind = Kind::kMkdir, .directory = {1}}, 2);
  CHECK(versionOf(*file) == 2);
  CHECK(mkdir.change().kind == Kind::kMkdir);
}

TEST_CASE("a record has the target of a symlink up to its last byte", "[restart]") {
  const auto file = RecordFile::create();
  BatchedChange link{.kind = Kind::kSymlink, .directory = {1}, .inode = {2}, .name = "name"};
  for (const size_t bytes : {size_t{1}, HoldRecord::kTextBytes - link.name.size()}) {
    link.target.assign(bytes, 't');
    REQUIRE(RecordedChange::fits(link));
    const auto read = RecordedChange(file.get(), link, 1).change();
    CHECK(read.name == link.name);
    CHECK(read.target == link.target);
  }
  link.target += 't';
  CHECK_FALSE(RecordedChange::fits(link));
}

// The words are a sample of version 2 of docs/formats/client-records.md. Never change them.
TEST_CASE("a record of new attributes keeps its format", "[restart]") {
  constexpr std::array<uint32_t, 10> kSample{0x37, 0640, 3, 4, 5, 0, 7, 0, 6, 8};
  const auto file = RecordFile::create();
  HoldRecord record{.directory = {1}, .inode = {2}, .fact = HoldRecord::Fact{7}};
  std::memcpy(record.name.data(), kSample.data(), sizeof kSample);
  const auto sample = RecordedChange(Recorded<HoldRecord>(file.get(), record)).change();
  for (const auto& change : {sample, RecordedChange(file.get(), sample, 1).change()}) {
    const auto& set = change.attributes;
    CHECK(change.kind == Kind::kSetAttr);
    CHECK(change.name.empty());
    CHECK(set.mask == (kSetMode | kSetUid | kSetGid | kSetAtime | kSetMtime));
    CHECK(std::array{set.mode, set.uid, set.gid} == std::array<uint32_t, 3>{0640, 3, 4});
    CHECK(set.atime == Time{5, 6});
    CHECK(set.mtime == Time{7, 8});
  }
}

// The bytes are a sample of version 5 of docs/formats/client-records.md. Never change them.
TEST_CASE("a record of a rename keeps its format", "[restart]") {
  const auto file = RecordFile::create();
  HoldRecord record{.directory = {1},
                    .inode = {2},
                    .permissions = 3,
                    .fact = HoldRecord::Fact{8},
                    .nameBytes = 4,
                    .name = {"fromnew"}};
  record.name[244] = 5;
  record.name[252] = 6;
  const auto sample = RecordedChange(Recorded<HoldRecord>(file.get(), record)).change();
  for (const auto& change : {sample, RecordedChange(file.get(), sample, 1).change()}) {
    CHECK(change.kind == Kind::kRename);
    CHECK(change.name == "from");
    CHECK(change.newName == "new");
    CHECK(change.otherDirectory == InodeId{5});
    CHECK(change.replaced == InodeId{6});
  }
  CHECK(versionOf(*file) == 5);
  for (const auto& [fact, kind] : {std::pair(9, Kind::kLink), std::pair(10, Kind::kUnlinkExtra)}) {
    record.fact = static_cast<HoldRecord::Fact>(fact);
    CHECK(RecordedChange(Recorded<HoldRecord>(file.get(), record)).change().kind == kind);
  }
}

TEST_CASE("a record has the names of a rename up to their last byte", "[restart]") {
  const auto file = RecordFile::create();
  BatchedChange rename{.kind = Kind::kRename,
                       .name = std::string(200, 'a'),
                       .otherDirectory = {UINT64_MAX},
                       .newName = std::string(44, 'b')};
  REQUIRE(RecordedChange::fits(rename));
  const auto read = RecordedChange(file.get(), rename, 1).change();
  CHECK(read.name == rename.name);
  CHECK(read.newName == rename.newName);
  CHECK(read.otherDirectory == rename.otherDirectory);
  rename.newName += 'b';
  CHECK_FALSE(RecordedChange::fits(rename));
}

}  // namespace trainfs::client::recorded_change_test
