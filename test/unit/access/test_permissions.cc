// The check of modes and ACLs, and the identities that restricted keys act as.
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/posix_acl.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "auth/grants.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/temp_dir.h"
#include "mds/server/access/caller.h"
#include "mds/state/model/acl.h"
#include "protocol/permissions.h"
#include "trainfs/protocol/acl_names.h"

using namespace trainfs;
using namespace trainfs::mds;

namespace {

constexpr uint32_t kIds = 4;  // random inodes name only users and groups below this
constexpr uint8_t kReadWrite = kMayRead | kMayWrite;

struct RandomInode {
  uint32_t mode, uid, gid;
  std::string acl;
  InodePermissions permissions() const { return {mode, uid, gid, acl}; }
};

RandomInode randomInode(std::mt19937_64& random, uint32_t type) {
  const auto below = [&](uint32_t end) { return static_cast<uint32_t>(random() % end); };
  RandomInode inode{type | below(01000), below(kIds), below(kIds), {}};
  if (below(3) == 0) return inode;
  Acl acl;
  const auto add = [&](uint16_t tag, uint32_t id = ACL_UNDEFINED_ID) {
    acl.push_back({tag, static_cast<uint16_t>(below(8)), id});
  };
  const auto addNamed = [&](uint16_t tag) {
    for (uint32_t id = 0; id < kIds; ++id)
      if (below(3) == 0) add(tag, id);
  };
  add(ACL_USER_OBJ);
  addNamed(ACL_USER);
  add(ACL_GROUP_OBJ);
  addNamed(ACL_GROUP);
  add(ACL_MASK);
  add(ACL_OTHER);
  inode.mode = type | permissionsOf(acl);
  inode.acl = encodeAcl(acl);
  return inode;
}

std::vector<uint32_t> groupsIn(uint64_t bits) {
  std::vector<uint32_t> groups;
  for (uint32_t id = 0; id < kIds; ++id)
    if ((bits >> id & 1) != 0) groups.push_back(id);
  return groups;
}

// Bit `wanted` says whether the kernel allows that. The identity changes only in a new thread.
uint32_t askKernel(int fd, const Credentials& user) {
  uint32_t allowed = 0;
  std::thread([&] {
    syscall(SYS_setgroups, user.groups.size(), user.groups.data());
    setfsgid(user.gid);
    setfsuid(user.uid);
    for (int wanted = 1; wanted < 8; ++wanted)
      if (syscall(SYS_faccessat2, fd, "", wanted, AT_EACCESS | AT_EMPTY_PATH) == 0)
        allowed |= 1U << wanted;
  }).join();
  return allowed;
}

InodeFacts file(uint32_t mode, uint32_t uid, uint32_t gid) {
  return {.attributes = {.mode = S_IFREG | mode, .uid = uid, .gid = gid}};
}

}  // namespace

TEST_CASE("the first class that matches a user decides") {
  const std::string acl = encodeAcl({{ACL_USER_OBJ, 4},
                                     {ACL_USER, 7, 11},
                                     {ACL_USER, 0, 12},
                                     {ACL_GROUP_OBJ, 4},
                                     {ACL_GROUP, 2, 21},
                                     {ACL_MASK, 6},
                                     {ACL_OTHER, 1}});
  struct Row {
    const char* what;
    uint32_t mode;
    std::string acl;
    uint32_t uid;
    std::vector<uint32_t> groups;
    uint8_t wanted;
    bool allowed;
  };
  const std::vector<Row> rows = {
      {"the owner", 0400, "", 10, {}, kMayRead, true},
      {"the owner, although others may", 0077, "", 10, {20}, kMayRead, false},
      {"a member", 0040, "", 11, {20}, kMayRead, true},
      {"a member, although others may", 0707, "", 11, {20}, kMayRead, false},
      {"another user", 0004, "", 11, {21}, kMayRead, true},
      {"only a part of it", 0004, "", 11, {}, kReadWrite, false},
      {"root", 0000, "", 0, {}, kReadWrite, true},
      {"root, without an execute bit", 0666, "", 0, {}, kMayExecute, false},
      {"a named user", 0461, acl, 11, {}, kReadWrite, true},
      {"a named user, beyond the mask", 0461, acl, 11, {}, kMayExecute, false},
      {"a named user, although a group may", 0461, acl, 12, {20}, kMayRead, false},
      {"one of two groups", 0461, acl, 13, {20, 21}, kMayWrite, true},
      {"two groups together", 0461, acl, 13, {20, 21}, kReadWrite, false},
      {"a named group, although others may", 0461, acl, 13, {21}, kMayExecute, false},
      {"a user that the ACL does not name", 0461, acl, 13, {}, kMayExecute, true},
      {"a malformed ACL", 0777, acl.substr(0, acl.size() - 1), 13, {}, kMayRead, false},
  };
  for (const auto& row : rows) {
    INFO(row.what);
    CHECK(permits({S_IFREG | row.mode, 10, 20, row.acl}, {row.uid, 99, row.groups}, row.wanted) ==
          row.allowed);
  }
}

TEST_CASE("random modes and ACLs give the answers of the local kernel") {
  if (geteuid() != 0) SKIP("only root can take other identities");
  const auto seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  std::mt19937_64 random(seed);
  const test::TempDir directory;
  const std::string& top = directory.path();
  for (int round = 0; round < 300; ++round) {
    const auto inode = randomInode(random, round % 2 == 0 ? S_IFREG : S_IFDIR);
    const std::string path = top + "/" + std::to_string(round);
    const char* name = path.c_str();
    REQUIRE((S_ISDIR(inode.mode) ? mkdir(name, 0) : mknod(name, S_IFREG, 0)) == 0);
    if (chown(name, inode.uid, inode.gid) != 0) SKIP("there are no other users here");
    REQUIRE(chmod(name, inode.mode & ACCESSPERMS) == 0);
    const std::string xattr(kAccessAclXattr);
    if (!inode.acl.empty() &&
        setxattr(name, xattr.c_str(), inode.acl.data(), inode.acl.size(), 0) != 0)
      SKIP("the temporary directory has no ACLs");
    const int fd = open(name, O_PATH | O_CLOEXEC);
    for (uint32_t uid = 0; uid <= kIds; ++uid) {
      const auto groups = groupsIn(random());
      const Credentials user{uid, static_cast<uint32_t>(random() % (2 * kIds)), groups};
      uint32_t allowed = 0;
      for (uint8_t wanted = 1; wanted < 8; ++wanted)
        if (permits(inode.permissions(), user, wanted)) allowed |= 1U << wanted;
      CAPTURE(round, uid, inode.mode);
      REQUIRE(allowed == askKernel(fd, user));
    }
    close(fd);
  }
}

TEST_CASE("some user other than root is permitted exactly if a search finds one") {
  const auto seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  std::mt19937_64 random(seed);
  for (int round = 0; round < 3000; ++round) {
    auto inode = randomInode(random, S_IFREG);
    if (round % 10 == 0 && !inode.acl.empty())
      inode.acl.resize(inode.acl.size() - 1 - random() % 7);
    const auto wanted = static_cast<uint8_t>(1 + random() % 7);
    bool found = false;
    for (uint32_t uid = 1; uid <= kIds; ++uid) {
      for (uint64_t bits = 0; bits < 1U << kIds; bits += 2)
        found = found || permits(inode.permissions(), {uid, kIds, groupsIn(bits)}, wanted);
    }
    CAPTURE(round, inode.mode, wanted);
    REQUIRE(permitsSomeNonRootUser(inode.permissions(), wanted) == found);
  }
}

TEST_CASE("a key replaces or squashes the identity that a request claims") {
  const auto mapped = [](const auth::KeyInfo& key, Identity identity) {
    mapIdentity(key, identity);
    return auth::User{identity.uid, identity.gid, identity.groups};
  };
  constexpr uint32_t kNobody = auth::kNobody;
  const auth::User alice{1000, 100, {0, 5}};
  CHECK(mapped({.readOnly = true}, {0, 0, {0}}) == auth::User{0, 0, {0}});
  CHECK(mapped({.rootSquash = true}, {0, 0, {7, 0}}) == auth::User{kNobody, kNobody, {7, kNobody}});
  CHECK(mapped({.rootSquash = true}, {8, 0, {}}) == auth::User{8, kNobody, {}});
  CHECK(mapped({.user = alice}, {0, 0, {9}}) == alice);
  CHECK(mapped({.rootSquash = true, .user = alice}, {}) == auth::User{1000, 100, {kNobody, 5}});
}

TEST_CASE("access to data follows NFS") {
  using auth::kGrantRead;
  using auth::kGrantWrite;
  const Caller alice({.user = auth::User{1000, 100, {}}});
  CHECK(alice.dataAccess(file(0000, 1000, 0)) == (kGrantRead | kGrantWrite));
  CHECK(alice.dataAccess(file(0711, 0, 0)) == kGrantRead);
  CHECK(alice.dataAccess(file(0620, 0, 100)) == kGrantWrite);
  CHECK(alice.dataAccess(file(0660, 0, 0)) == 0);
  auto immutable = file(0666, 1000, 100);
  immutable.attributes.flags = FS_IMMUTABLE_FL;
  CHECK(alice.dataAccess(immutable) == kGrantRead);

  const Caller anyone({.rootSquash = true});
  CHECK(anyone.dataAccess(file(0000, 5, 0)) == (kGrantRead | kGrantWrite));
  CHECK(anyone.dataAccess(file(0640, 0, 5)) == kGrantRead);
  CHECK(anyone.dataAccess(file(0660, 0, 0)) == 0);
}

TEST_CASE("set-ID bits are foreign unless the user could set them") {
  const Caller alice({.user = auth::User{1000, 100, {}}});
  CHECK_FALSE(alice.hasForeignPrivileges(file(06777, 1000, 100)));
  CHECK_FALSE(alice.hasForeignPrivileges(file(02666, 0, 0)));
  CHECK(alice.hasForeignPrivileges(file(04666, 0, 100)));
  CHECK(alice.hasForeignPrivileges(file(02777, 0, 100)));
  CHECK(alice.hasForeignPrivileges(file(02777, 1000, 0)));
  auto capable = file(0777, 1000, 100);
  capable.hasCapability = true;
  CHECK(alice.hasForeignPrivileges(capable));
}

TEST_CASE("the rules for owners, sticky directories and xattrs depend on the user") {
  auth::KeyInfo key;
  key.rootSquash = true;
  const Caller owner(key, {.uid = 1, .gid = 10, .groups = {11}});
  const Caller other(key, {.uid = 2, .gid = 10});
  const Attributes file{.mode = S_IFREG | 0666, .uid = 1, .gid = 12};
  const Attributes sticky{.mode = S_IFDIR | S_ISVTX | 0777, .uid = 1};

  CHECK(chownRule(owner, file, 1, 11) == ChownRule::kAllowed);
  CHECK(chownRule(owner, file, {}, 12) == ChownRule::kAllowed);
  CHECK(chownRule(owner, file, {}, 13) == ChownRule::kNeedsMembership);
  CHECK(chownRule(owner, file, 2, {}) == ChownRule::kNeedsRoot);
  CHECK(chownRule(other, file, {}, 10) == ChownRule::kNeedsOwner);

  CHECK(xattrRule(other, file, "user.a", kMayWrite) == XattrRule::kModeDecides);
  CHECK(xattrRule(owner, sticky, "user.a", kMayWrite) == XattrRule::kModeDecides);
  CHECK(xattrRule(other, sticky, "user.a", kMayWrite) == XattrRule::kNeedsOwner);
  CHECK(xattrRule(other, sticky, "user.a", kMayRead) == XattrRule::kModeDecides);
  CHECK(xattrRule(owner, {.mode = S_IFIFO, .uid = 1}, "user.a", kMayRead) == XattrRule::kRefused);
  CHECK(xattrRule(other, file, kAccessAclXattr, kMayWrite) == XattrRule::kNeedsOwner);
  CHECK(xattrRule(owner, file, "trusted.a", kMayRead) == XattrRule::kRefused);
  CHECK(xattrRule(owner, file, "security.a", kMayRead) == XattrRule::kAllowed);
  CHECK(xattrRule(owner, file, "security.a", kMayWrite) == XattrRule::kRefused);
}
