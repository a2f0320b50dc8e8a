// An administrator's requests about buckets. It is a session of the client library, so it needs no
// mount and waits for elections. All of it throws Failure. The functions that take an inode are
// thread-safe.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "admin/services/bucket_client.h"
#include "tfs/volume/volume.h"
#include "tree/failure.h"

namespace trainfs::tfs {

inline constexpr const char* kBucketCommand = "bucket";

using BucketWords = std::vector<std::string>;

// What the words of a command line select.
struct BucketChoice {
  Mount fileSystem;
  std::string name = {};  // of a bucket
  std::string path = {};  // on a mount, or HOST:/FSNAME/PATH
};
// `words` are DIR, or NAME and optionally a file system. A word without a slash is a name, unless
// it is "." or "..". Returns the exit status.
int withChosenBucket(const BucketWords& words, const std::function<int(const BucketChoice&)>& use);
// Of a path on a mount, or of HOST:/FSNAME[/PATH].
Mount fileSystemOfPath(const std::string& path);

// For a name that no link, agent or file has.
Failure unknownBucket(const std::string& name);

// See Totals in buckets.capnp.
struct BucketTotals {
  uint64_t files = 0, bytes = 0, releasedFiles = 0, releasedBytes = 0;
  uint64_t dirtyFiles = 0, dirtyBytes = 0, sealedReleasedFiles = 0;
};

class BucketAdmin {
 public:
  explicit BucketAdmin(const Mount& fileSystem);

  const Mount& fileSystem() const { return fileSystem_; }
  Volume& volume() { return volume_; }

  // The outcome is the reply's error.
  BucketReply send(InodeId inode, const FillBucketRequest& fill);
  // Any error is thrown.
  BucketReply require(InodeId inode, const FillBucketRequest& fill);

  // Of MDT0, or of all MDTs.
  BucketSurvey survey(bool ofAllMdts = false);
  // Gives the agents a few seconds to appear.
  void requireAgent(const std::string& name);
  // The name that the choice stands for. Empty: its path is no linked directory.
  std::string nameOf(const BucketChoice& choice, const BucketSurvey& survey);
  // The same, but it fails for such a path.
  std::string requireName(const BucketChoice& choice, const BucketSurvey& survey);

  // On a mount, or HOST:/FSNAME/PATH. It follows symbolic links.
  Result<InodeId> find(const std::string& path);
  // From the root of the file system. None: the inode has no name any more.
  std::optional<std::string> pathOf(InodeId inode);
  // As the user would write it.
  std::string shownPath(const std::string& fromRoot) const;
  std::string shownPathOf(InodeId inode);  // or its FID
  // The same with the result of pathOf().
  std::string shownPathOf(InodeId inode, const std::optional<std::string>& path) const;

  // Visits the pages of a scan of all MDTs, and shows a count on a terminal.
  using Files = capnp::List<rpc::bucket::File>::Reader;
  BucketTotals scan(const std::string& name, rpc::bucket::ScanList lists,
                    const std::function<void(Files)>& visit = nullptr);
  // The same with `forget`, which lists the released files.
  BucketTotals forget(const std::string& name, const std::function<void(Files)>& visit);

 private:
  using FillPage = std::function<void(rpc::bucket::Request::Builder, uint64_t after)>;
  BucketTotals forEachPage(const FillPage& fill, const std::function<void(Files)>& visit);

  const Mount fileSystem_;
  Volume volume_;
  std::vector<uint16_t> mdts_;  // as of the last survey
};

}  // namespace trainfs::tfs
