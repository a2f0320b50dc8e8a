// The keys and records of directory totals. docs/formats/mdt.md has the formats, and
// docs/design/totals.md the design. Pure.
//   'A' 'd' directory                  TotalsRecord of a directory of this MDT
//   'A' 'p' directory                  its parent may lack a change of it
//   'A' 'o' directory hash:64          OutgoingShare, for a directory of another MDT
//   'A' 'q' directory hash:64          that MDT may lack a change of it
//   'A' 'i' mdt:16 directory hash:64   IncomingShare
//   'A' 's' mdt:16, 'A' 'r' mdt:16     digest of the shares sent to and received from that MDT
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "mds/state/model/command.h"

namespace trainfs::mds {

// The key at which the count continues; empty: it is complete. Absent below kLevelScale.
inline constexpr std::string_view kTotalsCursorKey = "Ctotals";
inline constexpr std::string_view kTotalsPrefix = "A";

struct TotalsKey {
  enum Kind : char {
    kDirectory = 'd',
    kUnpassed = 'p',
    kOutgoing = 'o',
    kUnsent = 'q',
    kIncoming = 'i',
    kSentDigest = 's',
    kReceivedDigest = 'r',
  };
  Kind kind = kDirectory;
  ShareId id = {};  // of a directory's own keys only the directory
  uint16_t mdt = 0;
};
std::string totalsPrefix(TotalsKey::Kind kind);
std::string totalsKey(const TotalsKey& key);
std::optional<TotalsKey> parseTotalsKey(std::string_view bytes);

// What a directory has last added to its parent.
struct PassedTotals {
  ShareId to = {};           // kNoInode: nothing
  bool isSnapshots = false;  // the parent is on this MDT, and has them in `snapshots`
  DirectoryTotals totals = {};
  friend bool operator==(const PassedTotals&, const PassedTotals&) = default;
};

struct TotalsRecord {
  DirectoryTotals own;        // the directory itself, and this MDT's files in it
  DirectoryTotals below;      // its subdirectories, and the files of other MDTs in it
  DirectoryTotals snapshots;  // its subdirectory `.snapshots`, which `below` leaves out
  PassedTotals passed;
  friend bool operator==(const TotalsRecord&, const TotalsRecord&) = default;

  DirectoryTotals& forChild(bool isSnapshots) { return isSnapshots ? snapshots : below; }
};

struct OutgoingShare {
  DirectoryTotals present, sent;
  friend bool operator==(const OutgoingShare&, const OutgoingShare&) = default;
};

struct IncomingShare {
  DirectoryTotals totals;
  bool isSnapshots = false;
  friend bool operator==(const IncomingShare&, const IncomingShare&) = default;
};

struct ShareDigest {
  uint64_t sum = 0;  // of digestOfShare()
  friend bool operator==(const ShareDigest&, const ShareDigest&) = default;
};
// 0 for totals of zero, which are not stored.
uint64_t digestOfShare(uint16_t sender, const TotalsShare& share);

// For these four records. One with only default values is not stored. Nothing: it is corrupt.
template <typename Record>
std::string encodeTotals(const Record& record);
template <typename Record>
std::optional<Record> decodeTotals(std::string_view bytes);

}  // namespace trainfs::mds
