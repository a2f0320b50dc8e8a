// The identities and plain values that every part of trainfs shares.
// Pure: no I/O, no clock, no third-party header. What they look like at rest and on the wire is in
// docs/formats/; changing a field here means changing one of those pages.
#pragma once

#include <cerrno>
#include <compare>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace trainfs {

inline constexpr uint64_t kKiB = 1024, kMiB = 1024 * kKiB, kGiB = 1024 * kMiB;

// Data is summed (XXH3, 64 bit) in blocks of this size, counted from an object's start.
inline constexpr uint64_t kBlockBytes = 64 * kKiB;

// What OSTs' file systems allocate in.
inline constexpr uint64_t kAllocationBytes = 4096;
constexpr uint64_t roundUpToAllocation(uint64_t bytes) {
  return (bytes + kAllocationBytes - 1) / kAllocationBytes * kAllocationBytes;
}

// Metadata targets of a file system: 0 to kMdtsMax - 1.
inline constexpr uint32_t kMdtsMax = 256;

// Limits of the name space (POSIX <limits.h>: NAME_MAX, and the kernel's XATTR_*_MAX in
// linux/limits.h).
inline constexpr size_t kNameBytesMax = 255;
inline constexpr size_t kSymlinkBytesMax = 4095;
inline constexpr size_t kXattrNameBytesMax = 255;
inline constexpr size_t kXattrValueBytesMax = 64 * kKiB;
// What a directory's st_size and st_blocks say; as in Lustre it is one block, whatever is in it.
inline constexpr uint64_t kDirectoryBytes = 4096;
inline constexpr const char* kLayoutXattr = "trainfs.layout";
inline constexpr uint64_t kFileBytesMax = (uint64_t{1} << 63) - 1;
inline constexpr uint32_t kLinksMax = 1u << 31;

// 64 bits: MDT of birth (16) . counter (48). Never reused; 0 is no inode.
struct InodeId {
  uint64_t value = 0;
  friend auto operator<=>(const InodeId&, const InodeId&) = default;
  constexpr uint16_t birthMdt() const { return static_cast<uint16_t>(value >> 48); }
};
// An inode lives where it was born.
constexpr bool onSameMdt(InodeId a, InodeId b) {
  return a.birthMdt() == b.birthMdt();
}
inline constexpr InodeId kRootInode{1};
inline constexpr InodeId kNoInode{0};

// Which MDT has the names of a directory from that hash on, up to where the next stripe begins
// (striping/directory_stripes.h). The first begins at 0. None: that of the directory has all.
struct DirectoryStripe {
  uint64_t first = 0;
  uint16_t mdt = 0;
  friend bool operator==(const DirectoryStripe&, const DirectoryStripe&) = default;
};
using DirectoryStripes = std::vector<DirectoryStripe>;
inline constexpr size_t kDirectoryStripesMax = 2 * kMdtsMax;  // while names move to other MDTs
// As an errno, between clients and MDTs: that MDT does not have the name, or not any more.
inline constexpr int kNameIsElsewhere = EREMCHG;

// An object is one stripe of one component of one layout generation of one file.
// 128 bits; its file on an OST is named by the hex form (ObjectId::hex in object_id.h).
struct ObjectId {
  InodeId inode;
  uint32_t generation = 0;
  uint8_t component = 0;
  uint32_t stripe = 0;  // < 2^24
  friend auto operator<=>(const ObjectId&, const ObjectId&) = default;
};

// An ordered list of OSTs in the cluster map. 0..65,535: the chain of that one OST.
struct ChainId {
  uint32_t value = 0;
  friend auto operator<=>(const ChainId&, const ChainId&) = default;
};
inline constexpr uint32_t kSingleOstChains = 65536;

// The ID of a replicated chain (protocol/chain.h) is its number of copies (8 bits) . a counter (24).
inline constexpr uint32_t kCopiesMax = 3;
inline constexpr uint32_t kChainsPerCopies = 1u << 24;

// An erasure code: any `data` of an object's `data + parity` fragments give its bytes.
struct ParityCode {
  uint8_t data = 0, parity = 0;  // both 0: none
  constexpr explicit operator bool() const { return data != 0 || parity != 0; }
  constexpr bool isValid() const { return data >= 2 && data <= 15 && parity >= 1 && parity <= 7; }
  constexpr uint32_t fragments() const { return uint32_t{data} + parity; }
  friend auto operator<=>(const ParityCode&, const ParityCode&) = default;
};
inline constexpr uint32_t kFragmentsMax = 22;

// The ID of a parity group is a 1 (1 bit) . data fragments (4) . parity fragments (3) . a counter (24).
constexpr bool isParityGroup(ChainId chain) {
  return chain.value >> 31 != 0;
}
// None unless the chain is a parity group.
constexpr ParityCode codeOf(ChainId chain) {
  if (!isParityGroup(chain)) return {};
  return {static_cast<uint8_t>(chain.value >> 27 & 15), static_cast<uint8_t>(chain.value >> 24 & 7)};
}
constexpr ChainId parityGroup(ParityCode code, uint32_t number) {
  return {1u << 31 | uint32_t{code.data} << 27 | uint32_t{code.parity} << 24 | number};
}

// The chain is a row of the chain table. This is also true of a parity group.
constexpr bool isReplicated(ChainId chain) {
  return chain.value >= kSingleOstChains;
}
// For a parity group: the number of copies that it is at least as safe as, up to kCopiesMax. This
// says nothing about space or members; see storedBytes() and membersOf().
constexpr uint32_t copiesOf(ChainId chain) {
  if (isParityGroup(chain))
    return codeOf(chain).parity < kCopiesMax ? codeOf(chain).parity + 1u : kCopiesMax;
  return isReplicated(chain) ? chain.value / kChainsPerCopies : 1;
}
// How many OSTs store each object of the chain.
constexpr uint32_t membersOf(ChainId chain) {
  return isParityGroup(chain) ? codeOf(chain).fragments() : copiesOf(chain);
}
// About what an object of `bytes` takes on each member, and on all of them.
constexpr uint64_t bytesPerMember(ChainId chain, uint64_t bytes) {
  const uint64_t parts = codeOf(chain).data > 1 ? codeOf(chain).data : 1;
  return bytes / parts + (bytes % parts != 0 ? 1 : 0);
}
constexpr uint64_t storedBytes(ChainId chain, uint64_t bytes) {
  return bytesPerMember(chain, bytes) * membersOf(chain);
}
constexpr ChainId replicatedChain(uint32_t copies, uint32_t number) {
  return {(copies * kChainsPerCopies) + number};
}

// A client's session with one MDT, made and evicted by that one: MDT (16) . counter (48). The epoch
// grows with each eviction.
struct SessionId {
  uint64_t value = 0;
  friend auto operator<=>(const SessionId&, const SessionId&) = default;
  constexpr uint16_t mdt() const { return static_cast<uint16_t>(value >> 48); }
};
// Requests in flight per session and MDT: one per slot.
inline constexpr uint32_t kSlotsPerSession = 256;

struct FileRange {
  uint64_t offsetBytes = 0;
  uint64_t lengthBytes = 0;
  uint64_t endBytes() const { return offsetBytes + lengthBytes; }
  friend bool operator==(const FileRange&, const FileRange&) = default;
};

// What lseek(2) looks for: SEEK_DATA, SEEK_HOLE.
enum class Sought : uint8_t { kData, kHole };

// A contiguous piece of one object, and where it lies in the file range it was split from.
struct ObjectExtent {
  ObjectId object;
  ChainId chain;
  uint64_t objectOffsetBytes = 0;
  uint64_t lengthBytes = 0;
  uint64_t fileOffsetBytes = 0;
  // Only on a parity group: the length of the whole object, which gives that of its fragments.
  uint64_t encodedBytes = 0;
  friend bool operator==(const ObjectExtent&, const ObjectExtent&) = default;
};

// ---- Layout: how a file is laid over objects (Lustre: PFL) ----

enum class Pattern : uint8_t { kRaid0 = 0, kMdt = 1 };  // striped over OSTs, or in the MDT

inline constexpr uint64_t kExtentEof = ~uint64_t{0};
inline constexpr uint32_t kStripesMax = 2000;
inline constexpr size_t kComponentsMax = 32;
inline constexpr uint64_t kStripeBytesMax = 4 * kGiB;
inline constexpr size_t kPoolNameBytesMax = 15;
inline constexpr uint64_t kMdtBytesMax = kBlockBytes;  // of a file, in its MDT
inline constexpr uint32_t kStripeCountAll = 0xffffffff;  // `-c -1`: as many as there are
inline constexpr uint32_t kAnyOst = 0xffffffff;          // `-i -1`: wherever placement likes

struct Component {
  uint64_t startBytes = 0, endBytes = kExtentEof;  // [start, end)
  Pattern pattern = Pattern::kRaid0;
  uint64_t stripeBytes = kMiB;      // a multiple of kBlockBytes, <= kStripeBytesMax
  uint32_t stripeCount = 1;         // kStripeCountAll until chains are chosen
  uint32_t stripeOffset = kAnyOst;  // first OST asked for; kAnyOst: placement chooses
  std::string pool;
  std::vector<uint32_t>
      ostList;                  // `-o`: exactly these OSTs, in this order; empty: placement chooses
  std::vector<ChainId> chains;  // one per stripe; empty until the component is first written
  std::vector<bool> exists;     // per stripe: the MDT knows that this object exists
  // As requested; 0: the default of its pool or file system. copiesOf(chain) is what a stripe has.
  uint8_t copies = 0;
  bool instantiated() const { return !chains.empty(); }
  bool isOnMdt() const { return pattern == Pattern::kMdt; }
  friend bool operator==(const Component&, const Component&) = default;
};

// Components are ordered, disjoint, and without gaps from 0.
struct Layout {
  uint32_t generation = 0;
  std::vector<Component> components;
  // Grows when the objects of this generation become shared with clones, and when that ends.
  uint32_t sharing = 0;
  InodeId source = kNoInode;  // only if shared: the inode in the objects' IDs, if it is another one
  // The data is only in an S3 bucket. The components have no chains, and are the shape that a
  // restore gives the file. It is not shared.
  bool released = false;
  // A setting: the manager encodes the file with this code once it is cold.
  ParityCode parity;
  // Set if the chains are parity groups. The layout of such a file is always shared, also without
  // a second holder, so a client moves the file to `former` before it changes it.
  ParityCode code;
  uint64_t encodedBytes = 0;      // only if encoded: the file's size at that time
  std::vector<Component> former;  // only if encoded: the shape with copies that the file had
  bool isEncoded() const { return static_cast<bool>(code); }
  bool usesParity() const { return isEncoded() || static_cast<bool>(parity); }  // kLevelParity
  bool isShared() const { return sharing % 2 == 1; }  // then the objects never change
  InodeId objectInode(InodeId file) const { return source == kNoInode ? file : source; }
  friend bool operator==(const Layout&, const Layout&) = default;
};

// A named set of OSTs that layouts may keep to.
struct Pool {
  std::string name;            // see striping::checkPoolName
  std::vector<uint32_t> osts;  // indexes, ascending
  uint8_t copies = 0;          // default of its files; 0: that of the file system
  friend bool operator==(const Pool&, const Pool&) = default;
};

// ---- Attributes ----

struct Time {
  int64_t seconds = 0;
  uint32_t nanoseconds = 0;  // < 1e9
  friend auto operator<=>(const Time&, const Time&) = default;
};

inline constexpr uint32_t kNoProject = 0;

struct Attributes {
  InodeId inode;
  uint32_t mode = 0;  // type and permission bits, <sys/stat.h>
  uint32_t uid = 0, gid = 0;
  uint32_t links = 0;
  uint64_t sizeBytes = 0;
  uint64_t usedBytes = 0;  // st_blocks * 512
  uint64_t device = 0;     // st_rdev, for device nodes
  uint32_t flags = 0;      // FS_*_FL, <linux/fs.h>
  Time atime, mtime, ctime, btime;
  // How often size or mtime were set (truncate, utimes; not what writers report): tells whether
  // what was written was sent before or after that.
  uint64_t settings = 0;
  Time setAt;                     // the last time, by the MDS's clock; a write after that counts
  uint8_t acls = 0;               // AclBits, acl_names.h
  uint8_t absentXattrs = 0;       // AbsentXattr, absent_xattrs.h
  uint32_t project = kNoProject;  // that its space counts for
  friend bool operator==(const Attributes&, const Attributes&) = default;
};

}  // namespace trainfs

template <>
struct std::hash<trainfs::InodeId> {
  size_t operator()(trainfs::InodeId id) const noexcept {
    return std::hash<uint64_t>{}(id.value * 0x9e3779b97f4a7c15u);
  }
};
template <>
struct std::hash<trainfs::ObjectId> {
  size_t operator()(const trainfs::ObjectId& id) const noexcept {
    uint64_t low = (uint64_t{id.generation} << 32) | (uint64_t{id.component} << 24) | id.stripe;
    return std::hash<uint64_t>{}((id.inode.value * 0x9e3779b97f4a7c15u) ^
                                 (low * 0xc2b2ae3d27d4eb4fu));
  }
};
