#include <catch2/catch_test_macros.hpp>

#include "client/base/abandoned_changes.h"

namespace trainfs::client::abandoned_changes_test {

TEST_CASE("abandoned changes: only calls on the same entry or inode wait", "[client]") {
  using enum Subject::Part;
  constexpr InodeId kDirectory{2}, kOtherDirectory{3}, kInode{7};
  AbandonedChanges abandoned;
  const Subjects unlink{{kEntry, kDirectory, "file"}, {kAttributes, kInode}};
  abandoned.add(unlink);
  abandoned.add(unlink);

  CHECK(abandoned.concerns({{kEntry, kDirectory, "file"}}));
  CHECK(abandoned.concerns({{kAnyEntry, kDirectory}}));
  CHECK(abandoned.concerns({{kAnyMetadata}}));
  CHECK_FALSE(abandoned.concerns({{kEntry, kDirectory, "other"}}));
  CHECK_FALSE(abandoned.concerns({{kAnyEntry, kOtherDirectory}, {kAnyEntry, kInode}}));

  int runs = 0;
  abandoned.after({{kAttributes, kInode}}, [&] { ++runs; });
  abandoned.settled(unlink);
  CHECK(runs == 0);
  abandoned.settled(unlink);
  CHECK(runs == 1);
  CHECK_FALSE(abandoned.anyMetadata());
}

TEST_CASE("abandoned changes: a truncation holds up no lookup and no lock of another file",
          "[client]") {
  using enum Subject::Part;
  constexpr InodeId kInode{7};
  AbandonedChanges abandoned;
  abandoned.add({{kData, kInode}});
  CHECK(abandoned.concerns({{kData, kInode}}));
  CHECK_FALSE(abandoned.concerns({{kAttributes, kInode}, {kAnyMetadata}, {kData, InodeId{8}}}));
}

}  // namespace trainfs::client::abandoned_changes_test
