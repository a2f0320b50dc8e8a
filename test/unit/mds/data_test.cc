// Data that is on the MDT: what is written is there, as long as the file is.
#include "fixture.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds::data_test {

template <typename StoreType>
struct OnMdt : Fixture<StoreType> {
  SessionId writer = this->session();
  InodeId file = make("file");

  InodeId make(const std::string& name) {
    auto op = this->creation(kRootInode, name, S_IFREG | 0644);
    op.layout = layoutOnMdt();
    op.writing = true;
    return this->run(op, writer).inode;
  }
  int write(uint64_t offset, const std::string& data) {
    return this->error(WriteOp{.inode = file, .offsetBytes = offset, .data = data}, writer);
  }
  std::string data() { return *read(*this->view(), file); }
  int truncate(uint64_t size) {
    return this->error(SetAttrOp{.inode = file, .mask = kSetSize, .sizeBytes = size}, writer);
  }
};

TEMPLATE_TEST_CASE("what is written on the MDT can be read, zeros in between", "[mds]", MemStore,
                   LmdbStore) {
  OnMdt<TestType> fs;
  CHECK(fs.data().empty());
  REQUIRE(fs.write(0, "abcdef") == 0);
  REQUIRE(fs.write(2, "xy") == 0);
  CHECK(fs.data() == "abxyef");
  CHECK(fs.attributes(fs.file).sizeBytes == 6);
  CHECK(fs.attributes(fs.file).usedBytes == 4096);
  CHECK(fs.attributes(fs.file).mtime == fs.now);
  REQUIRE(fs.write(8, "z") == 0);
  CHECK(fs.data() == std::string("abxyef\0\0z", 9));
  REQUIRE(fs.write(kMdtBytesMax - 1, "e") == 0);
  CHECK(fs.attributes(fs.file).sizeBytes == kMdtBytesMax);
  CHECK(fs.attributes(fs.file).usedBytes == kMdtBytesMax);
  CHECK(problemsOf(*fs.view()).empty());
}

TEMPLATE_TEST_CASE("what was cut off does not come back", "[mds]", MemStore, LmdbStore) {
  OnMdt<TestType> fs;
  REQUIRE(fs.write(0, "abcdef") == 0);
  REQUIRE(fs.truncate(3) == 0);
  REQUIRE(fs.truncate(100) == 0);
  CHECK(fs.data() == "abc");
  CHECK(fs.attributes(fs.file).sizeBytes == 100);
  REQUIRE(fs.truncate(0) == 0);
  CHECK(fs.data().empty());
  CHECK(problemsOf(*fs.view()).empty());
}

TEMPLATE_TEST_CASE("data on the MDT goes with its file, and not before", "[mds]", MemStore,
                   LmdbStore) {
  OnMdt<TestType> fs;
  REQUIRE(fs.write(0, "data") == 0);
  UnlinkOp unlink{.parent = kRootInode, .name = "file", .holders = {{fs.file, fs.writer}}};
  REQUIRE(fs.error(unlink, fs.writer) == 0);
  CHECK(fs.data() == "data");
  REQUIRE(fs.error(ReleaseOp{fs.file}, fs.writer) == 0);
  CHECK(read(*fs.view(), fs.file).errnoOrZero() == ESTALE);
  CHECK(!fs.view()->get(dataKey(fs.file)));
  CHECK(problemsOf(*fs.view()).empty());
}

TEMPLATE_TEST_CASE("who may not write on the MDT changes nothing", "[mds]", MemStore, LmdbStore) {
  OnMdt<TestType> fs;
  REQUIRE(fs.write(0, "data") == 0);
  auto striped = fs.Fixture<TestType>::file(kRootInode, "striped");
  REQUIRE(fs.error(OpenWriteOp{striped}, fs.writer) == 0);
  auto stranger = fs.session();
  auto before = fs.content();
  CHECK(fs.error(WriteOp{.inode = fs.file, .data = "x"}, stranger) == ESTALE);
  CHECK(fs.error(WriteOp{.inode = striped, .data = "x"}, fs.writer) == EINVAL);
  CHECK(fs.write(kMdtBytesMax - 1, "xy") == EINVAL);
  CHECK(fs.write(0, "") == EINVAL);
  WriteOp append{.inode = fs.file, .offsetBytes = 3, .data = "x", .atEnd = true};
  CHECK(fs.error(append, fs.writer) == EIO);
  CHECK(fs.content() == before);
  append.offsetBytes = 4;
  CHECK(fs.error(append, fs.writer) == 0);
  CHECK(fs.data() == "datax");
}

TEMPLATE_TEST_CASE("data on the MDT counts for quotas", "[mds]", MemStore, LmdbStore) {
  OnMdt<TestType> fs;
  REQUIRE(fs.error(SetQuotaOp{.kind = QuotaKind::kUser, .id = 5, .bytesHard = 8192}) == 0);
  REQUIRE(fs.error(SetAttrOp{.inode = fs.file, .mask = kSetUid, .uid = 5}) == 0);
  fs.identity.uid = 5;
  REQUIRE(fs.write(0, std::string(8192, 'x')) == 0);
  CHECK(fs.write(8192, "y") == EDQUOT);
  CHECK(fs.write(0, "y") == 0);
  fs.identity.uid = 0;
  CHECK(fs.write(8192, "y") == 0);
  CHECK(quotaOf(*fs.view(), QuotaKind::kUser, 5).bytes.used == 12288);
  CHECK(problemsOf(*fs.view()).empty());
}

TEMPLATE_TEST_CASE("a page of a directory brings data of files that are all on the MDT", "[mds]",
                   MemStore, LmdbStore) {
  OnMdt<TestType> fs;
  REQUIRE(fs.write(0, "data") == 0);
  fs.Fixture<TestType>::file(kRootInode, "striped");
  fs.make("empty");
  auto view = fs.view();
  auto page = *readdir(*view, kRootInode, 0, 10, Listed::kNodesWithData);
  REQUIRE(page.entries.size() == 3);
  for (auto& entry : page.entries)
    CHECK(entry.data == (entry.name == "file" ? std::optional<std::string>("data") : std::nullopt));
  CHECK(!readdir(*view, kRootInode, 0, 10)->entries[0].data);
}

}  // namespace trainfs::mds::data_test
