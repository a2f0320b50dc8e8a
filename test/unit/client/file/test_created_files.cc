// Another process of the node uses a new file before the reply to its create has arrived.
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::client::test::created_files_test {

// The create is in flight from the start.
struct NewFile : FileFixture {
  void replyToCreate(InodeId id, bool writing) {
    spawn(files.handles().adoptCreated(inodes.obtain(id), writing, askedAt),
          [this](Status status) { adopted = status; });
  }
  void openAndClose() {
    openToWrite();
    files.handles().close(inode, true);
    REQUIRE(script.asked() == Names{"release"});
  }

  Instant askedAt = inodes.now();
  Status adopted = Errno(EINPROGRESS);
};

TEST_CASE("a new file needs no open unless it was closed during its create", "[client]") {
  NewFile file;
  InodeId created = kFile;
  SECTION("no other process has found it") {}
  SECTION("another process still has it open") {
    file.openToWrite();
  }
  SECTION("another file was closed") {
    file.openAndClose();
    REQUIRE(file.script.answer("release"));
    created = {kFile.value + 1};
  }
  SECTION("the close came before the create") {
    file.openAndClose();
    REQUIRE(file.script.answer("release"));
    file.askedAt = file.inodes.tick();
  }
  file.replyToCreate(created, true);
  CHECK(file.adopted.ok());
  CHECK(file.script.asked().empty());
  CHECK(file.inodes.isOpen(created));
}

TEST_CASE("a new file is opened again if it was closed during its create", "[client]") {
  NewFile file;
  file.openAndClose();
  SECTION("the release is complete") {
    REQUIRE(file.script.answer("release"));
    file.replyToCreate(kFile, true);
  }
  SECTION("the release is in flight") {
    file.replyToCreate(kFile, true);
    CHECK(file.script.asked() == Names{"release"});
    REQUIRE(file.script.answer("release"));
  }
  SECTION("the client has forgotten the inode") {
    REQUIRE(file.script.answer("release"));
    file.inode.reset();
    file.inodes.dropIfUnused(kFile);
    REQUIRE(file.inodes.find(kFile) == nullptr);
    file.replyToCreate(kFile, true);
    file.inode = file.inodes.obtain(kFile);
  }
  CHECK(file.adopted.errnoOrZero() == EINPROGRESS);
  REQUIRE(file.script.answer("open to write"));
  CHECK(file.adopted.ok());
  CHECK(file.told() == OpenState::Told::kMarked);

  file.files.handles().close(file.inode, true);
  CHECK(file.script.answer("release"));
  CHECK_FALSE(file.inodes.isOpen(kFile));
}

TEST_CASE("a new file gets the write mark back that a last report has removed", "[client]") {
  NewFile file;
  file.files.handles().open(file.inode, false, [](Status status) { REQUIRE(status.ok()); });
  file.openToWrite();
  file.files.handles().close(file.inode, true);
  REQUIRE(file.script.answer("report"));
  REQUIRE(file.script.asked().empty());  // the reader prevents a release

  file.replyToCreate(kFile, true);
  REQUIRE(file.script.answer("open to write"));
  CHECK(file.adopted.ok());
}

TEST_CASE("a new file is opened again for reading even under a delegation", "[client]") {
  NewFile file;
  file.openAndClose();
  REQUIRE(file.script.answer("release"));
  file.replyToCreate(kFile, false);
  REQUIRE(file.script.answer("open"));
  CHECK(file.adopted.ok());
}

TEST_CASE("a new file keeps its handle if it cannot be opened again", "[client]") {
  NewFile file;
  file.openAndClose();
  REQUIRE(file.script.answer("release"));
  file.mds.openError = ETXTBSY;
  file.replyToCreate(kFile, true);
  REQUIRE(file.script.answer("open to write"));
  CHECK(file.adopted.errnoOrZero() == ETXTBSY);
  CHECK(file.inodes.isOpen(kFile));
  CHECK(file.script.asked().empty());
}

}  // namespace trainfs::client::test::created_files_test
