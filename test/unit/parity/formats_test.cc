// Fragments, the rows of parity groups, and encoded layouts.
#include <catch2/catch_test_macros.hpp>

#include "striping/encoding.h"
#include "striping/layout.h"
#include "striping/layout_record.h"
#include "striping/layout_text.h"
#include "striping/placement.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::parity_formats_test {
namespace {

constexpr ParityCode kCode{.data = 4, .parity = 2};

ChainRow wholeGroup() {
  ChainRow row{.id = parityGroup(kCode, 17), .epoch = 1};
  for (uint8_t i = 0; i < kCode.data + kCode.parity; ++i)
    row.members.push_back({.ost = 10U + i, .state = MemberState::kServing, .fragment = i});
  return row;
}

Layout encodedLayout(uint64_t sizeBytes) {
  auto source = striping::parseLayout("end=64K pattern=mdt\nend=8M\nstripe_count=2").layout;
  striping::setChains(source.components[1], {replicatedChain(2, 1)});
  auto layout = striping::encodingTarget(source, kCode, sizeBytes, "cold");
  striping::setChains(layout.components.back(), {parityGroup(kCode, 17)});
  layout.generation = 2;
  layout.sharing = 1;
  return layout;
}

}  // namespace

TEST_CASE("a fragment has its own ID, and the worker of its object") {
  const ObjectId object{.inode = {7}, .generation = 2, .component = 1, .stripe = 1999};
  CHECK_FALSE(fragmentOf(object));
  for (uint32_t i = 0; i < kFragmentsMax; ++i) {
    CHECK(fragmentOf(fragmentId(fragmentId(object, 3), i)) == i);
    CHECK(wholeObject(fragmentId(object, i)) == object);
    CHECK(workerOf(fragmentId(object, i), 16) == workerOf(object, 16));
  }
}

TEST_CASE("fragments have exact lengths") {
  CHECK(FragmentShape::ofObject(kCode, 0).rows() == 1);
  CHECK(FragmentShape::ofObject(kCode, 8 * kMiB).rows() == 2);
  const auto shape = FragmentShape::ofObject(kCode, (8 * kMiB) + 1);
  CHECK(shape.lengthBytes(3) == 3 * kMiB);
  CHECK(shape.lengthBytes(4) == (3 * kMiB) + 1536);
  CHECK(FragmentShape::ofFragment(kCode, 5, shape.lengthBytes(5)) == shape);
  CHECK_FALSE(FragmentShape::ofFragment(kCode, 5, 3 * kMiB));
  CHECK_FALSE(FragmentShape::ofFragment(kCode, 0, 0));
  const auto place = shape.placeOf((6 * kMiB) + 5);
  CHECK(place.fragment == 2);
  CHECK(place.offsetBytes == kMiB + 5);
  CHECK(shape.objectOffset(place) == (6 * kMiB) + 5);
}

TEST_CASE("a group's margin counts different fragments") {
  auto row = wholeGroup();
  CHECK(row.isWritable());
  row.members.push_back({.ost = 30, .state = MemberState::kServing, .fragment = 0});
  row.members[1].state = MemberState::kOffline;
  CHECK(row.margin() == 1);
  CHECK_FALSE(row.isRedundant());
  CHECK_FALSE(row.isWritable());
  CHECK(decodeChainRow(encodeChainRow(row)) == row);
  row.members[2].fragment = 3;
  CHECK_FALSE(decodeChainRow(encodeChainRow(row)));
}

TEST_CASE("groups have names") {
  CHECK(chainName(wholeGroup().id) == "4+2-17");
  CHECK(parseChainName("4+2-17") == wholeGroup().id);
  for (const char* name : {"4+-1", "4+2", "16+2-1", "4+0-1", "260+2-1", "-1", "4+2x-1"})
    CHECK_FALSE(parseChainName(name));
}

TEST_CASE("an encoded layout keeps its former shape and copies") {
  const Layout layout = encodedLayout(20 * kMiB);
  REQUIRE(striping::checkLayout(layout).empty());
  CHECK(*striping::decodeLayout(striping::encodeLayout(layout)) == layout);
  const auto text = striping::formatLayout(layout);
  CHECK(striping::parseLayout(text, striping::StateFields::kKeep).layout == layout);
  Layout shape = striping::shapeOf(layout);
  CHECK_FALSE(shape.isEncoded());
  REQUIRE(shape.components.size() == 3);
  CHECK(shape.components[1].copies == 2);
  shape.parity = kCode;
  CHECK(striping::parseLayout(text, striping::StateFields::kIgnore).layout == shape);
  const auto split = striping::split({7}, layout, {.offsetBytes = kMiB, .lengthBytes = 1});
  CHECK(split.extents.at(0).encodedBytes == (20 * kMiB) - kBlockBytes);
}

TEST_CASE("only an encoded layout has groups") {
  Layout layout = encodedLayout(20 * kMiB);
  layout.components.back().chains = {replicatedChain(3, 1)};
  CHECK_FALSE(striping::checkLayout(layout).empty());
  Layout plain = striping::defaultLayout();
  striping::setChains(plain.components.front(), {parityGroup(kCode, 1)});
  CHECK_FALSE(striping::checkLayout(plain).empty());
}

TEST_CASE("a released layout keeps the setting") {
  Layout layout = striping::defaultLayout();
  layout.parity = kCode;
  CHECK_FALSE(striping::isReleasedRecord(striping::encodeLayout(layout)));
  layout.released = true;
  CHECK(striping::isReleasedRecord(striping::encodeLayout(layout)));
  CHECK(*striping::decodeLayout(striping::encodeLayout(layout)) == layout);
}

}  // namespace trainfs::parity_formats_test
