// Finds the entries of a class, by a walk or by the changelog, and adds them to an image. Entries
// that move meanwhile are followed by their inodes (docs/design/recovery.md). An entry that
// cannot be read makes the image partial. The functions throw Failure only if the changelog, the
// top of the source or the work directory fails.
#pragma once

#include <deque>
#include <set>
#include <string>
#include <vector>

#include "admin/output/progress.h"
#include "backup/capture/backup_image.h"
#include "backup/capture/change_feed.h"
#include "backup/capture/class_rules.h"

namespace trainfs::tfs {

class ClassScan {
 public:
  struct Parts {
    ChangeFeed& feed;
    ChangeHints& hints;
    SourceTree& tree;
    ClassRules& rules;
    BackupImage& image;
  };
  explicit ClassScan(const Parts& parts);

  void takeAll();
  // Takes what has changed since the last backup. False: that cannot be a delta, or it is not empty
  // and `mayBeDelta` is false. The image is useless then.
  bool takeChanges(const backup::ClassState& last, bool mayBeDelta);
  // The inodes of the last backup that the changes take out of it.
  const std::set<uint64_t>& dropped() const { return dropped_; }

 private:
  struct Hint {
    uint64_t inode = 0;
    bool walks = false;     // below a directory
    std::string path = {};  // if the inode is gone, what has replaced it there is taken
  };

  bool isOver() const { return needsWalk_ || (stopsAtFirstChange_ && !image_.isEmpty()); }
  void readChanges();
  void look();
  void followMoves();
  void settle();

  void walk(const LiveDirectoryPtr& directory);
  void visitName(const LiveDirectoryPtr& in, const std::string& name, uint64_t inode,
                 bool mayBeDirectory, bool walks);
  void visitPath(const std::string& path, bool walks);
  void visitChangedNames(uint64_t directory, const std::map<std::string, bool>& names);
  void visitInode(const Hint& hint);
  std::optional<std::vector<LiveEntry>> openNames(const Hint& hint,
                                                  const std::vector<std::string>& paths,
                                                  LiveDirectoryPtr& directory);
  void visitPaths(const Hint& hint, std::vector<std::string> paths);
  void visitDirectory(const LiveDirectoryPtr& directory, bool walks);
  void visitFile(std::vector<LiveEntry> names);
  bool belongs(const LiveDirectory& in, const std::string& name, uint64_t inode);
  void drop(uint64_t inode, const std::string& path);
  void followLink(const LiveEntry& link);

  ChangeFeed& feed_;
  ChangeHints& hints_;
  SourceTree& tree_;
  ClassRules& rules_;
  BackupImage& image_;
  bool isDelta_ = false, stopsAtFirstChange_ = false, needsWalk_ = false;
  std::vector<Hint> again_;         // they have moved while they were being looked for
  std::deque<std::string> linked_;  // paths that symlinks have added to the class
  std::set<uint64_t> dropped_;
  std::set<uint64_t> gone_;  // removed while they were being looked for
  Progress progress_{"entries"};
};

}  // namespace trainfs::tfs
