// The layout of a file whose data is only in a bucket.
#include <catch2/catch_test_macros.hpp>

#include "striping/layout.h"
#include "striping/layout_record.h"
#include "striping/layout_text.h"
#include "striping/placement.h"
#include "striping/seek.h"

namespace trainfs::released_layout_test {

using namespace trainfs::striping;

Layout releasedLayout() {
  Layout layout = defaultLayout();
  layout.released = true;
  return layout;
}

TEST_CASE("a released layout has one record, of version 5") {
  Layout copied = defaultLayout();
  copied.components[0].copies = 2;
  Layout layout = copied;
  layout.released = true;
  const std::string record = encodeLayout(layout);
  CHECK(record == "\x05" + encodeLayout(copied).substr(1));
  CHECK(*decodeLayout(record) == layout);
  CHECK(isReleasedRecord(record));
  CHECK(!isReleasedRecord(encodeLayout(copied)));
  CHECK(!isReleasedRecord(""));
  CHECK(decodeLayout("\x06" + record.substr(1)).errnoOrZero() == EPROTO);
  setChains(copied.components[0], {{3}});
  CHECK(decodeLayout("\x05" + encodeLayout(copied).substr(1)).errnoOrZero() == EPROTO);
}

TEST_CASE("a released layout has components but no chains, and is not shared") {
  Layout layout = releasedLayout();
  REQUIRE(checkLayout(layout).empty());
  SECTION("chains") {
    setChains(layout.components[0], {{3}});
  }
  SECTION("a sharing counter") {
    layout.sharing = 2;
  }
  SECTION("no components") {
    layout.components.clear();
  }
  CHECK(checkLayout(layout).starts_with("a released layout"));
}

TEST_CASE("the text reports the released mark, but cannot set it") {
  const Layout layout = releasedLayout();
  const std::string text = formatLayout(layout);
  CHECK(text.starts_with("generation=1\nreleased=1\nstart=0 "));
  CHECK(parseLayout(text, StateFields::kKeep).layout == layout);
  CHECK(parseLayout(text).error.empty());
  CHECK(!parseLayout(text).layout.released);
  CHECK(parseLayout("released=yes\nend=eof").error == "bad released 'yes'");
  CHECK(!parseLayout("end=eof released=1").error.empty());
  CHECK(!shapeOf(layout).released);
}

TEST_CASE("all of a released file is data") {
  for (const bool onlyExisting : {false, true}) {
    const auto first = [&](Sought sought) {
      const auto search = searchIn({5}, releasedLayout(), {10, 90}, sought, onlyExisting);
      return firstFound(releasedLayout(), search, {});
    };
    CHECK(first(Sought::kData) == 10);
    CHECK(first(Sought::kHole) == 100);
  }
}

}  // namespace trainfs::released_layout_test
