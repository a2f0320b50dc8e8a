// Restores of many small files with two commands.
#include <catch2/catch_test_macros.hpp>

#include "origin_fixture.h"
#include "striping/placement.h"

namespace trainfs::mds::fill_batches_test {

TEST_CASE("a batch of fills restores only the files whose data was stored") {
  OriginFixture fs(kLevelSafeBuckets);
  const InodeId other = fs.released(fs.folder, "other");
  const InodeId first = nextInode(*fs.view()), second{first.value + 1};
  auto layout = placedLayout();
  striping::setChains(layout.components[0], {{0}});
  const BeginFillsOp begin{{{fs.linked, fs.originOf(fs.linked), first, layout},
                            {other, fs.originOf(other), second, layout}}};
  REQUIRE(fs.error(begin, fs.agent) == 0);
  const uint32_t generation = fs.layoutOf(first).generation;
  EndFillsOp end{{{{fs.linked, first, fs.originOf(fs.linked)}, generation},
                  {{other, second, fs.originOf(other)}, generation}}};

  REQUIRE(fs.error(end, fs.writer) == 0);
  CHECK(fs.layoutOf(other).released);  // the fills are not that session's

  SECTION("a write has failed") {
    end.fills[0].generation = 0;
  }
  SECTION("the origin has changed") {
    end.fills[0].commit.origin.etag = "older";
  }
  SECTION("the file was emptied") {
    REQUIRE(fs.truncate(fs.linked, 0) == 0);
  }
  for (int repetition = 0; repetition < 2; ++repetition) {
    REQUIRE(fs.error(end, fs.agent) == 0);
    CHECK(fs.layoutOf(fs.linked).source == kNoInode);
    CHECK(fs.isGarbage(first, generation));
    CHECK(fs.layoutOf(other).source == second);
    CHECK_FALSE(fs.isGarbage(second, generation));
    CHECK_FALSE(fs.isDirty(other));
    CHECK_FALSE(loadNode(*fs.view(), second).ok());
    fs.requireConsistent();
  }
}

}  // namespace trainfs::mds::fill_batches_test
