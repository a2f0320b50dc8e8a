// Passage: one way for all handles of an inode; and which files are one object.
#include <catch2/catch_test_macros.hpp>

#include "fuse_client/kernel/passage.h"
#include "striping/layout.h"

using namespace trainfs;
using namespace trainfs::client;

TEST_CASE("passage: the first handle decides for all until the last is closed", "[client]") {
  Passage passage;
  auto begins = [](int32_t file) { return [file] { return file; }; };
  CHECK(passage.enter(begins(7)) == 7);
  CHECK(passage.enter(begins(8)) == 7);
  CHECK(passage.leave() == 0);
  CHECK(passage.enter(begins(0)) == 7);
  CHECK(passage.leave() == 0);
  CHECK(passage.leave() == 7);

  CHECK(passage.enter(begins(0)) == 0);
  CHECK(passage.enter(begins(9)) == 0);
  CHECK(passage.leave() == 0);
  CHECK(passage.leave() == 0);
  CHECK(passage.enter(begins(9)) == 9);
}

TEST_CASE("passage: one object has the whole file if it is the only one there can be", "[client]") {
  constexpr InodeId kFile{77};
  Layout layout;
  layout.components.resize(1);
  CHECK_FALSE(onlyObject(kFile, layout));  // nothing was written
  layout.components[0].chains = {ChainId{3}};
  layout.components[0].exists = {false};
  CHECK_FALSE(onlyObject(kFile, layout));
  layout.components[0].exists = {true};
  auto object = onlyObject(kFile, layout);
  REQUIRE(object);
  CHECK(object->object.inode == kFile);
  CHECK(object->chain == ChainId{3});

  auto longer = layout;
  longer.components[0].endBytes = kGiB;
  longer.components.push_back({.startBytes = kGiB});
  CHECK_FALSE(onlyObject(kFile, longer));
  auto striped = layout;
  striped.components[0].stripeCount = 2;
  striped.components[0].chains = {ChainId{3}, ChainId{4}};
  striped.components[0].exists = {true, false};
  CHECK_FALSE(onlyObject(kFile, striped));
}
