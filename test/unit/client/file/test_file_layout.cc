// How the client follows a layout that a move replaces. The fake MDS confirms every layout at once.
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::client::test::file_layout_test {

struct MovedFile : FileFixture {
  // The MDS has swapped the layout, and this client has been recalled.
  void move() {
    ++layout.generation;
    layout.components[0].exists = {true, false};
    tell();
    inodes.recall({{Kept::kData, kFile}});
  }
  void startWrite(const std::string& text, Result<size_t>& result) {
    files.writes().write(inode, 0, std::as_bytes(std::span(text)), {},
                         [&result](const auto& written) { result = written; });
  }
};

TEST_CASE("a pause is acknowledged after the writes in flight are synced and reported") {
  MovedFile file;
  file.openToWrite();
  const std::string text = "in flight";
  Result<size_t> written = Errno(EINPROGRESS);
  file.startWrite(text, written);
  int acknowledged = 0;
  // The second pause comes after the first has timed out at the MDS.
  for (int i = 0; i < 2; ++i)
    file.files.syncs().pauseWrites(file.inode, true,
                                   [&](bool paused) { acknowledged += paused ? 1 : 0; });
  CHECK(file.script.asked() == Names{"write"});
  REQUIRE(file.script.answer("write"));
  REQUIRE(file.script.answer("sync"));
  CHECK(acknowledged == 0);
  file.script.answerAll();
  CHECK(acknowledged == 2);
  CHECK(file.lastReport().sizeBytes == text.size());
  CHECK(file.lastReport().generation == 1);
}

TEST_CASE("a client that does not know of a writer yet does not acknowledge a pause") {
  MovedFile file;
  bool acknowledged = true;
  file.files.syncs().pauseWrites(file.inode, true, [&](bool paused) { acknowledged = paused; });
  CHECK(!acknowledged);
}

TEST_CASE("a late reply brings a newer layout, but never an older one") {
  MovedFile file;
  const Node old = file.mds.node;
  const auto askedAt = file.inodes.now();
  file.move();
  file.inodes.take(*file.inode, file.mds.node, askedAt);
  CHECK(innerState(*file.inode).layout->generation == 2);
  file.inodes.take(*file.inode, old, file.inodes.now());
  file.inodes.takeLayout(*file.inode, old);
  CHECK(innerState(*file.inode).layout->generation == 2);
}

TEST_CASE("a layout without chains can be replaced by one with fewer components") {
  MovedFile file;
  const Node placed = file.mds.node;
  file.layout.components = {{.endBytes = kGiB}, {.startBytes = kGiB}};
  file.tell();
  const auto other = file.inodes.obtain({8});
  file.inodes.take(*other, file.mds.node, file.inodes.now());
  file.inodes.takeChange(*other, placed, file.inodes.now());
  CHECK(*innerState(*other).layout == *placed.layout);
  file.inodes.takeLayout(*other, file.mds.node);
  CHECK(*innerState(*other).layout == *placed.layout);
}

TEST_CASE("a read whose objects a move has destroyed is repeated") {
  MovedFile file;
  file.openToWrite();
  file.write(0, "old");
  file.mds.node.attributes.sizeBytes = 3;
  std::string text(3, '?');
  Result<size_t> got = Errno(EINPROGRESS);
  file.files.reads().read(file.inode, 0, std::as_writable_bytes(std::span(text)),
                          [&](const auto& result) { got = result; });
  file.move();
  file.data.objects[{kFile, 2, 0, 0}] = {std::byte{'n'}, std::byte{'e'}, std::byte{'w'}};
  file.data.error = EIO;
  REQUIRE(file.script.answer("read"));
  file.data.error = 0;
  file.script.answerAll();
  CHECK(got.ok());
  CHECK(text == "new");
}

TEST_CASE("a write that an eviction has stopped is planned again") {
  MovedFile file;
  file.openToWrite();
  const std::string text = "late";
  Result<size_t> written = Errno(EINPROGRESS);
  file.startWrite(text, written);
  file.files.layouts().doubtLayouts(0);
  file.move();
  file.inodes.take(*file.inode, file.mds.node, file.inodes.now());
  file.data.error = EIO;
  REQUIRE(file.script.answer("write"));
  file.data.error = 0;
  file.script.answerAll();
  CHECK(written.ok());
  REQUIRE(file.data.objects.size() == 1);
  CHECK(file.data.objects.begin()->first.generation == 2);
}

TEST_CASE("an eviction sets the flag of its own MDT and session only") {
  FileFixture file;
  IoContext io{file.mds, file.data, file.inodes, file.coherence, file.recalls, file.alarms};
  FileReports reports(io);
  FileAttributes attributes(io, reports);
  FileLayouts layouts(io, attributes);
  const auto evicted = layouts.evicted(0), other = layouts.evicted(1);
  layouts.doubtLayouts(0);
  CHECK(evicted->load());
  CHECK(!other->load());
  CHECK(!layouts.evicted(0)->load());
}

TEST_CASE("an operation on shared objects is repeated only after they have been copied") {
  FileFixture file;
  auto& layouts = file.files.layouts();
  int error = 0, repeats = 0;
  const auto answer = layouts.orAgain<Done>(
      file.inode, [&](Status status) { error = status.errnoOrZero(); }, [&] { ++repeats; });
  layouts.setUnsharer([](InodeId, const Answer<Done>& copied) { copied(Errno(ENOSPC)); });
  answer(Errno(kObjectsAreShared));
  CHECK(error == ENOSPC);
  CHECK(repeats == 0);
  layouts.setUnsharer([](InodeId, const Answer<Done>& copied) { copied(Done{}); });
  answer(Errno(kObjectsAreShared));
  CHECK(repeats == 1);
}

TEST_CASE("a recall is acknowledged after the report, also if that fails") {
  FileFixture file;
  file.openToWrite();
  file.write(0, "new");
  IoContext io{file.mds, file.data, file.inodes, file.coherence, file.recalls, file.alarms};
  FileReports reports(io);
  bool acknowledged = false;
  reports.reportForRecall(file.inode, [&] { acknowledged = true; });
  CHECK(!acknowledged);
  CHECK(file.lastReport().sizeBytes == 3);
  file.mds.executeError = EIO;
  REQUIRE(file.script.answer("report"));
  CHECK(acknowledged);
  CHECK(Inodes::isUnreported(*file.inode));
}

}  // namespace trainfs::client::test::file_layout_test
