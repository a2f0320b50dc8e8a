// When pages of names are fetched ahead. What they answer: test/cluster/data_path/names_ahead.sh.
#include "client/prefetch/names_ahead.h"
#include "unit/client/fakes/file_io_fixture.h"

namespace trainfs::names_ahead_test {

using namespace trainfs::client;
using namespace trainfs::client::test;

TEST_CASE("no page of names is fetched for which there is no room", "[client]") {
  FileFixture f;
  f.inodes.entries().setLimit(10'000);
  NamesAhead names(f.mds, f.inodes, f.coherence);
  uint64_t fetched = 0;
  f.mds.listing = [&](uint32_t entriesMax) {
    DirPage page{.keepNames = true};
    while (page.entries.size() < entriesMax) {
      ++fetched;
      page.entries.push_back({std::to_string(fetched), fetched << 48, f.mds.node});
    }
    return page;
  };
  for (int i = 0; i < 4000; ++i) names.lookedUp(kRootInode);
  CHECK(fetched > 8'000);
  CHECK(fetched <= 10'000);
}

}  // namespace trainfs::names_ahead_test
