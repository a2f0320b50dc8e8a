#include <catch2/catch_test_macros.hpp>
#include <string>

#include "fuse_client/kernel/told_directories.h"

namespace trainfs::client::told_directories_test {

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

TEST_CASE("a mount point is still known as a directory after many others were looked up",
          "[client]") {
  constexpr InodeId kVolume{20};
  ToldDirectories told;
  told.tell({kDir, "volume"}, kVolume);
  for (size_t i = 0; i < 16 * ToldDirectories::kPlaces; ++i)
    told.tell({kOther, std::to_string(i)}, InodeId{100 + i});
  CHECK(told.isDirectory({kDir, "volume"}));
  CHECK_FALSE(told.isDirectory({kDir, "file"}));

  told.renamed({kDir, "volume"}, {kDir, "moved"}, false);
  CHECK_FALSE(told.isDirectory({kDir, "volume"}));
  CHECK(told.isDirectory({kDir, "moved"}));
  told.tell({kDir, "moved"}, kNoInode);
  CHECK_FALSE(told.isDirectory({kDir, "moved"}));
}

}  // namespace trainfs::client::told_directories_test
