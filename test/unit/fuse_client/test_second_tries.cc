#include "fuse_client/kernel/second_tries.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::second_tries_test {

using namespace trainfs::client;
using namespace trainfs::client::test;

constexpr int kCaller = 17;

struct Fixture : FileFixture {
  SecondTries tries{files.handles()};
  Status keep(int caller) {
    Status kept(Errno(EINPROGRESS));
    tries.keep(caller, inode, [&](Status status) { kept = status; });
    script.answerAll();
    return kept;
  }
};

TEST_CASE("what a caller finds after ESTALE is open until his next", "[client]") {
  Fixture f;
  CHECK(!f.tries.has(kCaller));
  f.tries.refused(kCaller);
  CHECK(f.tries.has(kCaller));
  CHECK(!f.tries.has(kCaller + 1));
  REQUIRE(f.keep(kCaller).ok());
  f.tries.dropOld();
  CHECK(f.inodes.isOpen(kFile));
  f.tries.refused(kCaller);
  CHECK(!f.inodes.isOpen(kFile));
}

TEST_CASE("nothing is kept for a caller who was not refused", "[client]") {
  Fixture f;
  REQUIRE(f.keep(kCaller).ok());
  CHECK(!f.inodes.isOpen(kFile));
}

TEST_CASE("second tries have a limit", "[client]") {
  Fixture f;
  for (size_t i = 0; i <= SecondTries::kTriesMax; ++i) f.tries.refused(static_cast<int>(i));
  CHECK(f.tries.has(SecondTries::kTriesMax - 1));
  CHECK(!f.tries.has(SecondTries::kTriesMax));
}

TEST_CASE("a second try is over after so many files", "[client]") {
  Fixture f;
  f.tries.refused(kCaller);
  for (size_t i = 0; i < SecondTries::kKeptMax; ++i) {
    REQUIRE(f.tries.has(kCaller));
    REQUIRE(f.keep(kCaller).ok());
  }
  CHECK(!f.tries.has(kCaller));
}

}  // namespace trainfs::second_tries_test
