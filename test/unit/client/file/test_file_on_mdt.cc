// Files whose beginning is on their MDT.
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::file_on_mdt_test {

using namespace trainfs::client;
using namespace trainfs::client::test;

struct OnMdt : FileFixture {
  OnMdt() {
    Component first{
        .endBytes = kMdtBytesMax, .pattern = Pattern::kMdt, .stripeBytes = kMdtBytesMax};
    Component rest{.startBytes = kMdtBytesMax,
                   .stripeBytes = kBlockBytes,
                   .chains = {ChainId{0}},
                   .exists = {false}};
    layout.components = {first, rest};
    tell();
    inodes.take(*inode, mds.node, inodes.now());
    openToWrite();
  }
  const WriteOp& lastWrite() { return std::get<WriteOp>(mds.executed.back()); }
  void setSize(uint64_t bytes) {
    mds.node.attributes.sizeBytes = bytes;
    inodes.takeChange(*inode, mds.node, inodes.now());
  }
};

TEST_CASE("what is written on the MDT is known there, and not reported", "[client]") {
  OnMdt f;
  f.mds.node.attributes.sizeBytes = 7;
  f.write(3, "data");
  CHECK(f.lastWrite().offsetBytes == 3);
  CHECK(f.lastWrite().data == "data");
  CHECK(!f.lastWrite().atEnd);
  CHECK(f.present().sizeBytes == 7);
  CHECK(!Inodes::isUnreported(*f.inode));
  f.mds.data = std::string("\0\0\0da", 5);
  CHECK(f.read(2, 100) == std::string("\0da\0\0", 5));  // what the MDT does not have is zeros
}

TEST_CASE("a write across the end of what the MDT takes goes on at an OST", "[client]") {
  OnMdt f;
  std::string text = "12345";
  Result<size_t> written(Errno(EINPROGRESS));
  f.files.writes().write(f.inode, kMdtBytesMax - 2, std::as_bytes(std::span(text)), {},
                         [&](auto result) { written = result; });
  REQUIRE(f.script.asked() == Names{"write"});
  CHECK(f.lastWrite().data == "12");
  f.script.answer("write");
  REQUIRE(f.data.objects.empty());
  REQUIRE(f.script.answer("write"));
  CHECK(*written == 5);
  CHECK(f.data.objects.begin()->second.size() == 3);
  CHECK(f.present().sizeBytes == kMdtBytesMax + 3);

  // Of it the first part is all that can be told when the second fails.
  f.files.writes().write(f.inode, kMdtBytesMax - 2, std::as_bytes(std::span(text)), {},
                         [&](auto result) { written = result; });
  f.script.answer("write");
  f.data.error = EIO;
  f.script.answer("write");
  CHECK(*written == 2);
}

TEST_CASE("data that came with a name is read without a question, once", "[client]") {
  OnMdt f;
  f.mds.node.attributes.sizeBytes = 4;
  f.mds.node.data = std::make_shared<const std::string>("data");
  f.inodes.take(*f.inode, f.mds.node, f.inodes.now());
  CHECK(f.read(0, 2) == "da");
  CHECK(f.read(2, 10) == "ta");
  CHECK(f.script.asked().empty());
  f.mds.data = "DATA";
  CHECK(f.read(0, 10) == "DATA");

  // Not after others have changed it.
  f.inodes.take(*f.inode, f.mds.node, f.inodes.now());
  f.inodes.recall({{Kept::kData, kFile}});
  std::string text(4, '?');
  Result<size_t> got(Errno(EINPROGRESS));
  f.files.reads().read(f.inode, 0, std::as_writable_bytes(std::span(text)),
                       [&](auto result) { got = result; });
  f.mds.node.data = nullptr;
  f.script.answerAll();
  CHECK(text == "DATA");
}

TEST_CASE("a hole on the MDT is zeros, and no longer than the file", "[client]") {
  OnMdt f;
  f.setSize(10);
  Status punched(Errno(EINPROGRESS));
  f.files.changes().punch(f.inode, {4, 100}, false, [&](Status status) { punched = status; });
  REQUIRE(f.script.answer("write"));
  f.script.answerAll();
  CHECK(punched.ok());
  CHECK(f.lastWrite().offsetBytes == 4);
  CHECK(f.lastWrite().data == std::string(6, '\0'));
}

}  // namespace trainfs::file_on_mdt_test
