#include "backup/repository.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>
#include <thread>
#include <utility>

#include "backup/local_repository.h"
#include "backup/plan/expiry.h"

namespace trainfs::tfs {
namespace {

constexpr std::chrono::seconds kRepositoryLockPause{3};

std::vector<nlohmann::json> jsonLinesOf(const std::string& output) {
  std::vector<nlohmann::json> lines;
  std::istringstream in(output);
  for (std::string line; std::getline(in, line);)
    if (auto parsed = nlohmann::json::parse(line, nullptr, false); !parsed.is_discarded())
      lines.push_back(std::move(parsed));
  return lines;
}

backup::ResticSnapshot snapshotWithSummary(std::string id, std::vector<std::string> tags,
                                           const nlohmann::json& summary) {
  return {.id = std::move(id),
          .tags = std::move(tags),
          .files = summary.value("total_files_processed", uint64_t{0}),
          .bytes = summary.value("total_bytes_processed", uint64_t{0}),
          .addedBytes = summary.value("data_added_packed", uint64_t{0})};
}

std::vector<StoredBackup> backupsInListing(const std::string& output) {
  for (const auto& line : jsonLinesOf(output)) {
    if (!line.is_array() && !line.is_null()) continue;
    std::vector<backup::ResticSnapshot> snapshots;
    for (const auto& each : line)
      snapshots.push_back(snapshotWithSummary(each.value("id", ""),
                                              each.value("tags", std::vector<std::string>()),
                                              each.value("summary", nlohmann::json::object())));
    return backup::backupsAmong(snapshots);
  }
  throw Failure(EIO, "restic has reported no list of snapshots");
}

// The backup that `restic backup` has made, as a later listing will show it.
std::optional<StoredBackup> backupInSummary(const std::string& output, const StoredBackup& planned,
                                            uint64_t expectedFiles) {
  for (const auto& line : jsonLinesOf(output)) {
    if (!line.is_object() || line.value("message_type", "") != "summary") continue;
    const auto found = backup::backupsAmong({snapshotWithSummary(
        line.value("snapshot_id", ""), backup::tagsOf(planned, expectedFiles), line)});
    if (!found.empty()) return found.front();
  }
  return std::nullopt;
}

// Clones have new inodes and ctimes. The scan would only serve a display of progress.
std::vector<std::string> storeArguments(const StoredBackup& planned, const NewBackup& made) {
  std::vector<std::string> arguments = {
      "backup",         "--json",
      "--quiet",        "--no-scan",
      "--ignore-inode", "--with-atime=false",
      "--host=trainfs", made.parent.empty() ? "--force" : "--parent=" + made.parent};
  for (const auto& tag : backup::tagsOf(planned, made.expectedFiles))
    arguments.push_back("--tag=" + tag);
  return arguments;
}

// Whether the error leaves restic with fewer files than expected.
bool lowersFileCount(const std::string& directory, const MissingFile& file) {
  struct stat status{};
  return !file.reason.starts_with("incomplete metadata") &&
         lstat((directory + "/" + file.path).c_str(), &status) == 0 && S_ISREG(status.st_mode);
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

Repository::Repository(backup::Destination destination, std::string fileSystem, bool mayCreate)
    : destination_(std::move(destination)),
      restic_(destination_),
      fileSystem_(std::move(fileSystem)) {
  // It is never created: a backup into the mount point of a missing disk would fill the wrong one.
  if (!destination_.isS3() && access(destination_.repository.c_str(), X_OK) != 0)
    failAt("use the directory", destination_.repository);
  for (const auto& file : {destination_.passwordFile, destination_.credentialsFile})
    if (!file.empty() && access(file.c_str(), R_OK) != 0) failAt("read", file);
  const auto listed = list();
  if (listed.status == Restic::kNoRepository && mayCreate)
    create();
  else
    takeListing("open the repository", listed);
}

Restic::Ended Repository::list() const {
  return restic_.run({"snapshots", "--json", "--no-lock"}, {.isProbe = true, .keepsErrors = true});
}

// Up to 0.18, restic exits with 0 although it could not list the snapshots, or could not read one.
void Repository::takeListing(const char* action, const Restic::Ended& listed) {
  const auto output = restic_.require(action, listed);
  if (listed.errors.find("could not load snapshots") != std::string::npos)
    restic_.require(action, {.status = 1, .reason = listed.reason});
  backups_ = backupsInListing(output);
  unreadable_.clear();
  if (listed.errors.find("Ignoring") == std::string::npos) return;
  // The listing takes no lock, so a snapshot may just have expired.
  for (const auto& id : listSnapshotFiles())
    if (listed.errors.find("Ignoring \"" + id) != std::string::npos)
      unreadable_ = "restic cannot read snapshots/" + id + " at " + destination_.repository +
                    ", so a backup may be missing from the list: " + listed.reason;
}

// Unlike `restic snapshots`, this fails if the list is incomplete.
std::set<std::string> Repository::listSnapshotFiles() const {
  std::istringstream lines(restic_.require(
      "list the backups", restic_.run({"list", "snapshots", "--no-lock"}, {.isProbe = true})));
  return {std::istream_iterator<std::string>(lines), {}};
}

void Repository::create() {
  if (!destination_.isS3()) removeUnfinishedRepository(destination_.repository);
  auto ended = restic_.run({"init"}, {.isProbe = true});
  if (ended.reason.find("already contains keys") != std::string::npos)
    ended.reason += "; if it has nothing but keys/, its creation was interrupted: remove keys/";
  restic_.require("create the repository", ended);
}

const StoredBackup* Repository::withId(const std::string& id) const {
  const auto found = std::ranges::find(backups_, id, &StoredBackup::id);
  return found == backups_.end() ? nullptr : &*found;
}

bool Repository::refresh() {
  const auto now = std::chrono::steady_clock::now();
  if (now - listedAt_ < std::chrono::minutes(1)) return false;
  takeListing("list the backups", list());
  listedAt_ = now;
  return true;
}

std::optional<StoredBackup> Repository::last(const std::string& className) const {
  std::optional<StoredBackup> found;
  for (const auto& backup : backups_)
    if (backup.className == className &&
        (backup.fileSystem.empty() || backup.fileSystem == fileSystem_))
      found = backup;
  return found;
}

std::vector<StoredBackup> Repository::chainOf(const StoredBackup& backup) const {
  std::vector<StoredBackup> chain = {backup};
  while (chain.back().form == BackupForm::kDelta) {
    const auto* previous = withId(chain.back().previous);
    if (previous == nullptr || chain.size() > backups_.size()) return {};
    chain.push_back(*previous);
  }
  std::ranges::reverse(chain);
  return chain;
}

Restic::Ended Repository::change(const std::vector<std::string>& arguments,
                                 const Restic::Options& options) {
  auto ended = restic_.run(arguments, options);
  if (ended.status == Restic::kLocked) {
    restic_.run({"unlock"}, {.isProbe = true});
    ended = restic_.run(arguments, options);
  }
  isFull_ = ended.isFull && ended.status != 0;
  return ended;
}

Restic::Ended Repository::changeOrWait(const std::vector<std::string>& arguments,
                                       const Restic::Options& options) {
  const auto timeout = std::chrono::seconds(destination_.timeoutSeconds);
  auto ended = change(arguments, options);
  if (ended.status != Restic::kLocked) return ended;
  if (context_.warn)
    context_.warn(name() + ": waiting up to " + std::to_string(timeout.count()) +
                  " s for another program: " + ended.reason);
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (ended.status == Restic::kLocked && std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(kRepositoryLockPause);
    ended = change(arguments, options);
  }
  if (ended.status == Restic::kLocked)
    ended.reason += "; if that program has died, the first run after 30 minutes removes its lock";
  return ended;
}

StoredBackup Repository::describe(const NewBackup& made) const {
  const bool isStep = made.className.empty();
  StoredBackup planned{.className = made.className,
                       .seconds = made.seconds,
                       .order = made.seconds,
                       .fileSystem = fileSystem_,
                       .treeFiles = made.treeFiles};
  if (isStep) return planned;
  planned.form = made.form;
  planned.previous = made.previous;
  planned.holds = context_.holds;
  if (const auto* previous = withId(made.previous)) planned.buckets = previous->buckets;
  for (const auto& [bucket, use] : made.buckets) backup::addBucketUse(planned.buckets, bucket, use);
  backup::markLoss(backups_, planned);
  if (const auto* newest = backup::newestUntil(backups_, made.className))
    planned.order = std::max(made.seconds, newest->order + 1);
  if (const auto before = last(made.className); before && context_.goodSeconds > before->seconds) {
    planned.replaced = before->id;
    planned.replacedSeconds = context_.goodSeconds;
  }
  return planned;
}

StoredBackup Repository::accept(const Restic::Ended& ended, const StoredBackup& planned,
                                uint64_t expectedFiles) {
  auto stored = backupInSummary(ended.output, planned, expectedFiles);
  if (!stored || ended.status != Restic::kIncomplete) restic_.require("store the backup", ended);
  if (!stored) throw Failure(EIO, "restic has reported no snapshot");
  stored->isPartial = stored->isPartial || ended.status == Restic::kIncomplete;
  backups_.insert(std::ranges::upper_bound(backups_, stored->order, {}, &StoredBackup::order),
                  *stored);
  return *stored;
}

// A snapshot must show by itself that it is partial, because this process can be killed at any
// time. The count of files shows most errors. At any other, restic starts again with a tag.
BackupResult Repository::store(const std::string& directory, const std::vector<std::string>& names,
                               const NewBackup& made) {
  auto planned = describe(made);
  const auto isUnmarked = [&] { return !planned.className.empty() && !planned.isPartial; };
  const auto stopsAt = [&](const MissingFile& file) {
    return isUnmarked() && (made.expectedFiles == 0 || !lowersFileCount(directory, file));
  };
  const auto attempt = [&] {
    auto arguments = storeArguments(planned, made);
    arguments.emplace_back("--");
    arguments.insert(arguments.end(), names.begin(), names.end());
    return changeOrWait(arguments, {.directory = directory, .stopsAt = stopsAt});
  };
  auto ended = attempt();
  const auto first = backupInSummary(ended.output, planned, made.expectedFiles);
  const bool hidesErrors = first ? ended.status != 0 && !first->isPartial : ended.wasStopped;
  if (isUnmarked() && hidesErrors && (first || !isFull_)) {
    planned.isPartial = true;
    auto unread = std::move(ended.unread);
    ended = attempt();
    if (ended.unread.empty()) ended.unread = std::move(unread);
  }
  auto stored = accept(ended, planned, made.expectedFiles);
  return {.backup = std::move(stored), .missing = std::move(ended.unread)};
}

StoredBackup Repository::storeStream(const std::string& name, const NewBackup& made,
                                     const std::function<void(const Sink&)>& produce) {
  const auto planned = describe(made);
  auto arguments = storeArguments(planned, made);
  arguments.push_back("--stdin-filename=" + name);
  const auto ended = changeOrWait(arguments, {.produce = produce});
  restic_.require("store the backup", ended);
  return accept(ended, planned, made.expectedFiles);
}

// An unreadable snapshot may be a delta that needs an expired backup, or the witness of a hold.
void Repository::requireFullListing() const {
  if (!unreadable_.empty())
    throw Failure(EUCLEAN, unreadable_ + "; nothing expires until you repair or delete that file");
}

std::vector<std::string> Repository::takeUnneeded(std::vector<std::string>& ids) const {
  std::set<std::string> needed;
  for (const auto& backup : backups_) needed.insert(backup.previous);
  std::vector<std::string> unneeded;
  std::ranges::copy_if(ids, std::back_inserter(unneeded),
                       [&](const std::string& id) { return !needed.contains(id); });
  std::erase_if(ids, [&](const std::string& id) { return !needed.contains(id); });
  return unneeded;
}

// Up to 0.18, restic exits with 0 although it could not delete a snapshot. Only a listing tells.
bool Repository::forget(std::vector<std::string> ids) {
  std::vector<std::string> arguments = {"forget", "--quiet"};
  arguments.insert(arguments.end(), ids.begin(), ids.end());
  const auto ended = change(arguments, {});
  if (ended.status == Restic::kLocked) return false;
  if (ended.status != Restic::kIncomplete) restic_.require("remove expired backups", ended);
  const auto remaining = listSnapshotFiles();
  const auto remains = [&](const std::string& id) { return remaining.contains(id); };
  if (const auto kept = std::ranges::find_if(ids, remains);
      kept != ids.end() && removalFailure_.empty())
    removalFailure_ = "snapshots/" + *kept + " is still there: " + ended.reason;
  std::erase_if(ids, remains);
  dropFromList(ids);
  return true;
}

// A chain goes from its last delta to its base, so that whatever stays can be restored. The prune
// is a command of its own, because `forget --prune` also frees the data of snapshots that stay.
bool Repository::remove(const std::vector<std::string>& ids, Prune prune) {
  requireFullListing();
  auto left = ids;
  std::erase_if(left, [&](const std::string& id) { return withId(id) == nullptr; });
  for (auto next = takeUnneeded(left); !next.empty(); next = takeUnneeded(left))
    if (!forget(next)) return false;
  if (prune == Prune::kNo) return true;
  std::vector<std::string> arguments = {"prune", "--quiet"};
  // Repacking needs space, and would read archived data.
  if (prune == Prune::kWholePacks || !destination_.storageClass.empty())
    arguments.emplace_back("--max-repack-size=0");
  const auto ended = change(arguments, {.keepsErrors = true});
  if (ended.status == Restic::kLocked) return false;
  restic_.require("remove expired backups", ended);
  // restic exits with 0 although it could not delete a pack.
  if (ended.errors.find("unable to remove data/") != std::string::npos && removalFailure_.empty())
    removalFailure_ = "their data still takes space: " + ended.reason;
  return true;
}

void Repository::removeWithoutLock(const std::vector<std::string>& ids) {
  requireFullListing();
  auto left = ids;
  for (auto next = takeUnneeded(left); !next.empty(); next = takeUnneeded(left)) {
    std::vector<std::string> gone;
    for (const auto& id : next) {
      try {
        removeSnapshotFile(destination_.repository, id);
        gone.push_back(id);
      } catch (const Failure& failure) {
        if (removalFailure_.empty()) removalFailure_ = failure.message;
      }
    }
    dropFromList(gone);
  }
}

void Repository::requireAllRemoved() const {
  if (!removalFailure_.empty())
    throw Failure(EIO, "cannot remove expired backups at " + destination_.repository + ": " +
                           removalFailure_ + "; allow the deletion, and the next run repeats it");
}

void Repository::dropFromList(const std::vector<std::string>& ids) {
  const std::set<std::string> gone(ids.begin(), ids.end());
  std::erase_if(backups_, [&](const StoredBackup& backup) { return gone.contains(backup.id); });
}

void Repository::fetch(const StoredBackup& backup, const std::string& path,
                       const std::string& toFile) const {
  restic_.require("read the repository",
                  restic_.run({"dump", "--no-lock", "--target=" + toFile, backup.id, path}));
}

void Repository::verify(bool readsData) const {
  // Only a prune removes index files.
  const auto listIndexes = [&] { return restic_.run({"list", "index", "--no-lock"}).output; };
  std::istringstream before(listIndexes());
  std::vector<std::string> arguments = {"check", "--quiet", "--no-lock"};
  if (readsData) arguments.emplace_back("--read-data");
  const auto ended = restic_.run(arguments);
  if (ended.status == 0) return;
  const auto after = listIndexes();
  for (std::string index; !after.empty() && std::getline(before, index);)
    if (after.find(index) == std::string::npos)
      throw Failure(EAGAIN, "a run has removed expired data from " + destination_.repository +
                                " during the check; repeat it as root on a node with the mount, "
                                "where only a full destination interrupts it");
  throw Failure(EUCLEAN, destination_.repository + " is damaged or unreadable: " + ended.reason);
}

Repository::RestoreErrors Repository::restoreMatching(const StoredBackup& backup,
                                                      const std::vector<std::string>& patterns,
                                                      const std::string& target) const {
  std::vector<std::string> arguments = {
      "restore", "--quiet", "--sparse", "--no-lock", "--target=" + target, backup.id};
  for (const auto& pattern : patterns) arguments.push_back("--include=" + pattern);
  const auto ended = restic_.run(arguments, {.keepsErrors = true});
  RestoreErrors errors;
  try {
    restic_.require("restore from the repository", ended);
  } catch (const Failure& failure) {
    errors.paths = backup::parseRestoreErrors(ended.errors);
    if (errors.paths.empty()) throw;
    errors.message = failure.message;
  }
  return errors;
}

}  // namespace trainfs::tfs
