// Inode numbers that are reserved for the new files of a held directory, each with a layout. Used
// by the operations inside one transaction, and read on snapshots. docs/formats/mdt.md has the
// record.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Layouts that differ only in the chains of their first component.
struct LayoutSeries {
  Layout first;
  std::vector<ChainId> moreChains;  // those of the further layouts, one after the other

  // Nothing if the layouts do not form a series.
  static std::optional<LayoutSeries> of(const std::vector<Layout>& layouts);
  size_t size() const;  // 0: it is malformed
  Layout at(size_t index) const;
};

// One record: consecutive numbers, of which at least one is unused. Its key has the last one.
struct ReservedRange {
  SessionId session;
  InodeId directory;
  InodeId first;
  LayoutSeries layouts;
  std::vector<bool> used;  // for each number

  InodeId last() const { return {first.value + used.size() - 1}; }
  bool isUnused(InodeId inode) const;    // false outside the range
  Layout layoutOf(InodeId inode) const;  // throws if that is corrupt
  // Calls `visit(inode, layout)`.
  void forEachUnused(auto visit) const {
    for (InodeId inode = first; inode <= last(); ++inode.value)
      if (isUnused(inode)) visit(inode, layoutOf(inode));
  }
};
// Throws if the record is corrupt.
ReservedRange decodeReservedRange(InodeId last, std::string_view bytes);
// A range of several numbers needs kLevelSmallFiles.
void reserveNumbers(Txn& txn, SessionId session, InodeId directory, InodeId first,
                    const LayoutSeries& layouts);

// The client may write the objects of this layout before the MDS learns of the file.
struct Reservation {
  SessionId session;
  InodeId directory;
  Layout layout;
};
std::optional<Reservation> findReservation(const View& view, InodeId inode);
// Also true if a corrupt record may have the number.
bool mayBeReserved(const View& view, InodeId inode);

// Uses the numbers of a batch, and reads and writes each record once for all of them.
class NumberUser {
 public:
  explicit NumberUser(Txn& txn) : txn_(txn) {}

  std::optional<Reservation> find(InodeId inode);
  void use(InodeId inode);  // which find() has just found
  // Call it before anything else reads the records.
  void store();

 private:
  struct Loaded {
    ReservedRange range;
    bool isChanged = false;
  };

  Txn& txn_;
  std::map<InodeId, Loaded> loaded_;  // by their last numbers
};

}  // namespace trainfs::mds
