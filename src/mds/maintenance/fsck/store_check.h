// What must hold in every MDT store (docs/formats/mdt.md, "What holds"), checked record by record on
// one snapshot. Takes memory for the owners of files, whatever else there is. For tfs fsck,
// trainfs-mds --check, and every test that makes a store.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>

#include "mds/maintenance/fsck/totals_check.h"
#include "mds/maintenance/fsck/trash_check.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

class StoreCheck {
 public:
  struct Problem {
    std::string text;  // a line
    MendOp mend;       // puts it right, unless a record of its own cannot be read
  };
  // Both outlive it.
  using Report = std::function<void(Problem problem)>;
  StoreCheck(const View& view, Report report);

  // Looks at about so many records more. False: it has seen all. It keeps no pointer into the view.
  bool goOn(uint64_t records = UINT64_MAX);
  uint64_t seen() const { return seen_; }  // records

 private:
  struct Usage {
    uint64_t bytes = 0, inodes = 0;
    friend bool operator==(const Usage&, const Usage&) = default;
  };
  using Usages = std::map<std::pair<QuotaKind, uint32_t>, Usage>;
  // The subdirectories of a directory are counted in several steps if it has many entries.
  struct LinkCount {
    InodeId directory;
    uint32_t stored = 0, counted = 0;
    std::string from;  // the next entry
  };

  void problem(const std::string& what, uint64_t id);
  void visit(std::string_view key, std::string_view value);
  void visitOfSession(std::string_view key);
  void visitSetting(std::string_view key, std::string_view value);
  void visitTable(std::string_view key, std::string_view value);
  void visitInode(std::string_view key, std::string_view value);
  void visitEntry(std::string_view key, std::string_view value);
  void visitLink(std::string_view key);
  void visitXattr(std::string_view key, std::string_view value);
  void visitRelation(std::string_view key);
  void visitGarbage(std::string_view key, std::string_view value);
  void visitData(std::string_view key, std::string_view value);
  void visitTruncation(std::string_view key, std::string_view value);
  void requirePromise(std::string_view key, std::string_view value);
  void visitQuota(std::string_view key, std::string_view value);
  void checkPart(const InodeRecord& record);
  void checkNames(const InodeRecord& record);
  void checkLinks(const InodeRecord& record);
  void countSubdirectories(LinkCount count);
  bool isReachable(const InodeRecord& directory);
  void checkXattrs(const Attributes& attributes);
  void checkUsages();
  void count(const Attributes& attributes);
  void requireEntry(const NamePlace& at, InodeId inode);
  void requireInode(const char* what, InodeId inode);
  void requireSession(const char* what, uint64_t session);

  const View& view_;
  const Report report_;
  const uint16_t mdt_;
  const InodeId nextInode_;
  std::string from_;  // the next key
  std::string key_;   // of the record that is looked at
  uint64_t budget_ = 0;  // records that this step may still look at
  std::optional<LinkCount> unfinished_;
  std::unordered_set<uint64_t> reachable_;  // some directories below the root
  uint64_t seen_ = 0;
  Usages charged_, used_;  // as the store has them, and as the inodes make them
  TotalsCheck totals_{view_};
  std::optional<TrashCheck> trash_;  // if the store may have a trash
  bool hasVisitedAll_ = false;
};

}  // namespace trainfs::mds
