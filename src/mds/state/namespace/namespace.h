// Reading the name space: what the RPC threads ask of a snapshot. Writing it is apply()'s alone.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "mds/state/model/command.h"
#include "mds/state/model/log_entry.h"
#include "mds/state/model/records.h"
#include "mds/state/store/store.h"
#include "striping/layout_text.h"
#include "trainfs/protocol/packed_names.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::mds {

inline constexpr uint64_t kUnlimitedRoom = UINT64_MAX;

struct Node {
  Attributes attributes;
  // Regular files; for directories their own default layout, if they have one. As it is stored and
  // sent: most are only passed on.
  std::string layoutRecord;
  InodeId parent;  // by whose delegation it may be kept if it was not found by a name, or none
  InodeId lease;   // the directory by whose delegation it may be kept by who asked, or none
  uint64_t room = kUnlimitedRoom;  // for writers, see quota.h
  // Another MDT has it, or names of it: here are its number and type only, and `getattr` tells the
  // rest.
  bool elsewhere = false;
  // Directories: which MDTs have its names, if not this one all; and the seed of nameHash().
  DirectoryStripes stripes;
  uint64_t hashSeed = 0;
  bool estimated = false;  // the size depends on an OST that is down
  bool paused = false;     // for a new writer: the layout is about to change

  Layout layout() const;  // throws, naming the inode, if it is damaged
};
Node nodeElsewhere(InodeId inode, uint8_t type = 0);  // DT_*

struct DirEntry {
  std::string name;
  uint64_t cookie = 0;  // 63 bits, > 2; keys.h says how it is made
  InodeId inode;
  Node node;
  std::optional<std::string> data;  // all of the file's, if it was asked for and is on the MDT
};

struct DirPage {
  std::vector<DirEntry> entries;
  std::string names;  // or these, packed
  bool end = false;
  uint64_t next = 0;       // what follows, from the place after this cookie on, another MDT has
  bool keepNames = false;  // who asked may
  bool isSoleClient = false;  // no other session has a delegation of the directory
  uint32_t clients = 0;       // sessions that have one
};

// ESTALE: no such inode; so for all below.
Result<Node> loadNode(const View& view, InodeId inode);
// ENOENT, ENOTDIR, ENAMETOOLONG; kNameIsElsewhere.
Result<Node> lookup(const View& view, InodeId parent, std::string_view name);
// Entries strictly after `cookie` (0: from the start), at most min(entriesMax, kReaddirEntriesMax),
// and fewer when those have wide layouts. The entry of the directory's snapshots is left out from
// kLevelOwnedSnapshots on. Below that level this needs `mayOmitSnapshots`, because an older client
// answers lookups from complete listings.
inline constexpr uint32_t kReaddirEntriesMax = 4096;
inline constexpr size_t kReaddirBytesMax = 4 * kMiB;
Result<DirPage> readdir(const View& view, InodeId dir, uint64_t cookie, uint32_t entriesMax,
                        Listed listed = Listed::kNodes, bool mayOmitSnapshots = false);
Result<std::string> readlink(const View& view, InodeId inode);  // EINVAL: not a symlink
// See dataOf(). EINVAL: no regular file. ENODATA: it is released.
Result<std::string> read(const View& view, InodeId inode);
// The layout in text form (striping/layout_text.h) is read and set as this attribute; listxattr
// does not show it. No other name may begin with "trainfs.". ENODATA: no such attribute.
using striping::kLayoutXattr;
inline constexpr std::string_view kOwnXattrPrefix = "trainfs.";
Result<std::string> getxattr(const View& view, InodeId inode, std::string_view name);
Result<std::vector<std::string>> listxattr(const View& view, InodeId inode);

// The layout that a new file in `dir` gets: the directory's own, else root's, else the built-in
// default (one stripe, 4 MiB). Not yet placed. As in Lustre a new directory takes its parent's own
// default with it; only root's reaches directories that have none.
// `ofRoot`: root's layout record where another MDT has root; or empty.
Layout inheritedLayout(const View& view, InodeId dir, std::string_view ofRoot);

// ---- for the server and the reaper ----

std::vector<SessionRecord> sessions(const View& view);

// One that has ended and of which there are still marks or holds. Looks at each session, not at all
// that they have.
std::optional<SessionId> endedWithHolds(const View& view);

// Files that the session has marked as being written.
std::vector<InodeId> writtenBy(const View& view, SessionId session);
// Sessions that have the file marked as being written.
std::vector<SessionId> writersOf(const View& view, InodeId inode);
// Orphans that the session holds.
std::vector<InodeId> orphansOf(const View& view, SessionId session);

// Objects to be destroyed: (inode, layout it had). At most `most`, in key order, those after
// `after`.
struct Garbage {
  InodeId inode;
  Layout layout;
};
std::vector<Garbage> garbage(const View& view, size_t most, const Garbage* after = nullptr);

// Truncations that were begun: the commands to be given when the objects are cut.
std::vector<Command> truncations(const View& view);
bool truncating(const View& view, InodeId inode);

std::vector<OstRecord> osts(const View& view);

std::vector<MdtRecord> mdts(const View& view);  // the others that MDT0 knows
uint64_t metadataId(const View& view);          // 0: made before there were several MDTs

// Parts of changes that this MDT has promised, and those that it has decided, with the MDTs that
// may not have done theirs yet.
std::vector<PrepareOp> promises(const View& view);
struct Decision {
  TransactionId transaction = 0;
  std::vector<uint16_t> others;
};
std::vector<Decision> decisions(const View& view);
std::optional<Decision> decision(const View& view, TransactionId transaction);

// A record that encodeNumber() has made.
std::optional<uint64_t> findNumber(const View& view, std::string_view key);
// Where leader-chosen inode numbers go on: greater than every number used so far.
InodeId nextInode(const View& view);
uint64_t appliedCount(const View& view);  // commands
// Where the store is in the log. Index 0: it has never been in one.
LogPrefix prefixOf(const View& view);
Time lastCommandTime(const View& view);
std::string fsname(const View& view);
uint16_t mdtIndex(const View& view);
FeatureLevels featureLevels(const View& view);
// See auth/grants.h. 0 below kLevelOwnedSnapshots.
uint64_t grantEra(const View& view);

}  // namespace trainfs::mds
