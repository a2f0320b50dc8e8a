#include <catch2/catch_test_macros.hpp>

#include "fuse_client/kernel/told_directories.h"

namespace trainfs::client {
namespace {

constexpr InodeId kDir{10}, kOther{11};

TEST_CASE("rmdir names the directory that the kernel last looked up", "[client]") {
  constexpr InodeId kOne{20}, kTwo{21};
  ToldDirectories told;
  CHECK(told.meant({kDir, "a"}) == kNoInode);
  told.tell({kDir, "a"}, kOne);
  told.tell({kDir, "b"}, kNoInode);
  CHECK(told.meant({kDir, "a"}) == kOne);
  CHECK(told.meant({kDir, "b"}) == kNoInode);
  CHECK(told.meant({kOther, "a"}) == kNoInode);

  told.tell({kDir, "a"}, kNoInode);
  told.tell({kDir, "a"}, kTwo);
  CHECK(!told.meant({kDir, "a"}));  // The caller may have looked it up before that.
  CHECK(told.meant({kDir, "a"}) == kTwo);

  told.tell({kOther, "b"}, kOne);
  told.renamed({kDir, "a"}, {kOther, "b"}, true);
  CHECK(told.meant({kDir, "a"}) == kOne);
  CHECK(told.meant({kOther, "b"}) == kTwo);
  told.renamed({kDir, "a"}, {kOther, "b"}, false);
  CHECK(told.meant({kDir, "a"}) == kNoInode);
  CHECK(told.meant({kOther, "b"}) == kOne);

  told.forget({kOther, "b"});
  told.tell({kOther, "b"}, kTwo);
  CHECK(told.meant({kOther, "b"}) == kTwo);
}

}  // namespace
}  // namespace trainfs::client
