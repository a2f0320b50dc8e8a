#include <catch2/catch_test_macros.hpp>

#include "admin/cluster/failure.h"
#include "backup/restore/backup_choice.h"
#include "tfs/backup/checkpoint_choice.h"

namespace trainfs::tfs::recover_test {

StoredBackup checkpointOf(const std::string& fileSystem, int64_t seconds) {
  return {.id = std::to_string(seconds),
          .className = backup::kCheckpointClass,
          .seconds = seconds,
          .fileSystem = fileSystem};
}

// The ID, with a question mark if there is a doubt; or the error.
std::string chosen(const std::vector<StoredBackup>& backups, const std::string& fileSystem = "",
                   int64_t seconds = INT64_MAX) {
  try {
    const auto choice = chooseCheckpoint("nas", backups, fileSystem, seconds);
    return choice.checkpoint.id + (choice.doubt.empty() ? "" : "?");
  } catch (const Failure& error) {
    return error.message;
  }
}

TEST_CASE("recovery takes the last checkpoint, or the last one until a time") {
  for (const char* uuid : {"", "a"}) {
    std::vector backups{checkpointOf(uuid, 10), checkpointOf(uuid, 30), checkpointOf(uuid, 20)};
    backups.push_back({.id = "files", .className = "bulk", .seconds = 25, .fileSystem = "b"});
    CHECK(chosen(backups) == "20");
    CHECK(chosen(backups, "", 30) == "30");
    CHECK(chosen(backups, "", 19) == "10");
    CHECK(chosen(backups, "", 9).starts_with("nas has no checkpoint from that time"));
  }
}

TEST_CASE("recovery does not guess among file systems") {
  const std::vector backups{checkpointOf("lost", 10), checkpointOf("new", 20)};
  const auto refusal = chosen(backups);
  for (const char* word : {"lost (", "new (", "--file-system"})
    CHECK(refusal.find(word) != std::string::npos);
  CHECK(chosen(backups, "", 15) == refusal);
  CHECK(chosen(backups, "lost") == "10");
  CHECK(chosen(backups, "lo") == "10");
  CHECK(chosen(backups, "untagged").starts_with("nas has no checkpoint of untagged"));
  CHECK(chosen({checkpointOf("ab", 1), checkpointOf("ac", 2)}, "a").ends_with("more of the UUID"));
  CHECK(chosen(backups, "other").starts_with("nas has no checkpoint of other"));
}

TEST_CASE("recovery warns if a checkpoint without a UUID may be the one that is meant") {
  const std::vector backups{checkpointOf("", 10), checkpointOf("new", 20)};
  CHECK(chosen(backups) == "20?");
  CHECK(chosen(backups, "new") == "20");
  CHECK(chosen(backups, "", 10) == "10");
  CHECK(chosen(backups, "untagged") == "10");
  CHECK(chosen(backups, "new", 15) == "10?");
  CHECK(chosen(backups, "lost").starts_with("nas has no checkpoint of lost"));
  CHECK(chosen({checkpointOf("new", 10), checkpointOf("", 20)}) == "20");
}

TEST_CASE("a restore points to untagged backups that may be of a lost file system") {
  const std::vector<StoredBackup> backups{
      {.id = "old", .className = "c", .seconds = 10},
      {.id = "own", .className = "c", .seconds = 20, .fileSystem = "new", .treeFiles = 1}};
  std::string said;
  const Warn warn = [&](const std::string& text) { said += text; };
  CHECK(chooseOwner({"nas", backups, "new", {"old"}}, {}, warn) == "new");
  CHECK(chooseOwner({"nas", backups, "new"}, {.fileSystem = "untagged"}, warn).empty());
  CHECK(said.empty());
  CHECK(chooseOwner({"nas", backups, "new"}, {}, warn) == "new");
  CHECK(said.ends_with("--file-system untagged"));
}

}  // namespace trainfs::tfs::recover_test
