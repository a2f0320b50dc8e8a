// Chains: the OSTs that hold the replicas of an object, as plain values. MDT0 owns the table of
// chains; OSSs, clients and the other MDTs get copies of its rows. Pure.
// A parity group is a row too. Each of its members holds one fragment of every object, and it has
// no head, no path and no last member.
// Protocol: docs/design/replication.md, docs/design/parity.md. Encoding: docs/formats/chains.md.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/types.h"

namespace trainfs {

// A chain has more members than copies while one of them is being replaced.
inline constexpr size_t kChainMembersMax = 5;
inline constexpr size_t kFormerMembersMax = 8;
// Of a parity group, for each fragment: the second is the target of a member move.
inline constexpr size_t kMembersPerFragmentMax = 2;
// The largest replicated object. Every supported local file system can store it.
inline constexpr uint64_t kReplicaBytesMax = (kGiB * 16 * 1024) - kBlockBytes;

// A chain answers ENOSPC when a serving member has less than this available.
constexpr uint64_t replicaReserveBytes(uint64_t totalBytes) {
  return std::min(totalBytes / 50, 2 * kGiB);
}

enum class MemberState : uint8_t {
  kServing = 0,  // answers reads and gets changes
  kSyncing = 1,  // gets changes while the head catches it up
  kOffline = 2,
  kLast = 3,  // offline, and was the last to serve: it has every acknowledged write
};

struct ChainMember {
  uint32_t ost = 0;
  MemberState state = MemberState::kOffline;
  bool complete = false;    // it has all synced data
  bool isNew = false;       // its disk has not served this chain: it needs every object
  bool leaving = false;     // it is removed once enough other members serve
  bool mustResign = false;  // MDT0 asks it to stop serving
  // As of its last registration. 0 in the rows of clients and tools.
  uint64_t ostVerifier = 0, incarnation = 0;
  uint8_t fragment = 0;  // in a parity group: which one it holds

  bool serves() const { return state == MemberState::kServing; }
  bool getsChanges() const { return serves() || state == MemberState::kSyncing; }
  friend bool operator==(const ChainMember&, const ChainMember&) = default;
};

struct ChainRow {
  ChainId id;
  uint32_t epoch = 0;      // from 1; grows with every change of members or their states
  bool activated = false;  // in this epoch the head may make changes without some member
  // Replies to changes carry it in place of an OST's verifier. Members also prove to each other
  // with it that they have the row, so the cluster map has a hash of it instead: the data tag.
  uint64_t verifier = 0;
  std::string pool;  // for which it was made; empty: all OSTs
  std::vector<ChainMember> members;
  std::vector<uint32_t> former;  // removed OSTs, oldest first: they delete their replicas

  const ChainMember* find(uint32_t ost) const;
  ChainMember* find(uint32_t ost);
  // The first serving member; null if none serves.
  const ChainMember* head() const;
  uint32_t serving() const;
  uint32_t copies() const { return copiesOf(id); }
  bool allServe() const { return serving() == members.size(); }
  bool isGroup() const { return isParityGroup(id); }
  // Changes need 2 of 3 copies, or 1 of 2. A parity group takes new objects only while each
  // fragment has exactly one member, and that serves.
  bool isWritable() const;
  bool isRedundant() const { return available() >= membersOf(id); }
  // The serving copies, or the different fragments that have a serving member.
  uint32_t available() const;
  // How many more of those can fail before reads stop. Negative: reads have stopped.
  int margin() const;
  // The first serving member with that fragment; null if there is none.
  const ChainMember* holderOf(uint32_t fragment) const;
  // The OSTs in the order in which changes travel: serving members, then syncing ones.
  std::vector<uint32_t> path() const;
  friend bool operator==(const ChainRow&, const ChainRow&) = default;
};

// What a member reports to MDT0. A report counts only in its epoch, and is repeated until the row
// shows its effect.
struct ChainReport {
  enum class Kind : uint8_t {  // as in oss.capnp
    kActivate,                 // the head wants to make the first change of a degraded epoch
    kResigned,                 // the sender has stopped serving the chain
    kResynced,                 // the head has caught up every syncing member
    kUnreachable,              // `suspect` does not answer the sender
    kInterrupted,              // a change has an unknown outcome: the chain needs a new epoch
  };
  ChainId chain;
  uint32_t epoch = 0;
  Kind kind = Kind::kActivate;
  uint32_t suspect = 0;
  friend auto operator<=>(const ChainReport&, const ChainReport&) = default;
};

// The same bytes are stored and sent.
std::string encodeChainRow(const ChainRow& row);
// Returns nothing if the bytes are malformed, exceed a limit or have another version.
std::optional<ChainRow> decodeChainRow(std::string_view bytes);

// The row without the fields that only servers may see.
ChainRow publicRow(ChainRow row);

// "serving", "syncing", "offline" or "last".
const char* nameOf(MemberState state);
// For messages and commands: "3-17" is chain 17 of those with three copies, and "4+2-17" is a
// parity group.
std::string chainName(ChainId chain);
std::optional<ChainId> parseChainName(std::string_view name);

}  // namespace trainfs
