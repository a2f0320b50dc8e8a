// The backup of a class's files: chooses between no backup, a delta and a full one, has an image of
// the files made, and stores it.
#include <xxhash.h>

#include <random>
#include <unordered_set>

#include "admin/services/bucket_client.h"
#include "backup/backup_source.h"
#include "backup/capture/class_scan.h"
#include "backup/capture/state_store.h"
#include "backup/capture/time_shift.h"
#include "backup/saved_quotas.h"
#include "base/descriptor_limit.h"
#include "trainfs/base/codec.h"

namespace trainfs::tfs {
namespace {

using backup::ClassState;
using backup::ManifestEntry;
using backup::MemberKind;

uint64_t digestOfText(const std::string& text) {
  return XXH3_64bits(text.data(), text.size()) | 1;
}

// Of all that decides which files a class has, and the form of its backups.
uint64_t digestOfPolicy(const backup::Policy& policy, uint64_t sourceInode) {
  Writer out;
  out.put(sourceInode).put(policy.deltas != 0).putString(policy.source);
  for (const auto& pattern : policy.exclude) out.putString(pattern);
  for (const auto& each : policy.classes) {
    out.putString("").putString(each.name);
    for (const auto& pattern : each.patterns) out.putString(pattern);
  }
  return digestOfText(out.take());
}

// For backups with origins. A restore leaves no changelog record, so without this they would still
// depend on a bucket after `tfs bucket unlink --load`. An error causes only a full backup.
uint64_t digestWithLinks(uint64_t policyDigest, const Mount& mount) {
  BucketSurvey survey;
  Writer out;
  out.put(policyDigest).put(surveyBuckets(mount, survey).code == 0);
  for (const auto& link : survey.links) out.putString(link.bucket);
  return digestOfText(out.take());
}

MemberKind memberKindOf(const ManifestEntry& entry) {
  return entry.kind == ManifestEntry::Kind::kDirectory ? MemberKind::kDirectory
                                                       : MemberKind::kOther;
}

// The files of one run, for all destinations that have had the same backups so far.
struct ClassCapture {
  uint64_t after = 0;      // the run that they got last
  bool continues = false;  // they still have that backup
  std::unique_ptr<ChangeFeed> feed;
  std::unique_ptr<BackupImage> image;  // null: nothing has changed
  BackupForm form = BackupForm::kPlain;
  uint64_t expectedFiles = 0;
  backup::BucketUses buckets;
  ClassState next;
};

class ClassCapturer {
 public:
  ClassCapturer(const FileBackupContext& context, const StateStore& states, const ClassState& last,
                Time begun, ClassCapture& made)
      : context_(context), states_(states), last_(last), begun_(begun), made_(made) {}

  void run() {
    made_.feed = std::make_unique<ChangeFeed>(context_.mount, context_.of.name);
    auto members = states_.openIndex(last_.baseRun, StateStore::Index::kMembers);
    const bool hasRecords = members && made_.feed->covers(last_.cursors);
    if (members) members_ = *std::move(members);
    if (hasRecords) made_.feed->seek(last_.cursors);
    const uint64_t policy =
        digestOfPolicy(context_.policy, Folder(context_.policy.source).stat().st_ino);
    const uint64_t withLinks = digestWithLinks(policy, context_.mount);
    const bool follows = hasRecords && made_.continues &&
                         (last_.policyDigest == policy || last_.policyDigest == withLinks);
    std::function<bool(uint64_t)> isMember = [&](uint64_t inode) { return rules_.isMember(inode); };
    ChangeHints hints(follows ? isMember : nullptr);
    SourceTree tree(context_.policy.source, context_.mount, hints);
    if (!follows || !takeChanges(hints, tree)) takeAll(hints, tree);
    const bool hadOrigins = made_.next.policyDigest == withLinks;  // false after takeAll()
    made_.next.policyDigest = hadOrigins || !made_.buckets.empty() ? withLinks : policy;
    made_.next.quotasDigest = digestOfText(quotas_);
    made_.next.cursors = made_.feed->positions();
  }

 private:
  ClassScan beginScan(ChangeHints& hints, SourceTree& tree) {
    made_.image.reset();
    made_.image = std::make_unique<BackupImage>(context_.work, context_.of.name, tree.top(), begun_,
                                                context_.warn);
    return ClassScan({*made_.feed, hints, tree, rules_, *made_.image});
  }

  // False: the backup has to be full.
  bool takeChanges(ChangeHints& hints, SourceTree& tree) {
    const bool mayBeDelta = last_.deltas < context_.policy.deltas;
    const bool hasNewQuotas = last_.quotasDigest != digestOfText(quotas_);
    if (hasNewQuotas && !mayBeDelta) return false;
    auto& next = made_.next = last_;
    auto scan = beginScan(hints, tree);
    if (!scan.takeChanges(last_, mayBeDelta)) return false;
    next.run = run_;
    if (made_.image->isEmpty() && !hasNewQuotas) {
      made_.image.reset();
      return true;
    }
    made_.image->finish(quotas_, true, next);
    made_.form = BackupForm::kDelta;
    ++next.deltas;
    for (const uint64_t inode : scan.dropped()) setMember(inode, MemberKind::kNone);
    readEntries([&](const ManifestEntry& entry) { setMember(entry.inode, memberKindOf(entry)); });
    return true;
  }

  void setMember(uint64_t inode, MemberKind kind) {
    auto& next = made_.next;
    auto& known = next.members.try_emplace(inode, rules_.memberKind(inode)).first->second;
    if (std::exchange(known, kind) == MemberKind::kOther && next.treeFiles != 0) --next.treeFiles;
    if (kind == MemberKind::kOther) ++next.treeFiles;
    if (kind == MemberKind::kNone) next.guests.erase(inode);
  }

  void takeAll(ChangeHints& hints, SourceTree& tree) {
    auto& next = made_.next = {.run = run_, .baseRun = run_};
    beginScan(hints, tree).takeAll();
    made_.image->finish(quotas_, false, next);
    made_.form = context_.policy.deltas != 0 ? BackupForm::kBase : BackupForm::kPlain;
    std::vector<backup::SortedIndex::Pair> members, stamps;
    readEntries([&](const ManifestEntry& entry) {
      members.push_back({entry.inode, static_cast<uint64_t>(memberKindOf(entry))});
      if (entry.hasData()) stamps.push_back(changeStampOf(entry));
    });
    states_.saveIndex(run_, StateStore::Index::kMembers, members);
    states_.saveIndex(run_, StateStore::Index::kStamps, stamps);
    next.treeFiles = std::ranges::count(members, static_cast<uint64_t>(MemberKind::kOther),
                                        &backup::SortedIndex::Pair::value);
  }

  // It also counts the files that restic has to store, and the released ones.
  void readEntries(const std::function<void(const ManifestEntry&)>& take) {
    made_.expectedFiles = made_.form == BackupForm::kDelta ? 3 : 2;  // those beside the data
    made_.image->readManifest([&](const ManifestEntry& entry) {
      if (entry.isRegular() || entry.kind == ManifestEntry::Kind::kMissing) ++made_.expectedFiles;
      if (entry.kind == ManifestEntry::Kind::kReleased)
        backup::addBucketUse(made_.buckets, entry.origin.bucket,
                             {1, entry.sizeBytes, entry.origin.version.empty() ? 1U : 0U});
      take(entry);
    });
  }

  static uint64_t newRunNumber() {
    std::random_device random;
    return (uint64_t{random()} << 32) | random() | 1;
  }

  const FileBackupContext& context_;
  const StateStore& states_;
  const ClassState& last_;
  const Time begun_;
  ClassCapture& made_;
  const uint64_t run_ = newRunNumber();
  const std::string quotas_ = saveQuotas(context_.mount);
  backup::SortedIndex members_;
  ClassRules rules_{context_, last_, members_, made_.next, begun_.seconds};
};

class FileBackup final : public BackupSource {
 public:
  explicit FileBackup(FileBackupContext context)
      : context_(std::move(context)), states_(context_.work, context_.of.name) {
    states_.tidy(context_.of.destinations);  // what a killed run has left
  }

  BackupResult storeAt(Repository& repository, Time begun) override {
    try {
      const ClassState last = states_.load(repository.name());
      const auto newest = repository.last(context_.of.name);
      const bool continues =
          newest && newest->id == last.backupId && !repository.chainOf(*newest).empty();
      if (!capture_ || capture_->after != last.run || capture_->continues != continues)
        capture(last, continues, begun);
      auto result = capture_->image ? store(repository, last, begun)
                                    : BackupResult{.backup = *newest, .isUnchanged = true};
      states_.save(repository.name(), stateAfter(last, result));
      return result;
    } catch (const Failure&) {
      throw;
    } catch (const std::runtime_error& error) {  // from the manifest or an index
      states_.tidy({});
      throw Failure(EIO, std::string(error.what()) + "; the next run starts afresh");
    }
  }

  void noteStored() override {
    if (!capture_) return;
    std::vector<std::vector<backup::ChangeCursor>> needed;
    for (const auto& destination : context_.of.destinations)
      if (auto cursors = states_.load(destination).cursors; capture_->feed->covers(cursors))
        needed.push_back(std::move(cursors));
    capture_->feed->clear(needed);
    states_.tidy(context_.of.destinations);
  }

 private:
  void capture(const ClassState& last, bool continues, Time begun) {
    capture_.reset();
    auto made = std::make_unique<ClassCapture>(ClassCapture{last.run, continues});
    ClassCapturer(context_, states_, last, begun, *made).run();
    capture_ = std::move(made);
  }

  BackupResult store(Repository& repository, const ClassState& last, Time begun) const {
    BackupImage& image = *capture_->image;
    NewBackup made{.className = context_.of.name,
                   .seconds = begun.seconds,
                   .form = capture_->form,
                   .treeFiles = capture_->next.treeFiles,
                   .expectedFiles = capture_->expectedFiles,
                   .buckets = capture_->buckets};
    std::vector<std::string> names = {kBackupData, kBackupManifest, kBackupQuotas};
    if (made.form == BackupForm::kDelta) {
      made.previous = last.backupId;
      names.emplace_back(kBackupRemoved);
    } else {
      made.parent = prepareParent({context_, states_, last, repository, image, begun.seconds});
    }
    auto result = repository.store(image.pathOf(""), names, made);
    const auto prefix = std::string(kBackupData) + "/";
    for (auto& file : result.missing)
      if (file.path.starts_with(prefix)) file.path.erase(0, prefix.size());
    std::ranges::move(image.missing(), std::back_inserter(result.missing));
    return result;
  }

  ClassState stateAfter(const ClassState& last, const BackupResult& result) const {
    ClassState next = capture_->next;
    next.backupId = result.backup.id;
    const bool isFull = !result.isUnchanged && capture_->form != BackupForm::kDelta;
    next.baseId = isFull ? result.backup.id : last.baseId;
    if (result.isUnchanged || !result.backup.isPartial) return next;
    // Another destination may have got all files, and so needs another capture.
    next.run += 2;
    std::unordered_set<std::string> paths;
    for (const auto& file : result.missing) paths.insert(file.path);
    uint64_t known = 0;
    capture_->image->readManifest([&](const ManifestEntry& entry) {
      const bool isMissing = entry.kind == ManifestEntry::Kind::kMissing;
      if (!isMissing && paths.contains(entry.path)) next.retries.insert(entry.inode);
      if (isMissing || (entry.isRegular() && paths.contains(entry.path))) ++known;
    });
    if (next.retries.empty() || result.backup.files + known < capture_->expectedFiles)
      next.policyDigest = 0;
    return next;
  }

  const FileBackupContext context_;
  const StateStore states_;
  std::unique_ptr<ClassCapture> capture_;
};

}  // namespace

std::unique_ptr<BackupSource> snapshotFiles(FileBackupContext context) {
  raiseDescriptorLimit();  // each directory in work keeps those above it open
  return std::make_unique<FileBackup>(std::move(context));
}

void followChanges(const backup::Policy& policy, const Mount& mount) {
  std::vector<std::string> classes;
  for (const auto& each : policy.classes)
    if (!each.destinations.empty()) classes.push_back(each.name);
  registerClasses(mount, classes);
}

}  // namespace trainfs::tfs
