// When a read is noted, what is told of it, and what setting times does to that.
#include <fcntl.h>
#include <linux/fs.h>
#include <time.h>

#include "client/file/access_times.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::client::test::access_times_test {

struct AccessFixture : FileFixture {
  AccessTimes times{mds};

  // A file that was changed an hour ago, and not read since.
  AccessFixture() {
    timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    auto& attributes = mds.node.attributes;
    attributes.atime = {1, 0};
    attributes.mtime = attributes.ctime = {now.tv_sec - 3600, 0};
    REQUIRE(inodes.take(*inode, mds.node, inodes.now()).current);
  }
  Time seen() {
    return AttributeView(*inode).present().atime;
  }
  size_t told() {
    times.tell();
    return script.answer("accessed") ? std::get<AccessedOp>(mds.executed.back()).files.size() : 0;
  }
};

TEST_CASE("the first read after a change is seen at once, and told later") {
  AccessFixture fixture;
  fixture.times.read(fixture.inode);
  auto first = fixture.seen();
  CHECK(first > Time{1, 0});
  fixture.times.read(fixture.inode);
  CHECK(fixture.seen() == first);  // not due again
  REQUIRE(fixture.told() == 1);
  auto& file = std::get<AccessedOp>(fixture.mds.executed.back()).files[0];
  CHECK(file.inode == kFile);
  CHECK(file.time == first);
  CHECK(fixture.told() == 0);
}

// An epoch over new files was one change after another, of a few files each.
TEST_CASE("what is read while the MDS is told waits for the next time") {
  AccessFixture fixture;
  auto other = fixture.inodes.obtain({kFile.value + 1});
  fixture.inodes.take(*other, fixture.mds.node, fixture.inodes.now());
  fixture.times.read(fixture.inode);
  fixture.times.tell();
  fixture.times.read(other);
  REQUIRE(fixture.script.answer("accessed"));
  CHECK(fixture.script.asked().empty());
  CHECK(fixture.told() == 1);
}

TEST_CASE("nothing is noted where nobody wants it") {
  AccessFixture fixture;
  auto read = [&](int flags = 0) {
    fixture.times.read(fixture.inode, flags);
    return fixture.seen() != Time{1, 0};
  };
  CHECK_FALSE(read(O_NOATIME));
  fixture.times.setPolicy({.files = false, .directories = false});
  CHECK_FALSE(read());
  fixture.times.setPolicy({.files = true, .directories = false});
  innerState(*fixture.inode).attributes.flags = FS_NOATIME_FL;
  CHECK_FALSE(read());
  innerState(*fixture.inode).attributes.flags = 0;
  CHECK(read());
}

TEST_CASE("a time that is set counts, whatever was read before") {
  AccessFixture fixture;
  fixture.times.read(fixture.inode);
  SetAttrOp set{.inode = kFile, .mask = kSetAtime, .atime = {2, 0}};
  fixture.mds.node.attributes.atime = {2, 0};
  fixture.files.changes().setAttributes(fixture.inode, {}, set,
                                        [](auto taken) { REQUIRE(taken.ok()); });
  REQUIRE(fixture.script.answer("setattr"));
  CHECK(fixture.seen() == Time{2, 0});
  CHECK(fixture.told() == 0);
}

}  // namespace trainfs::client::test::access_times_test
