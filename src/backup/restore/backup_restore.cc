// Each backup is restored into a directory of its own. Renames then assemble the merged tree, and
// nothing appears in the target before all of it has been checked.
#include "backup/restore/backup_restore.h"

#include <algorithm>
#include <cstdio>
#include <deque>
#include <filesystem>
#include <fstream>

#include "backup/backup_source.h"
#include "backup/destination_notes.h"
#include "backup/restore/backup_choice.h"
#include "backup/restore/restored_settings.h"
#include "backup/restore/staged_backup.h"
#include "backup/saved_quotas.h"
#include "backup_formats/quota_text.h"
#include "base/small_file.h"
#include "snapshot/snapshot_directory.h"

namespace trainfs::tfs {
namespace {

std::vector<std::string> relativePaths(const backup::Policy& policy,
                                       const std::vector<std::string>& wanted) {
  std::vector<std::string> paths;
  for (const auto& word : wanted) {
    auto path = std::filesystem::path(word).lexically_normal();
    if (path.is_absolute()) path = path.lexically_relative(policy.source);
    auto text = path.string();
    if (text.ends_with('/')) text.pop_back();
    if (text == ".") return {};
    if (!backup::isPlainRelativePath(text))
      throw Failure(EINVAL, word + " is not below " + policy.source);
    paths.push_back(std::move(text));
  }
  return paths;
}

std::string adviceOnMissing(const std::vector<std::string>& paths) {
  return (paths[0].empty() ? "." : paths[0]) +
         (paths.size() == 1 ? "" : " and " + std::to_string(paths.size() - 1) + " more") +
         "; use --partial to restore the rest, or --time to choose an older backup";
}

class Restoration {
 public:
  Restoration(const Repository& repository, const RestoreOptions& options,
              std::vector<std::string> paths, std::string source, const Warn& warn)
      : repository_(repository),
        options_(options),
        paths_(std::move(paths)),
        source_(std::move(source)),
        warn_(warn) {}

  void load(const std::vector<BackupChain>& chains) {
    for (const auto& chain : chains) {
      for (const auto& each : chain) loadManifest(each);
      totals_.backups.push_back(chain.back());
    }
    makePlan();
    if (!plan_.lacking.empty() && !options_.allowsPartial)
      throw Failure(EUCLEAN, "the backup lacks " + adviceOnMissing(plan_.lacking));
    // A path can be a symlink that a manifest of version 1 omits.
    if (std::ranges::count(stored_.manifests(), 1, &backup::StoredManifest::version) == 0)
      requireKnownPaths();
  }

  // Before anything is downloaded. `mount` is that of the target, or null.
  void prepareForReleased(const Mount* mount) {
    backup::EntryId first = backup::kNoEntry;
    uint64_t count = 0;
    for (backup::EntryId id = 0; id < stored_.size(); ++id)
      if (plan_.isNeeded[id] && stored_[id].isReleased() && count++ == 0) first = id;
    if (count == 0) return;
    try {
      if (mount == nullptr || !options_.connect)
        throw Failure(ENOTTY, "their data is only in a bucket, and the target is not on trainfs");
      access_ = options_.connect(*mount);
    } catch (const Failure& error) {
      const auto reason = "cannot restore " + std::to_string(count) + " released files, such as " +
                          stored_.pathOf(first) + ": " + error.message;
      if (!options_.allowsPartial)
        throw Failure(error.code, reason + "; --partial restores the rest, and lists these files");
      warn_(reason);
      lacksReleased_ = true;
    }
  }

  // Nothing: release 0.2.0 has made all these backups.
  std::optional<std::string> fetchQuotas() const {
    const auto& manifests = stored_.manifests();
    const auto newest = std::ranges::max_element(
        manifests, {}, [](const auto& each) { return std::pair(each.version != 1, each.begun); });
    if (newest->version == 1) return std::nullopt;
    const LocalScratch scratch;
    const auto file = joinPath(scratch.path(), kBackupQuotas);
    repository_.fetch(backups_[newest - manifests.begin()], kBackupQuotas, file);
    std::string text;
    const auto bytesMax =
        std::min<size_t>(std::filesystem::file_size(file), backup::kQuotaTextBytesMax);
    if (auto wrong = readSmallFile(file, bytesMax, text); !wrong.empty())
      throw Failure(EIO, "cannot read the saved quota limits: " + wrong);
    return text;
  }

  // Returns the attributes for the target.
  std::optional<EntryAttributes> restoreInto(const Folder& target, bool setsLayouts) {
    const Staging staging(target, kRestoreStagingPrefix);
    download(staging.folder(), setsLayouts);
    check();
    prepareDirectories();
    const Folder assembled = staging.folder().makePrivate("tree");
    assemble(backup::kRootNode, assembled);
    for (const auto& name : assembled.list())
      if (renameat(assembled.fd(), name.c_str(), target.fd(), name.c_str()) != 0)
        failAt("create", target.pathOf(name));
    stages_.clear();
    return attributes_[backup::kRootNode];
  }

  void warnOfUnservedBuckets() const {
    for (const auto& [bucket, use] : totals_.buckets)
      if (!access_.served.contains(bucket) && bucket != backup::kOtherBuckets)
        warn_("no agent has the bucket '" + bucket + "', so reads of its files wait; " +
              kBucketAgentAdvice);
  }

  void warnOfDisplaced() const {
    for (backup::NodeId id = 0; id < tree_->size(); ++id)
      if (isPresent_[id] && (*tree_)[id].isDisplaced)
        warn_(tree_->pathOf(id) + " is from an older backup, and a newer entry has its name; " +
              "it was renamed or deleted in between");
  }

  Failure applySettings(const Folder& target, const Warn& warn) const {
    return applyProjectsAndFlags(*tree_, isPresent_, target, warn);
  }

  const RestoreTotals& totals() const { return totals_; }
  // Because of the target, and not of the backup.
  bool lacksReleased() const { return lacksReleased_; }

 private:
  std::ifstream openFetched(const StoredBackup& backup, const char* name,
                            const LocalScratch& scratch) const {
    const auto file = joinPath(scratch.path(), name);
    repository_.fetch(backup, name, file);
    std::ifstream in(file, std::ios::binary);
    if (!in) failAt("open", file);
    return in;
  }

  void loadManifest(const StoredBackup& backup) {
    const LocalScratch scratch;
    const bool isDelta = backup.form == BackupForm::kDelta;
    auto manifest = openFetched(backup, kBackupManifest, scratch);
    auto removed = isDelta ? openFetched(backup, kBackupRemoved, scratch) : std::ifstream();
    try {
      stored_.add(totals_.backups.size(), backup.seconds, manifest, isDelta ? &removed : nullptr);
    } catch (const std::runtime_error& error) {
      throw Failure(EUCLEAN, "backup " + backup.id.substr(0, 8) + " of " + backup.className + ": " +
                                 error.what() + "; use --time to choose an older one");
    }
    backups_.push_back(backup);
  }

  void makePlan() {
    tree_.reset();
    tree_ = std::make_unique<backup::MergedTree>(stored_);
    plan_ = backup::planRestore(*tree_, paths_, source_);
  }

  void requireKnownPaths() const {
    if (!plan_.unknown.empty())
      throw Failure(ENOENT, plan_.unknown[0] + " is in no backup of that time at " +
                                repository_.name() + "; see `tfs backup list`, and use --time");
  }

  void download(const Folder& staging, bool setsLayouts) {
    auto isWanted = plan_.isNeeded;
    for (backup::EntryId id = 0; id < isWanted.size() && !access_.send; ++id)
      if (stored_[id].isReleased()) isWanted[id] = false;
    bool hasNewEntries = false;
    for (uint32_t i = 0; i < backups_.size(); ++i) {
      auto& stage = stages_.emplace_back(stored_, i, staging, setsLayouts);
      hasNewEntries |= stage.download(repository_, backups_[i], isWanted, paths_);
    }
    if (hasNewEntries) makePlan();
    requireKnownPaths();
  }

  StagedBackup& stageOf(backup::NodeId id) { return stages_[tree_->entryOf(id).backup]; }

  // An empty file from restic must never count as intact. Returns the first failure.
  Failure restoreReleased() {
    constexpr uint64_t kReleasedWarningsMax = 20;
    const auto hasEmptyFile = isIntact_;
    std::set<uint32_t> indexes;
    for (backup::EntryId id = 0; id < stored_.size(); ++id) {
      if (!stored_[id].isReleased() || !isIntact_[id]) continue;
      isIntact_[id] = false;
      if (access_.send) indexes.insert(stored_[id].backup);
    }
    Failure first;
    uint64_t failures = 0;
    const auto created = [&](backup::EntryId id, const backup::StoredOrigin& origin) {
      isIntact_[id] = true;
      backup::addBucketUse(totals_.buckets, origin.bucket,
                           {1, stored_[id].sizeBytes, origin.version.empty() ? 1U : 0U});
    };
    const auto failed = [&](backup::EntryId id, const Failure& error) {
      if (++failures > kReleasedWarningsMax) return;
      const auto reason =
          "cannot restore the released file " + stored_.pathOf(id) + ": " + error.message;
      if (!first) first = Failure(error.code, reason);
      if (options_.allowsPartial) warn_(reason);
    };
    for (const uint32_t index : indexes) {
      const LocalScratch scratch;
      auto manifest = openFetched(backups_[index], kBackupManifest, scratch);
      const Folder data = stages_[index].openData();
      ReleasedRestore(stored_, index, data, access_.send, {created, failed})
          .run(manifest, hasEmptyFile);
    }
    return first;
  }

  void check() {
    isIntact_.resize(stored_.size());
    for (auto& stage : stages_) {
      stage.check(plan_.isNeeded, isIntact_);
      totals_.withoutLayout += stage.withoutLayout();
    }
    const Failure ofReleased = restoreReleased();
    if (ofReleased) lacksReleased_ = true;
    auto missing = plan_.lacking;
    std::string resticError;
    isPresent_.resize(tree_->size());
    for (backup::NodeId id = 0; id < tree_->size(); ++id) {
      if (!plan_.isSelected[id]) continue;
      const auto& node = (*tree_)[id];
      const auto& entry = tree_->entryOf(id);
      isPresent_[id] = node.isDirectory || isIntact_[node.entry];
      if (isPresent_[id] && entry.isRegular()) {
        ++totals_.files;
        totals_.bytes += entry.sizeBytes;
      }
      if (isIntact_[node.entry] || !plan_.isNeeded[node.entry]) continue;
      if (stageOf(id).hasResticFailedOn(node.entry))
        resticError = stageOf(id).resticError();
      else if (entry.isImplied ||
               (entry.isDirectory() && stored_.manifests()[entry.backup].version == 1))
        continue;
      missing.push_back(tree_->pathOf(id));
    }
    std::ranges::sort(missing);
    missing.erase(std::ranges::unique(missing).begin(), missing.end());
    if (!options_.allowsPartial && !resticError.empty())
      throw Failure(EIO, resticError + "; this affects " + adviceOnMissing(missing));
    if (!options_.allowsPartial && ofReleased)
      throw Failure(ofReleased.code,
                    ofReleased.message + "; the restore would lack " + adviceOnMissing(missing));
    if (!options_.allowsPartial && !missing.empty())
      throw Failure(EUCLEAN, "the backup lacks " + adviceOnMissing(missing));
    totals_.missing = std::move(missing);
  }

  // A directory that cannot be moved whole is created again. Its times are read first, because
  // moving entries out of it changes them.
  void prepareDirectories() {
    auto isUsable = isIntact_;
    for (backup::EntryId id = 0; id < stored_.size(); ++id)
      if (stages_[stored_[id].backup].isUnlocked(id)) isUsable[id] = false;
    const auto isWhole = backup::findWholeSubtrees(*tree_, plan_, isUsable);
    for (backup::NodeId id = 0; id < tree_->size(); ++id)
      if (isPresent_[id] && (*tree_)[id].isDirectory && !isWhole[id])
        attributes_[id] = stageOf(id).attributesOf((*tree_)[id].entry);
  }

  void assemble(backup::NodeId directory, const Folder& into) {
    for (const auto id : tree_->childrenOf(directory)) {
      if (!isPresent_[id]) continue;
      const std::string name((*tree_)[id].name);
      const auto attributes = attributes_.extract(id);
      if (attributes.empty()) {
        stageOf(id).move((*tree_)[id].entry, into, name);
        continue;
      }
      assemble(id, into.makePrivate(name));
      if (const auto& wanted = attributes.mapped()) applyAttributes(into, name, *wanted);
    }
  }

  const Repository& repository_;
  const RestoreOptions& options_;
  const std::vector<std::string> paths_;
  const std::string source_;
  const Warn& warn_;
  BucketAccess access_;  // without `send`, no released file can be restored
  backup::StoredEntries stored_;
  std::vector<StoredBackup> backups_;  // by the index of the manifest
  std::deque<StagedBackup> stages_;    // the same
  std::unique_ptr<backup::MergedTree> tree_;
  backup::RestorePlan plan_;
  std::vector<bool> isIntact_;   // by EntryId
  std::vector<bool> isPresent_;  // by NodeId
  // Of the directories that are created again.
  std::map<backup::NodeId, std::optional<EntryAttributes>> attributes_;
  RestoreTotals totals_;
  bool lacksReleased_ = false;
};

// A restore does without the lock if the source is not mounted or cannot be written.
std::unique_ptr<DestinationNotes> suspendExpiry(const backup::Policy& policy,
                                                const BackupScope& scope, const Warn& warn) {
  try {
    const auto work = fileSystemOf(policy).empty() ? std::nullopt : findBackupWork(policy);
    if (!work) return nullptr;
    auto notes = std::make_unique<DestinationNotes>(
        *work, scope.destinations.empty() ? policy.destinations[0].name : scope.destinations[0]);
    notes->lockForReading(warn);
    return notes;
  } catch (const Failure& error) {
    warn(error.message + "; backups may expire during the restore");
    return nullptr;
  }
}

// The limits come last, or they could refuse the projects.
Failure restoreSettings(const Restoration& restoration, const Folder& target, const Mount& mount,
                        const std::optional<std::string>& quotas, const Warn& warn) {
  auto failure = restoration.applySettings(target, warn);
  try {
    if (quotas) restoreQuotas(mount, *quotas);
  } catch (const Failure& error) {
    if (failure) warn(failure.message);
    failure = Failure(error.code, "the files are restored, but " + error.message);
  }
  return failure;
}

}  // namespace

void restoreBackup(const backup::Policy& policy, const BackupScope& scope,
                   const RestoreOptions& options, const Warn& warn,
                   const std::function<void(const RestoreTotals&)>& done) {
  auto paths = relativePaths(policy, options.paths);
  const auto notes = suspendExpiry(policy, scope, warn);
  const Repository repository = openChosen(policy, scope);
  const auto adopted =
      notes ? notes->all(DestinationNotes::Kind::kAdopted) : std::set<std::string>();
  const auto chains = chooseChains(policy, repository, scope, adopted, options.paths.empty(), warn);
  const auto& into = options.into;
  if (mkdir(into.c_str(), S_IRWXU) != 0 && errno != EEXIST) failAt("create", into);
  const Folder target(std::filesystem::absolute(into));
  if (!target.list().empty())
    throw Failure(ENOTEMPTY, into + " is not empty; restore into a new directory");
  const auto mounts = trainfsMounts();
  const Mount* mount = mountOf(mounts, target.path());
  if (options.withSettings && mount == nullptr)
    throw Failure(ENOTTY, into + " is not on a trainfs file system; omit --settings");

  Restoration restoration(repository, options, std::move(paths), policy.source, warn);
  restoration.load(chains);
  restoration.prepareForReleased(mount);
  const auto quotas = options.withSettings ? restoration.fetchQuotas() : std::nullopt;
  if (options.withSettings && !quotas)
    warn("backups of release 0.2.0 have no projects, flags or quota limits; set them again");
  const auto attributes = restoration.restoreInto(target, mount != nullptr);
  restoration.warnOfDisplaced();
  restoration.warnOfUnservedBuckets();
  done(restoration.totals());
  if (attributes) applyAttributes(target, ".", *attributes);
  const auto failure =
      options.withSettings ? restoreSettings(restoration, target, *mount, quotas, warn) : Failure();
  const size_t missing = restoration.totals().missing.size();
  if (missing == 0 && failure) throw Failure(failure);
  if (failure) warn(failure.message);
  const char* advice = restoration.lacksReleased() ? "the reason for the released files is above"
                                                   : "an older backup may have them: use --time";
  if (missing != 0)
    throw Failure(EUCLEAN,
                  "the restore lacks " + std::to_string(missing) + " of the entries; " + advice);
}

}  // namespace trainfs::tfs
