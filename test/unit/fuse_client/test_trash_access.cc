// What a mount checks before it lets a step change the trash.
#include <sys/sysmacros.h>

#include <catch2/catch_test_macros.hpp>

#include "fuse_client/kernel/directory_offers.h"
#include "fuse_client/mount/mount_table.h"

namespace trainfs::client::trash_access_test {

bool meets(const std::string& anchor, const std::string& path) {
  const auto mounts = parseMountLines(
      "1 1 8:1 / / rw - ext4 /dev/sda1 rw\n"
      "2 1 0:50 / /mnt ro - fuse.trainfs mds:/fs rw\n"
      "3 2 0:51 / /mnt/runs/hidden rw - tmpfs tmpfs rw\n"
      "4 2 0:50 /home/ann /mnt/home/ann rw - fuse.trainfs mds:/fs rw\n"
      "5 1 0:50 /data /in rw - fuse.trainfs mds:/fs rw\n"
      "6 5 0:52 / /in/cache rw - tmpfs tmpfs rw\n");
  return meetsMountOnTop(mounts, makedev(0, 50), anchor, path);
}

TEST_CASE("only a mount on the way to a path or below it is in the way") {
  for (const char* path : {"", "runs", "runs/hidden", "runs/hidden/file", "home"})
    CHECK(meets("/", path));
  for (const char* path : {"runs/7", "runs/hidden2", "home/bob", "data"}) CHECK(!meets("/", path));
  CHECK(!meets("/home/ann", ""));
  CHECK(meets("/data", "cache/file"));
  CHECK(!meets("/data", "shards"));
}

TEST_CASE("the right to change the trash is for one directory, and for no tree step") {
  DirectoryOffers offers;
  const InodeId directory{7}, other{8};
  const uint64_t secret = offers.add(directory);
  CHECK(!offers.allowsTrashChanges(secret, directory));
  CHECK(!offers.allowTrashChanges(secret, other));
  CHECK(offers.allowTrashChanges(secret, directory));
  CHECK(offers.allowsTrashChanges(secret, directory));
  CHECK(!offers.allowsTrashChanges(secret, other));
  CHECK(offers.find(secret, true) == kNoInode);
}

}  // namespace trainfs::client::trash_access_test
