// tfs bucket unlink. The link goes only when no released file needs it. Then the origins are
// erased, and until that has ended, an agent can release or import further files.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "admin/cluster/cluster.h"
#include "admin/cluster/parallel.h"
#include "admin/output/counts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/bucket/bucket_admin.h"
#include "tfs/bucket/bucket_commands.h"
#include "tfs/bucket/transfer.h"
#include "tfs/move/space_need.h"

namespace trainfs::tfs {
namespace {

constexpr int kForgetRoundsMax = 8;
constexpr size_t kDropThreads = 64, kDropParentsMax = 1024;
constexpr uint64_t kOutsideNamesShownMax = 100;
constexpr const char* kHasNameOutside =
    "it has a name outside the linked directory; load it, or add --force";

class Unlinker {
 public:
  Unlinker(BucketAdmin& admin, std::string name, const BucketOptions& options)
      : admin_(admin), name_(std::move(name)), options_(options) {}

  int run(const BucketSurvey& survey) {
    const LinkedBucket* link = survey.linkOf(name_);
    const bool isLinked = link != nullptr;
    const BucketTotals before = admin_.scan(name_, rpc::bucket::ScanList::NONE);
    if (!survey.buckets.contains(name_) && before.files == 0) throw unknownBucket(name_);
    if (isLinked && options_.drops) directory_ = admin_.pathOf(link->directory).value_or("");
    if (isLinked) within_ = link->directory;
    if (before.releasedFiles != 0) {
      admit(before);
      admin_.scan(name_, rpc::bucket::ScanList::RELEASED, [this](auto files) { handle(files); });
      finishRound(isLinked ? "the link stays" : "some files still refer to the bucket");
    }
    admin_.require(kRootInode, [&](auto request) { request.setUnlink(name_); });
    forgetOrigins();
    if (before.dirtyFiles != 0)
      warning(kBucketCommand, fmt::format("changes that were not exported stay only here: {} from "
                                          "the bucket, and any new or renamed files",
                                          counted(before.dirtyFiles, "file")));
    else if (isLinked && !options_.quiet)
      warning(kBucketCommand, "any new or renamed files that were not exported stay only here");
    if (inSnapshots_ != 0)
      warning(kBucketCommand, fmt::format("released files in snapshots: {}; they stay readable "
                                          "only while an agent has the bucket '{}'",
                                          inSnapshots_, name_));
    printResult(isLinked, before);
    return 0;
  }

 private:
  [[noreturn]] void refuse(const std::string& what) const {
    throw Failure(EBUSY, fmt::format("{}; run 'tfs bucket unlink {}' with --load to download them, "
                                     "or with --drop to remove them",
                                     what, shellWord(name_)));
  }

  // Of a file's names, the first that is not in the linked directory. ENOENT: it has no name.
  Result<std::optional<std::string>> nameOutside(InodeId inode,
                                                 std::set<InodeId>* parents = nullptr) {
    const auto names = admin_.volume().names(inode);
    if (names.errnoOrZero() == ESTALE || (names && names->empty())) return Errno(ENOENT);
    if (!names) return names.error();
    if (parents != nullptr)
      for (const NameOf& name : *names)
        if (parents->size() < kDropParentsMax) parents->insert(name.parent);
    const auto outside = std::ranges::find_if(*names, [this](const NameOf& name) {
      return directory_.empty() || !isBelow(name.path, directory_);
    });
    if (outside == names->end()) return std::optional<std::string>();
    return std::optional(admin_.shownPathOf(inode, outside->path));
  }

  // Clones, restored backups and moved files refer to the bucket too.
  void admitDrop() {
    const char* label =
        directory_.empty() ? "released: " : "released, and outside the linked directory: ";
    uint64_t count = 0;
    admin_.scan(name_, rpc::bucket::ScanList::RELEASED, [&](BucketAdmin::Files files) {
      std::vector<InodeId> inodes;
      for (const auto file : files)
        if (!file.getSealed()) inodes.push_back({file.getInode()});
      const auto find = [this](InodeId inode) {
        const auto name = nameOutside(inode);  // remove() reports an error
        return name ? name->value_or("") : std::string();
      };
      for (const std::string& path : mapInParallel(inodes, find, kDropThreads))
        if (!path.empty() && ++count <= kOutsideNamesShownMax)
          warning(kBucketCommand, label + path);
    });
    if (count == 0 || options_.forces) return;
    const std::string risk =
        directory_.empty() ? fmt::format(
                                 "the linked directory is no longer known, and --drop would remove "
                                 "{} anywhere in the file system",
                                 counted(count, "file"))
                           : fmt::format("--drop would also remove {} outside the linked directory",
                                         counted(count, "file"));
    throw Failure(EBUSY, risk +
                             ", so nothing was changed; keep such files with 'tfs bucket load', or "
                             "add --force to remove them");
  }

  void admit(const BucketTotals& totals) {
    if (options_.drops) return admitDrop();
    if (!options_.loads)
      refuse(fmt::format("the data of {} ({}), {} of them in snapshots, is only in the bucket",
                         counted(totals.releasedFiles, "file"), formatBytes(totals.releasedBytes),
                         totals.sealedReleasedFiles));
    admin_.requireAgent(name_);
    transfer_.plan(totals.releasedFiles, totals.releasedBytes);
    const ClusterStatus status = askCluster(admin_.fileSystem());
    if (options_.forces || !status.error.empty()) return;
    // A scan does not return layouts, so this assumes the default number of copies.
    const LayoutChange unchanged;
    const Layout layout{.components = {Component{}}};
    SpaceNeed need(unchanged, status);
    need.add(layout, layout, {totals.releasedBytes, totals.releasedBytes});
    if (const auto shortage = need.shortage(); !shortage.empty()) throw loadDoesNotFit(shortage);
  }

  void forgetOrigins() {
    for (int round = 0; round < kForgetRoundsMax; ++round) {
      found_ = inSnapshots_ = 0;
      const uint64_t droppedBefore = dropped_;
      admin_.forget(name_, [this](auto files) { handle(files); });
      finishRound("the link is removed, but some files still refer to the bucket");
      if (found_ == 0 && dropped_ == droppedBefore) return;
      if (!options_.loads && !options_.drops)
        refuse("the link is removed, but files were released meanwhile");
    }
    throw Failure(
        EBUSY,
        "the link is removed, but agents keep releasing or importing files; run the command again");
  }

  void handle(BucketAdmin::Files files) {
    if (options_.drops) return drop(files);
    for (const auto file : files) {
      ++found_;
      const InodeId inode{file.getInode()};
      if (options_.loads)
        transfer_.add(formatFid(inode), file.getSizeBytes(),
                      [this, inode](const auto& fill) { return admin_.send(inode, fill); });
    }
    if (transfer_.hasStopped()) finishRound("some files still refer to the bucket");
  }

  void drop(BucketAdmin::Files files) {
    std::vector<rpc::bucket::File::Reader> removable;
    for (const auto file : files) {
      if (file.getSealed())
        ++inSnapshots_;
      else
        removable.push_back(file);
    }
    const auto errors =
        mapInParallel(removable, [this](auto file) { return remove(file); }, kDropThreads);
    for (size_t i = 0; i < errors.size(); ++i) {
      const Failure& error = errors[i];
      if (!error)
        ++dropped_;
      else if (error.code == ESTALE)
        ++found_;  // it has been restored or written since, so the next round erases its origin
      else if (error.code != ENOENT)
        failures_.add(admin_.shownPathOf({removable[i].getInode()}), error.code, error.message);
    }
    if (!options_.quiet && dropped_ != 0) showProgress("removed " + counted(dropped_, "file"));
  }

  // ENOENT: it has no name, and exists only while a program keeps it open.
  Failure remove(rpc::bucket::File::Reader file) {
    const InodeId inode{file.getInode()};
    std::set<InodeId> parents;
    const auto outside = nameOutside(inode, &parents);
    if (!outside) return {outside.errnoOrZero(), std::strerror(outside.errnoOrZero())};
    if (outside->has_value() && !options_.forces)
      return {EBUSY, directory_.empty()
                         ? "the linked directory is no longer known; load the file, or add --force"
                         : kHasNameOutside};
    const BucketReply reply = admin_.send(inode, [&](rpc::bucket::Request::Builder request) {
      auto remove = request.initRemove();
      remove.setOrigin(file.getOrigin());
      remove.setOnlyReleased(true);
      remove.setWithin((options_.forces ? kRootInode : within_).value);
      auto list = remove.initParents(parents.size());
      for (unsigned i = 0; const InodeId parent : parents) list.set(i++, parent.value);
    });
    if (reply.error() == EACCES) return {EBUSY, kHasNameOutside};
    if (reply.error() == EXDEV) return removeByPath(inode);
    if (reply.error() == EBUSY) return {EBUSY, "it is open for writing"};
    return {reply.error(), reply.errorText()};
  }

  // For a file whose name is on another MDT. Unlike `remove`, this is not atomic.
  Failure removeByPath(InodeId inode) {
    while (const auto path = admin_.pathOf(inode)) {
      const BucketReply state = admin_.send(inode, [](auto request) { request.setState(); });
      if (state.error() != 0) return {state.error(), state.errorText()};
      const auto found = admin_.volume().find(*path, false);
      if (!state.get().getFile().getReleased() || !found || found->inode != inode)
        return {ESTALE, ""};
      if (const int error = admin_.volume().removeFile(*path)) return {error, std::strerror(error)};
    }
    return {};
  }

  void finishRound(const char* consequence) {
    transfer_.finish();
    if (failures_.count() != 0)
      throw Failure(
          failures_.firstError(),
          fmt::format("{}; correct the errors, and run the command again with the name '{}'",
                      consequence, name_));
  }

  void printResult(bool wasLinked, const BucketTotals& before) const {
    hideProgress();
    if (options_.json) {
      printJsonLine({{"bucket", name_},
                     {"was_linked", wasLinked},
                     {"files_loaded", transfer_.doneFiles()},
                     {"bytes_loaded", transfer_.doneBytes()},
                     {"files_dropped", dropped_},
                     {"released_files_in_snapshots", inSnapshots_}});
      return;
    }
    if (options_.quiet) return;
    if (!wasLinked && before.files == 0)
      return fmt::print("the bucket {} is not linked, and no file refers to it\n",
                        printable(name_));
    fmt::print("unlinked {}", printable(name_));
    if (options_.loads)
      fmt::print("; loaded {} ({})", counted(transfer_.doneFiles(), "file"),
                 formatBytes(transfer_.doneBytes()));
    if (options_.drops) fmt::print("; removed {}", counted(dropped_, "file"));
    std::puts("");
  }

  BucketAdmin& admin_;
  const std::string name_;
  const BucketOptions& options_;
  std::string directory_;  // with --drop: the linked one, from the root; empty: there is none
  InodeId within_;
  Failures failures_{kBucketCommand};
  uint64_t found_ = 0, inSnapshots_ = 0;  // in this round
  uint64_t dropped_ = 0;
  BucketTransfer transfer_{rpc::bucket::TaskKind::RESTORE, options_, failures_};
};

}  // namespace

int unlinkBucket(const BucketChoice& choice, const BucketOptions& options) {
  BucketAdmin admin(choice.fileSystem);
  const BucketSurvey survey = admin.survey();
  const std::string name = admin.requireName(choice, survey);
  return Unlinker(admin, name, options).run(survey);
}

}  // namespace trainfs::tfs
