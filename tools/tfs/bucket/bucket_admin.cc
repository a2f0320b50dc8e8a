#include "tfs/bucket/bucket_admin.h"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <thread>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mount_attributes.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "tfs/access/sources.h"
#include "tfs/access/unmounted.h"
#include "tfs/cli/command.h"
#include "tree/failure.h"

namespace trainfs::tfs {
namespace {

constexpr std::chrono::seconds kAgentStartTimeout{2};
constexpr std::chrono::milliseconds kAgentPollInterval{200};

InodeId inodeForMdt(uint16_t mdt) {
  return {uint64_t{mdt} << 48};
}

// The length of HOST:/FSNAME.
size_t fileSystemPartOf(const std::string& source) {
  return std::min(source.find('/', source.find(":/") + 2), source.size());
}

}  // namespace

Mount fileSystemOfPath(const std::string& path) {
  if (namesUnmountedFile(path)) return mountFrom(path.substr(0, fileSystemPartOf(path)));
  const auto mounts = trainfsMounts();
  std::error_code error;
  const auto real = std::filesystem::weakly_canonical(std::filesystem::absolute(path), error);
  if (error) failOn(path, error.value());
  const Mount* mount = mountOf(mounts, real);
  if (mount == nullptr)
    throw Failure(ENOTTY, "'" + path + "' is not on a mounted trainfs file system");
  return withPresentServers(*mount);
}

int withChosenBucket(const BucketWords& words, const std::function<int(const BucketChoice&)>& use) {
  const std::string word = words.empty() ? "" : words[0];
  if (words.size() == 2) return use({fileSystemOfPath(words[1]), word});
  if (word.find('/') != std::string::npos || word == "." || word == "..")
    return use({.fileSystem = fileSystemOfPath(word), .path = word});
  // It may also be a directory here.
  if (std::error_code error;
      std::filesystem::is_directory(word, error) && mountOf(trainfsMounts(), word) != nullptr)
    return use({fileSystemOfPath(word), word, word});
  return withOneSource(kBucketCommand, {}, [&](const Mount& mount) { return use({mount, word}); });
}

Failure unknownBucket(const std::string& name) {
  return {ENOENT, "the bucket '" + name +
                      "' is not linked, and no agent has it; 'tfs bucket status' shows the names"};
}

BucketAdmin::BucketAdmin(const Mount& fileSystem) : fileSystem_(fileSystem), volume_(fileSystem) {}

BucketReply BucketAdmin::send(InodeId inode, const FillBucketRequest& fill) {
  std::string reply;
  const int error = volume_.callBucket(inode, encodeBucketRequest(fill), reply);
  return BucketReply(error, reply);
}

BucketReply BucketAdmin::require(InodeId inode, const FillBucketRequest& fill) {
  BucketReply reply = send(inode, fill);
  if (reply.error() == EPERM) throw Failure(EPERM, onlyAdminMay(fileSystem_, "manage buckets"));
  if (reply.error() == EIO && reply.get().getMessage().size() == 0)
    throw Failure(ENOTCONN,
                  fmt::format("MDT{:04x} does not respond; see 'tfs health'", inode.birthMdt()));
  if (reply.error() != 0) throw Failure(reply.error(), reply.errorText());
  return reply;
}

BucketSurvey BucketAdmin::survey(bool ofAllMdts) {
  const auto askStatus = [](rpc::bucket::Request::Builder request) { request.setStatus(); };
  BucketSurvey survey;
  const BucketReply first = require(kRootInode, askStatus);
  survey.add(0, first.get());
  mdts_ = {0};
  for (const uint16_t mdt : first.get().getStatus().getMdts()) {
    if (mdt == 0) continue;
    mdts_.push_back(mdt);
    if (ofAllMdts) survey.add(mdt, require(inodeForMdt(mdt), askStatus).get());
  }
  return survey;
}

void BucketAdmin::requireAgent(const std::string& name) {
  const auto deadline = std::chrono::steady_clock::now() + kAgentStartTimeout;
  for (;; std::this_thread::sleep_for(kAgentPollInterval)) {
    BucketSurvey now = survey();
    if (!now.buckets[name].agents.empty()) return hideProgress();
    std::vector<std::string> offered;
    for (const auto& [other, bucket] : now.buckets)
      if (!bucket.agents.empty()) offered.push_back(other);
    const bool haveAgentsReturned =
        !offered.empty() || now.leadingSeconds[0] >= kAgentsReturnSeconds;
    if (haveAgentsReturned && std::chrono::steady_clock::now() >= deadline) {
      const auto others = offered.empty() ? "" : fmt::format(", only {}", fmt::join(offered, ", "));
      throw Failure(ENXIO, fmt::format("no agent has the bucket '{}'{}; {}", name, others,
                                       kBucketAgentAdvice));
    }
    showProgress("waiting for an agent that has the bucket " + name);
  }
}

std::string BucketAdmin::nameOf(const BucketChoice& choice, const BucketSurvey& survey) {
  if (choice.path.empty() || survey.linkOf(choice.name) != nullptr) return choice.name;
  const auto directory = find(choice.path);
  if (!directory) failOn(choice.path, directory.errnoOrZero());
  const auto link = std::ranges::find(survey.links, *directory, &LinkedBucket::directory);
  return link == survey.links.end() ? choice.name : link->bucket;
}

std::string BucketAdmin::requireName(const BucketChoice& choice, const BucketSurvey& survey) {
  std::string name = nameOf(choice, survey);
  if (!name.empty()) return name;
  throw Failure(ENOENT, "'" + choice.path + "' is not a linked directory; give that directory or " +
                            "the name of the bucket, as 'tfs bucket status' shows them");
}

Result<InodeId> BucketAdmin::find(const std::string& path) {
  if (namesUnmountedFile(path)) {
    const auto file = volume_.find("/" + path.substr(fileSystemPartOf(path)));
    if (file.errnoOrZero() == EXDEV)
      throw Failure(EXDEV, "'" + path + "' has an absolute symbolic link; give the real path");
    if (!file) return file.error();
    return file->inode;
  }
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) return Errno(errno);
  return InodeId{status.st_ino};
}

std::optional<std::string> BucketAdmin::pathOf(InodeId inode) {
  if (inode == kRootInode) return "/";
  const auto names = volume_.names(inode);
  const int error = names.errnoOrZero();
  if (error == ESTALE || error == ENOENT || (error == 0 && names->empty())) return std::nullopt;
  if (error != 0) failAt("find the path of", formatFid(inode), error);
  return names->front().path;
}

std::string BucketAdmin::shownPath(const std::string& fromRoot) const {
  const std::string& source = fileSystem_.source;
  const size_t end = fileSystemPartOf(source);
  const bool showsAll =
      !fileSystem_.point.empty() && fileSystem_.root == "/" && end == source.size();
  return (showsAll ? fileSystem_.point : source.substr(0, end)) + (fromRoot == "/" ? "" : fromRoot);
}

std::string BucketAdmin::shownPathOf(InodeId inode) {
  return shownPathOf(inode, pathOf(inode));
}

std::string BucketAdmin::shownPathOf(InodeId inode, const std::optional<std::string>& path) const {
  return path && !path->empty() ? shownPath(*path) : formatFid(inode);
}

BucketTotals BucketAdmin::scan(const std::string& name, rpc::bucket::ScanList lists,
                               const std::function<void(Files)>& visit) {
  const auto fill = [&](rpc::bucket::Request::Builder request, uint64_t after) {
    auto scan = request.initScan();
    scan.setBucket(name);
    scan.setAfter(after);
    scan.setLists(lists);
  };
  return forEachPage(fill, visit);
}

BucketTotals BucketAdmin::forget(const std::string& name, const std::function<void(Files)>& visit) {
  const auto fill = [&](rpc::bucket::Request::Builder request, uint64_t after) {
    auto forget = request.initForget();
    forget.setBucket(name);
    forget.setAfter(after);
  };
  return forEachPage(fill, visit);
}

BucketTotals BucketAdmin::forEachPage(const FillPage& fill,
                                      const std::function<void(Files)>& visit) {
  if (mdts_.empty()) survey();
  Progress progress("files");
  BucketTotals sum;
  for (const uint16_t mdt : std::vector(mdts_)) {
    uint64_t after = 0;
    do {
      const BucketReply reply =
          require(inodeForMdt(mdt), [&](auto request) { fill(request, after); });
      const auto page = reply.get().getTotals();
      sum.files += page.getFiles();
      sum.bytes += page.getBytes();
      sum.releasedFiles += page.getReleasedFiles();
      sum.releasedBytes += page.getReleasedBytes();
      sum.dirtyFiles += page.getDirtyFiles();
      sum.dirtyBytes += page.getDirtyBytes();
      sum.sealedReleasedFiles += page.getSealedReleasedFiles();
      if (visit) visit(reply.get().getFiles());
      progress.look(page.getFiles());
      after = reply.get().getNext();
    } while (after != 0);
  }
  return sum;
}

}  // namespace trainfs::tfs
