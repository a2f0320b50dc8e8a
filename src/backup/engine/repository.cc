#include "backup/engine/repository.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <sstream>
#include <utility>

#include "trainfs/base/values.h"
#include "trainfs/types.h"
#include "tree/failure.h"

namespace trainfs::tfs {
namespace {

// The exit statuses of restic.
constexpr int kIncomplete = 3, kNoRepository = 10, kLocked = 11, kWrongPassword = 12;
constexpr size_t kResticOutputBytesMax = 64 * kMiB, kReasonBytesMax = 600;
constexpr std::string_view kClassTag = "trainfs-class=", kTimeTag = "trainfs-time=";
constexpr std::string_view kOrderTag = "trainfs-order=";

// Older versions need a password, and lack the exit statuses above.
const std::string& resticProgram() {
  static const std::string path = [] {
    auto found = findProgram("restic");
    unsigned major = 0;
    unsigned minor = 0;
    if (found.empty() ||
        // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): no version overflows
        std::sscanf(Subprocess(found, {"restic", "version"}).wait().output.c_str(), "restic %u.%u",
                    &major, &minor) != 2 ||
        (major == 0 && minor < 17))
      throw Failure(ENOENT, "backups need restic 0.17 or later in PATH; see tfs-backup(1)");
    return found;
  }();
  return path;
}

std::vector<nlohmann::json> jsonLinesOf(const std::string& output) {
  std::vector<nlohmann::json> lines;
  std::istringstream in(output);
  for (std::string line; std::getline(in, line);)
    if (auto parsed = nlohmann::json::parse(line, nullptr, false); parsed.is_structured())
      lines.push_back(std::move(parsed));
  return lines;
}

// The first messages, on one line.
std::string reasonIn(const std::string& output) {
  std::string reason;
  std::istringstream in(output);
  for (std::string line; reason.size() < kReasonBytesMax && std::getline(in, line);) {
    if (const auto json = nlohmann::json::parse(line, nullptr, false); json.is_object())
      line = json.value("message", json.value(nlohmann::json::json_pointer("/error/message"), ""));
    if (!line.empty() && reason.find(line) == std::string::npos)
      reason += (reason.empty() ? "" : "; ") + line;
  }
  return reason.substr(0, kReasonBytesMax);
}

void takeSummary(const nlohmann::json& summary, StoredBackup& backup) {
  backup.files = summary.value("total_files_processed", uint64_t{0});
  backup.bytes = summary.value("total_bytes_processed", uint64_t{0});
  backup.addedBytes = summary.value("data_added_packed", uint64_t{0});
}

std::vector<StoredBackup> backupsIn(const std::string& output) {
  std::vector<StoredBackup> backups;
  for (const auto& line : jsonLinesOf(output)) {
    for (const auto& snapshot : line.is_array() ? line : nlohmann::json::array()) {
      StoredBackup backup{.id = snapshot.value("id", "")};
      for (const auto& tag : snapshot.value("tags", std::vector<std::string>())) {
        if (tag.starts_with(kClassTag)) backup.className = tag.substr(kClassTag.size());
        if (tag.starts_with(kTimeTag))
          backup.seconds = parseUnsigned(tag.substr(kTimeTag.size())).value_or(0);
        if (tag.starts_with(kOrderTag))
          backup.order = parseUnsigned(tag.substr(kOrderTag.size())).value_or(0);
      }
      backup.order = std::max(backup.order, backup.seconds);
      takeSummary(snapshot.value("summary", nlohmann::json::object()), backup);
      if (backup.seconds != 0) backups.push_back(std::move(backup));
    }
  }
  std::ranges::stable_sort(backups, {}, &StoredBackup::order);
  return backups;
}

std::string literalPattern(const std::string& path) {
  std::string pattern;
  for (const char byte : path) {
    if (std::string_view("*?[]\\").find(byte) != std::string_view::npos) pattern += '\\';
    pattern += byte;
  }
  return pattern;
}

}  // namespace

LocalScratch::LocalScratch(std::string in) {
  const char* variable = std::getenv("TMPDIR");
  if (in.empty()) in = variable != nullptr && *variable != '\0' ? variable : "/var/tmp";
  path_ = std::filesystem::absolute(in) / "tfs-backup-XXXXXX";
  if (mkdtemp(path_.data()) == nullptr) failAt("create a directory in", in);
}

LocalScratch::~LocalScratch() {
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
}

Repository::Repository(backup::Destination destination, bool mayCreate)
    : destination_(std::move(destination)) {
  // It is never created: a backup into the mount point of a missing disk would fill the wrong one.
  if (!destination_.isS3() && access(destination_.repository.c_str(), X_OK) != 0)
    failAt("use the directory", destination_.repository);
  for (const auto& file : {destination_.passwordFile, destination_.credentialsFile})
    if (!file.empty() && access(file.c_str(), R_OK) != 0) failAt("read", file);
  const auto listed = run({"snapshots", "--json", "--no-lock"}, "/", true);
  if (listed.status == kNoRepository && mayCreate) {
    require("create the repository", run({"init"}, "/", true));
    return;
  }
  backups_ = backupsIn(require("open the repository", listed));
}

// env(1) only changes the directory and the variables. No shell is involved.
Subprocess::Ended Repository::run(std::vector<std::string> arguments, const std::string& directory,
                                  bool isProbe) const {
  const auto& to = destination_;
  std::vector<std::string> words = {"env", "-C", directory};
  for (const char* name : {"RESTIC_PASSWORD", "RESTIC_PASSWORD_FILE", "RESTIC_PASSWORD_COMMAND",
                           "RESTIC_REPOSITORY_FILE"})
    words.insert(words.end(), {"-u", name});
  if (!to.credentialsFile.empty())
    words.insert(words.end(), {"-u", "AWS_ACCESS_KEY_ID", "-u", "AWS_SECRET_ACCESS_KEY",
                               "AWS_SHARED_CREDENTIALS_FILE=" + to.credentialsFile});
  words.insert(words.end(), {resticProgram(), "--repo=" + to.repository});
  words.push_back(to.passwordFile.empty() ? "--insecure-no-password"
                                          : "--password-file=" + to.passwordFile);
  if (!to.region.empty()) words.push_back("--option=s3.region=" + to.region);
  if (!to.storageClass.empty()) words.push_back("--option=s3.storage-class=" + to.storageClass);
  if (to.bytesPerSecond != 0)
    words.push_back("--limit-upload=" + std::to_string(to.bytesPerSecond / kKiB));
  words.insert(words.end(), arguments.begin(), arguments.end());
  Subprocess restic(findProgram("env"), std::move(words),
                    {.outputBytesMax = kResticOutputBytesMax});
  if (!isProbe) return restic.wait();
  // By itself restic would retry for 15 minutes.
  if (auto ended = restic.finish(std::chrono::seconds(to.timeoutSeconds))) return *ended;
  throw Failure(ETIMEDOUT, to.repository + " gave no usable reply within " +
                               std::to_string(to.timeoutSeconds) +
                               " s: " + reasonIn(restic.outputSoFar()));
}

std::string Repository::require(const char* action, const Subprocess::Ended& ended) const {
  if (ended.status == 0) return ended.output;
  const int code = ended.status == kNoRepository    ? ENOENT
                   : ended.status == kWrongPassword ? EACCES
                                                    : EIO;
  throw Failure(code, std::string("cannot ") + action + " at " + destination_.repository + ": " +
                          reasonIn(ended.output));
}

std::optional<StoredBackup> Repository::find(const std::string& className, int64_t seconds) const {
  std::optional<StoredBackup> found;
  for (const auto& backup : backups_)
    if (backup.className == className && backup.seconds <= seconds &&
        (!found || seconds == INT64_MAX || backup.seconds >= found->seconds))
      found = backup;
  return found;
}

StoredBackup Repository::store(const std::string& directory, const std::vector<std::string>& names,
                               const std::string& className, int64_t seconds,
                               const std::string& parent) {
  // Clones have new inodes and ctimes.
  std::vector<std::string> arguments = {"backup",
                                        "--json",
                                        "--quiet",
                                        "--retry-lock=1h",
                                        "--ignore-inode",
                                        "--with-atime=false",
                                        "--host=trainfs",
                                        parent.empty() ? "--force" : "--parent=" + parent,
                                        "--tag=" + std::string(kClassTag) + className,
                                        "--tag=" + std::string(kTimeTag) + std::to_string(seconds)};
  const auto last = find(className);
  const int64_t order = last && last->order > seconds ? last->order + 1 : seconds;
  if (order != seconds)
    arguments.push_back("--tag=" + std::string(kOrderTag) + std::to_string(order));
  arguments.emplace_back("--");
  arguments.insert(arguments.end(), names.begin(), names.end());
  const auto ended = run(std::move(arguments), directory);
  StoredBackup backup{.className = className, .seconds = seconds, .order = order};
  for (const auto& line : jsonLinesOf(ended.output)) {
    if (!line.is_object() || line.value("message_type", "") != "summary") continue;
    backup.id = line.value("snapshot_id", "");
    takeSummary(line, backup);
  }
  if (ended.status == kIncomplete && !backup.id.empty()) forget(backup.id);
  require("store the backup", ended);
  if (backup.id.empty()) throw Failure(EIO, "restic has reported no snapshot");
  backups_.push_back(backup);
  return backup;
}

void Repository::forget(const std::string& id) {
  require("remove an incomplete backup", run({"forget", "--retry-lock=1h", "--quiet", id}));
}

void Repository::expire(const backup::BackupClass& of, int64_t now) {
  constexpr int64_t kStepSecondsMax = int64_t{7} * 86400;
  std::vector<std::string> ids;
  std::vector<std::string> expired;
  std::vector<int64_t> times;
  for (const auto& backup : backups_) {
    if (backup.className.empty() && std::abs(now - backup.seconds) > kStepSecondsMax)
      expired.push_back(backup.id);
    if (backup.className != of.name) continue;
    ids.push_back(backup.id);
    times.push_back(backup.seconds);
  }
  times = backup::withoutClockJumps(std::move(times), backup::countedGapSeconds(of), now);
  for (const size_t i : backup::expiredAmong(times, of.keepSeconds, now)) expired.push_back(ids[i]);
  if (expired.empty()) return;
  run({"unlock"});  // only the locks of processes that have died
  std::vector<std::string> arguments = {"forget", "--quiet", "--prune"};
  // Repacking would read archived data.
  if (!destination_.storageClass.empty()) arguments.emplace_back("--max-repack-size=0");
  arguments.insert(arguments.end(), expired.begin(), expired.end());
  if (const auto ended = run(std::move(arguments)); ended.status != kLocked)
    require("remove expired backups", ended);
}

void Repository::restore(const StoredBackup& backup, const std::vector<std::string>& paths,
                         const std::string& target) const {
  std::vector<std::string> arguments = {
      "restore", "--quiet", "--sparse", "--no-lock", "--target=" + target, backup.id};
  for (const auto& path : paths) arguments.push_back("--include=" + literalPattern(path));
  require("restore from the repository", run(std::move(arguments)));
}

void Repository::fetch(const StoredBackup& backup, const std::string& path,
                       const std::string& toFile) const {
  require("read the repository", run({"dump", "--no-lock", "--target=" + toFile, backup.id, path}));
}

void Repository::verify(bool readsData) const {
  run({"unlock"});
  std::vector<std::string> arguments = {"check", "--quiet", "--retry-lock=1h"};
  if (readsData) arguments.emplace_back("--read-data");
  const auto ended = run(std::move(arguments));
  if (ended.status != 0)
    throw Failure(EUCLEAN,
                  destination_.repository + " is damaged or unreadable: " + reasonIn(ended.output));
}

}  // namespace trainfs::tfs
