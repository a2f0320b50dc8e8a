#include "backup_formats/stored_backup.h"

#include <algorithm>
#include <cctype>
#include <set>
#include <sstream>
#include <string_view>
#include <tuple>
#include <utility>

#include "trainfs/base/stable_sort.h"
#include "trainfs/base/values.h"

namespace trainfs::backup {
namespace {

constexpr std::string_view kTagPrefix = "trainfs-";
constexpr const char* kPartialTag = "trainfs-partial";

// With this limit, adding two times cannot overflow.
int64_t secondsInTag(const std::string& text) {
  constexpr uint64_t kTagSecondsMax = uint64_t{1} << 40;
  return static_cast<int64_t>(std::min(parseUnsigned(text).value_or(0), kTagSecondsMax));
}

// restic splits a tag at commas. No agent accepts such a name.
std::string bucketNameInTag(std::string name) {
  std::ranges::replace_if(
      name, [](unsigned char byte) { return std::isgraph(byte) == 0 || byte == ','; }, '?');
  return name;
}

void takeBucketTag(const std::string& value, BucketUses& uses) {
  std::istringstream in(value);
  const auto number = [&] {
    std::string text;
    std::getline(in, text, ':');
    return parseUnsigned(text).value_or(0);
  };
  const BucketUse use{.files = number(), .bytes = number(), .unversionedFiles = number()};
  if (std::string name; std::getline(in, name)) addBucketUse(uses, bucketNameInTag(name), use);
}

void takeTag(const std::string& key, const std::string& value, StoredBackup& backup) {
  if (key == "class" || key == "chain-class") backup.className = value;
  if (key == "time" || key == "chain-time") backup.seconds = secondsInTag(value);
  if (key == "chain-class") backup.form = BackupForm::kBase;
  if (key == "order") backup.order = secondsInTag(value);
  if (key == "fs") backup.fileSystem = value;
  if (key == "previous") backup.previous = value;
  if (key == "files") backup.treeFiles = parseUnsigned(value).value_or(0);
  if (key == "expected") backup.isPartial = backup.files < parseUnsigned(value).value_or(0);
  if (key == "held" && backup.holds.size() < kHoldTagsMax) backup.holds.push_back(value);
  if (key == "replaced") backup.replaced = value;
  if (key == "replaced-time") backup.replacedSeconds = secondsInTag(value);
  if (key == "before-loss") backup.beforeLoss = value;
  if (key == "loss-time") backup.lossSeconds = secondsInTag(value);
  if (key == "bucket") takeBucketTag(value, backup.buckets);
}

StoredBackup backupOfSnapshot(const ResticSnapshot& snapshot) {
  StoredBackup backup{.id = snapshot.id,
                      .files = snapshot.files,
                      .bytes = snapshot.bytes,
                      .addedBytes = snapshot.addedBytes,
                      .treeFiles = std::max<uint64_t>(snapshot.files, 1) - 1};  // less the manifest
  for (const auto& tag : snapshot.tags)
    if (const size_t equals = tag.find('=');
        tag.starts_with(kTagPrefix) && equals != std::string::npos)
      takeTag(tag.substr(kTagPrefix.size(), equals - kTagPrefix.size()), tag.substr(equals + 1),
              backup);
  if (!backup.previous.empty()) backup.form = BackupForm::kDelta;
  backup.order = std::max(backup.order, backup.seconds);
  return backup;
}

}  // namespace

void addBucketUse(BucketUses& uses, const std::string& bucket, const BucketUse& more) {
  auto& sum = uses[uses.size() < kBucketUsesMax || uses.contains(bucket) ? bucket : kOtherBuckets];
  sum.files += more.files;
  sum.bytes += more.bytes;
  sum.unversionedFiles += more.unversionedFiles;
}

const char* formName(BackupForm form) {
  if (form == BackupForm::kPlain) return "plain";
  return form == BackupForm::kBase ? "base" : "delta";
}

std::string ownerName(const std::string& fileSystem) {
  return fileSystem.empty() ? "untagged" : fileSystem;
}

const StoredBackup* newestUntil(const std::vector<StoredBackup>& backups,
                                const std::string& className,
                                const std::optional<std::string>& fileSystem, int64_t seconds) {
  const StoredBackup* found = nullptr;
  for (const auto& each : backups)
    if (each.className == className && (!fileSystem || each.fileSystem == *fileSystem) &&
        each.seconds <= seconds &&
        (found == nullptr || seconds == INT64_MAX || each.seconds >= found->seconds))
      found = &each;
  return found;
}

std::vector<std::string> tagsOf(const StoredBackup& backup, uint64_t expectedFiles) {
  std::vector<std::string> tags;
  const auto add = [&](const char* key, const std::string& value) {
    tags.push_back(std::string(kTagPrefix) + key + "=" + value);
  };
  // Release 0.2.0 restores and expires every snapshot that has the tags of a plain backup.
  const bool isPlain = backup.form == BackupForm::kPlain;
  add(isPlain ? "class" : "chain-class", backup.className);
  add(isPlain ? "time" : "chain-time", std::to_string(backup.seconds));
  if (backup.order > backup.seconds) add("order", std::to_string(backup.order));
  add("fs", backup.fileSystem);
  if (backup.form == BackupForm::kDelta) add("previous", backup.previous);
  add("files", std::to_string(backup.treeFiles));
  if (expectedFiles != 0) add("expected", std::to_string(expectedFiles));
  for (size_t i = 0; i < std::min(backup.holds.size(), kHoldTagsMax); ++i)
    add("held", backup.holds[i]);
  if (!backup.replaced.empty()) {
    add("replaced", backup.replaced);
    add("replaced-time", std::to_string(backup.replacedSeconds));
  }
  if (!backup.beforeLoss.empty()) {
    add("before-loss", backup.beforeLoss);
    add("loss-time", std::to_string(backup.lossSeconds));
  }
  for (const auto& [bucket, use] : backup.buckets)
    add("bucket", std::to_string(use.files) + ":" + std::to_string(use.bytes) + ":" +
                      std::to_string(use.unversionedFiles) + ":" + bucketNameInTag(bucket));
  if (backup.isPartial) tags.emplace_back(kPartialTag);
  return tags;
}

std::vector<StoredBackup> backupsAmong(const std::vector<ResticSnapshot>& snapshots) {
  const auto runOf = [](const StoredBackup& backup) {
    return std::tuple(backup.fileSystem, backup.className, backup.seconds);
  };
  std::vector<StoredBackup> backups;
  std::set<std::tuple<std::string, std::string, int64_t>> partialRuns;
  for (const auto& snapshot : snapshots) {
    auto backup = backupOfSnapshot(snapshot);
    if (backup.seconds == 0 || backup.id.empty()) continue;
    if (std::ranges::count(snapshot.tags, kPartialTag) != 0) partialRuns.insert(runOf(backup));
    backups.push_back(std::move(backup));
  }
  // The tag also covers the first attempt of its run, if that could not be stopped in time.
  for (auto& backup : backups)
    if (partialRuns.contains(runOf(backup))) backup.isPartial = true;
  stableSort(backups, {}, &StoredBackup::order);
  return backups;
}

}  // namespace trainfs::backup
