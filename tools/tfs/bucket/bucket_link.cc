// tfs bucket link and tfs bucket refresh.
#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>
#include <unistd.h>

#include <chrono>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>
#include <utility>

#include "admin/output/counts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "admin/output/sizes.h"
#include "tfs/access/unmounted.h"
#include "tfs/bucket/bucket_admin.h"
#include "tfs/bucket/bucket_commands.h"
#include "tfs/cli/command.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/protocol/changes.h"
#include "tree/failure.h"

namespace trainfs::tfs {
namespace {

constexpr std::chrono::milliseconds kLinkTaskWait{250};
constexpr std::chrono::seconds kBucketProbeTimeout{60};
constexpr int kEarlierLinkDepthMax = 32;

void printNewTaskNotes(rpc::bucket::Progress::Reader progress, std::set<std::string>& printed) {
  for (const auto note : progress.getNotes())
    if (printed.insert(note.cStr()).second) warning(kBucketCommand, note.cStr());
}

// Runs a probe or a refresh to its end, and returns the last reply.
BucketReply runLinkTask(BucketAdmin& admin, rpc::bucket::TaskKind kind, const std::string& name,
                        const BucketOptions& options) {
  const bool isProbe = kind == rpc::bucket::TaskKind::PROBE;
  auto deadline = std::chrono::steady_clock::now() + kBucketProbeTimeout;
  std::string reason;
  std::set<std::string> notes;
  uint64_t task = 0, steps = 0;
  for (;;) {
    BucketReply reply = admin.send(kRootInode, [&](rpc::bucket::Request::Builder request) {
      auto submit = request.initSubmit();
      submit.setKind(kind);
      submit.setBucket(name);
      submit.setTask(task);
      submit.setForced(options.forces);
      submit.setWaitMilliseconds(kLinkTaskWait.count());
    });
    const int error = reply.error();
    const auto progress = reply.get().getProgress();
    task = reply.get().getTask();
    printNewTaskNotes(progress, notes);
    if (error == EAGAIN && task == 0) {
      std::this_thread::sleep_for(kLinkTaskWait);
    } else if (error == ENXIO) {
      admin.requireAgent(name);
    } else if (error != EINPROGRESS) {
      hideProgress();
      if (error != 0) throw Failure(error, reply.errorText());
      return reply;
    }
    if (const std::string now = reply.get().getMessage().cStr(); !now.empty() && reason.empty())
      warning(kBucketCommand, "waiting: " + (reason = now));
    // A probe takes long if it scans a large file system, or if the bucket throttles.
    if (std::exchange(steps, progress.getObjects()) != progress.getObjects())
      deadline = std::chrono::steady_clock::now() + kBucketProbeTimeout;
    if (isProbe && std::chrono::steady_clock::now() > deadline)
      throw Failure(ETIMEDOUT,
                    "the bucket '" + name + "' does not respond; see 'tfs bucket status'");
    if (!isProbe && !options.quiet)
      showProgress(
          fmt::format("{} listed ({}), {} created", counted(progress.getObjects(), "object"),
                      formatBytes(progress.getBytes()), counted(progress.getCreated(), "file")));
  }
}

int refreshLink(BucketAdmin& admin, const LinkedBucket& link, const BucketOptions& options) {
  const BucketReply reply =
      runLinkTask(admin, rpc::bucket::TaskKind::REFRESH, link.bucket, options);
  const auto done = reply.get().getProgress();
  const std::string directory = admin.shownPathOf(link.directory);
  if (options.json) {
    auto notes = nlohmann::json::array();
    for (const auto note : done.getNotes()) notes.push_back(note.cStr());
    printJsonLine({{"bucket", link.bucket},
                   {"directory", directory},
                   {"source", link.source},
                   {"versioned", link.versioned},
                   {"objects", done.getObjects()},
                   {"bytes", done.getBytes()},
                   {"created", done.getCreated()},
                   {"replaced", done.getReplaced()},
                   {"removed", done.getRemoved()},
                   {"conflicts", done.getConflicts()},
                   {"skipped", done.getSkipped()},
                   {"notes", notes}});
  } else if (!options.quiet) {
    fmt::print("{} shows {}: {} ({}); {} created, {} replaced, {} removed", printable(directory),
               printable(link.source), counted(done.getObjects(), "object"),
               formatBytes(done.getBytes()), counted(done.getCreated(), "file"), done.getReplaced(),
               done.getRemoved());
    if (done.getConflicts() != 0) fmt::print("; conflicts: {}", done.getConflicts());
    if (done.getSkipped() != 0) fmt::print("; skipped keys: {}", done.getSkipped());
    std::puts("");
  }
  return 0;
}

// The directory of a new link, which may not exist yet.
class LinkPlace {
 public:
  LinkPlace(BucketAdmin& admin, std::string path) : admin_(admin), path_(std::move(path)) {
    while (path_.size() > 1 && path_.ends_with('/')) path_.pop_back();
    const auto found = admin_.find(path_);
    if (!found && found.errnoOrZero() != ENOENT) failOn(path_, found.errnoOrZero());
    if (found) inode_ = *found;
    const size_t slash = path_.rfind('/');
    const std::string parent = slash == std::string::npos ? "." : path_.substr(0, slash + 1);
    const std::string& existing = found ? path_ : parent;
    flush(existing);
    const auto nearest = admin_.find(existing);
    if (!nearest) failOn(existing, nearest.errnoOrZero());
    fromRoot_ = admin_.pathOf(*nearest).value_or("");
    if (fromRoot_.empty()) failOn(existing, ENOENT);
    const auto file = admin_.volume().find(fromRoot_);
    if (!file) failOn(existing, file.errnoOrZero());
    if (!S_ISDIR(file->mode)) failOn(existing, ENOTDIR);
    if (!found) fromRoot_ += (fromRoot_ == "/" ? "" : "/") + path_.substr(slash + 1);
    if ((file->flags & (kSealed | kUncharged)) != 0 ||
        (fromRoot_ + "/").find(fmt::format("/{}/", kSnapshotsName)) != std::string::npos)
      throw Failure(EROFS, path_ + " belongs to a snapshot, and cannot be linked");
  }

  InodeId inode() const { return inode_; }

  void checkOtherLinks(const std::string& name, const BucketSurvey& survey) {
    for (const LinkedBucket& link : survey.links) {
      if (link.bucket == name && link.directory == inode_) continue;
      const auto other = admin_.pathOf(link.directory);
      const std::string shown = other ? admin_.shownPath(*other) : "a directory that was removed";
      if (link.bucket == name)
        throw Failure(
            EEXIST, fmt::format("the bucket '{}' is linked to {}; first run: tfs bucket unlink {}",
                                name, shown, shellWord(name)));
      if (link.directory == inode_)
        throw Failure(EEXIST, fmt::format("{} is linked to the bucket '{}'", path_, link.bucket));
      if (!other || other->empty()) continue;
      if (const bool isInside = isBelow(fromRoot_, *other); isInside || isBelow(*other, fromRoot_))
        throw Failure(
            EINVAL,
            fmt::format("{} is {} {}, which is linked to the bucket '{}'; links cannot be nested",
                        path_, isInside ? "inside" : "above", shown, link.bucket));
    }
  }

  // A tree from a backup has origins, but no link. This looks only at its first entries.
  void checkEmptyOrFrom(const std::string& name) {
    InodeId directory = inode_;
    for (int depth = 0; directory != kNoInode && depth < kEarlierLinkDepthMax; ++depth) {
      const auto names = admin_.volume().firstNames(directory);
      if (!names) failOn(path_, names.errnoOrZero());
      if (names->empty() && depth == 0) return;
      const InodeId parent = std::exchange(directory, kNoInode);
      for (const std::string& entry : *names) {
        const auto file = admin_.volume().lookUp(parent, entry);
        if (file && S_ISDIR(file->mode)) directory = file->inode;
        if (file && S_ISREG(file->mode) && bucketOf(file->inode) == name) return;
      }
    }
    if (inode_ != kNoInode)
      throw Failure(
          ENOTEMPTY,
          path_ +
              " is not empty; choose a new directory, or add --merge to keep its files; each one "
              "with the name of an object is then a conflict, unless it has the same data");
  }

  // On a mount the directory belongs to the caller.
  void create() {
    if (inode_ != kNoInode) return;
    int error = 0;
    if (namesUnmountedFile(path_))
      error = admin_.volume().makeDirectory(fromRoot_);
    else if (mkdir(path_.c_str(), ACCESSPERMS) != 0)
      error = errno;
    if (error != 0) failAt("create", path_, error);
    flush(path_);
    const auto found = admin_.find(path_);
    if (!found) failOn(path_, found.errnoOrZero());
    inode_ = *found;
  }

 private:
  // The mount may still buffer a new directory.
  static void flush(const std::string& path) {
    if (namesUnmountedFile(path)) return;
    const Descriptor directory(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (directory && fsync(*directory) != 0) failAt("sync", path);
  }

  std::string bucketOf(InodeId file) {
    const auto state = admin_.send(file, [](auto request) { request.setState(); });
    return state.get().getFile().getOrigin().getBucket().cStr();
  }

  BucketAdmin& admin_;
  std::string path_, fromRoot_;
  InodeId inode_;
};

void storeLink(BucketAdmin& admin, const LinkedBucket& link) {
  admin.require(kRootInode, [&](rpc::bucket::Request::Builder request) {
    auto stored = request.initLink();
    stored.setBucket(link.bucket);
    stored.setDirectory(link.directory.value);
    stored.setSource(link.source);
    stored.setEndpoint(link.endpoint);
    stored.setVersioned(link.versioned);
    stored.setRefreshedSeconds(link.refreshedSeconds);
    stored.setConflicts(link.conflicts);
    stored.setSkipped(link.skipped);
  });
}

}  // namespace

int linkBucket(const std::string& directory, const std::string& name,
               const BucketOptions& options) {
  BucketAdmin admin(fileSystemOfPath(directory));
  const BucketSurvey survey = admin.survey();
  LinkPlace place(admin, directory);
  place.checkOtherLinks(name, survey);
  const LinkedBucket* earlier = survey.linkOf(name);
  if (earlier == nullptr && !options.merges) place.checkEmptyOrFrom(name);
  admin.requireAgent(name);
  const BucketReply probe = runLinkTask(admin, rpc::bucket::TaskKind::PROBE, name, options);
  LinkedBucket link = earlier != nullptr ? *earlier : LinkedBucket{.bucket = name};
  link.source = probe.get().getProgress().getSource().cStr();
  link.endpoint = probe.get().getProgress().getEndpoint().cStr();
  link.versioned = probe.get().getProgress().getVersioned();
  if (earlier != nullptr && earlier->source != link.source)
    warning(kBucketCommand,
            fmt::format("'{}' was {}, and is now {}", name, earlier->source, link.source));
  if (earlier != nullptr && link.endpoint.empty()) link.endpoint = earlier->endpoint;  // old agent
  if (earlier != nullptr && !earlier->endpoint.empty() && earlier->endpoint != link.endpoint)
    warning(kBucketCommand, fmt::format("'{}' was at {}, and is now at {}", name, earlier->endpoint,
                                        link.endpoint));
  if (!link.versioned)
    warning(kBucketCommand,
            link.source +
                " has no versioning: if an object is overwritten or deleted there, its "
                "released file cannot be read any more, not even in snapshots and backups");
  place.create();
  link.directory = place.inode();
  storeLink(admin, link);
  try {
    return refreshLink(admin, link, options);
  } catch (const Failure& error) {
    if (error.code == E2BIG) throw;  // That message says how to go on.
    throw Failure(error.code,
                  error.message + "; the link exists, so run the command again to continue");
  }
}

int refreshBucket(const BucketChoice& choice, const BucketOptions& options) {
  BucketAdmin admin(choice.fileSystem);
  const BucketSurvey survey = admin.survey();
  const std::string name = admin.requireName(choice, survey);
  const LinkedBucket* link = survey.linkOf(name);
  if (link == nullptr)
    throw Failure(ENOENT, "the bucket '" + name + "' is not linked; see 'tfs bucket status'");
  if (!admin.pathOf(link->directory))
    throw Failure(
        ENOENT,
        fmt::format("the directory of the bucket '{}' was removed; run: tfs bucket unlink {}", name,
                    shellWord(name)));
  admin.requireAgent(name);
  return refreshLink(admin, *link, options);
}

}  // namespace trainfs::tfs
