// Atomic replacement of a file.
#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <filesystem>

#include "base/small_file.h"
#include "lib/cpp/temp_dir.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::small_file_test {

TEST_CASE("a file is replaced whole, or not at all") {
  const test::TempDir directory;
  const std::string path = directory.path() + "/file";
  REQUIRE(replaceFile(path, "a long first line"));
  const Descriptor parent(open(directory.path().c_str(), O_RDONLY));
  REQUIRE(replaceFile("file", "second", 0600, *parent));
  CHECK(firstLineOf(path) == "second");
  CHECK_FALSE(std::filesystem::exists(path + ".new"));

  std::filesystem::create_symlink(path, path + ".new");
  const int error = replaceFile(path, "third") ? 0 : errno;
  CHECK(error == ELOOP);
  CHECK(firstLineOf(path) == "second");
}

}  // namespace trainfs::small_file_test
