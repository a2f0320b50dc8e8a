// The disk of one OST, with its page cache: object files and the object index. It outlives the
// servers that use it.
//
// All requests start and end at the borders of five cells, and a write fills its cells with one
// byte. So five bytes describe a file, although the object store sees three real blocks.
#pragma once

#include <array>
#include <bitset>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "chain_sim/world.h"
#include "oss/chain/marks.h"
#include "oss/store/object_index.h"
#include "trainfs/base/space.h"

namespace trainfs::chain_sim {

inline constexpr uint32_t kCells = 5;
inline constexpr std::array<uint64_t, kCells + 1> kBorders = {0,
                                                              4 * kKiB,
                                                              kBlockBytes,
                                                              kBlockBytes + (4 * kKiB),
                                                              2 * kBlockBytes,
                                                              (2 * kBlockBytes) + (4 * kKiB)};
// Clients write 1 to kValueMax. Higher values are bit rot, or the filler of PeerOp::kPutCorrupt.
inline constexpr uint8_t kValueMax = 200, kRotten = 0xee;

// The number of cells that end at or before the offset.
uint32_t cellsBefore(uint64_t offsetBytes);
// The byte that fills the data, or -1 if there are several.
int valueOf(std::span<const std::byte> data);

struct File {
  void set(uint32_t cell, uint8_t value);
  void resize(uint32_t newCells);
  void read(uint32_t first, uint32_t end, std::byte* data) const;
  void flush();
  bool isFlushed() const;
  bool isCorrupt(uint32_t cell) const { return values[cell] > kValueMax; }
  std::string describe() const;

  std::array<uint8_t, kCells> values{};  // 0 in holes and beyond the end
  uint32_t cells = 0;
  timespec mtime{};
  uint64_t changes = 0;
  bool linked = true;
  // What each has been since the last flush. A power cut may bring any of them back.
  std::array<std::vector<uint8_t>, kCells> earlierValues;
  std::vector<uint32_t> earlierCells;
};
using FilePtr = std::shared_ptr<File>;

class Disk {
 public:
  enum class Fill : uint8_t {
    kRoomy,
    kReserve,  // below the reserve of replicated chains
    kFull,
  };

  static constexpr uint64_t kRoomyBytesMax = 50 * kGiB;

  explicit Disk(World& world) : verifier(world.random() | 1), world_(world) {}

  // These return what the system call does, or -errno.
  int write(File& file, uint64_t offsetBytes, std::span<const std::byte> data);
  int unlink(const ObjectId& object);
  FilePtr create(const ObjectId& object);
  FilePtr find(const ObjectId& object) const;  // null: none
  void syncNames();
  Space space() const;

  void apply(const oss::IndexChange& change);
  bool has(oss::Mark mark, ChainId chain, const ObjectId& object) const;
  void lose(oss::Mark mark, ChainId chain, const ObjectId& object);
  bool hasCursors() const;
  // Its checksum is made from the file's contents if the server ends now.
  bool isInDoubt(const ObjectId& object, uint32_t cell) const;
  bool isDurable(const ObjectId& object) const;

  // Returns how the last run has ended: "stop", "kill" or "power cut".
  const char* beginRun();
  void cutPower();
  // The last slot of the mark log is corrupt, which looks like a torn write. False: that slot has
  // no object's record.
  bool loseLoggedRecord();
  void wipe();
  // As the rebuild of a damaged index leaves it.
  void loseRecords(bool keepsObjectMarks);
  // A copy that shares no file with this disk. All objects must be durable.
  Disk image() const;
  void restore(Disk image);

  uint64_t verifier;
  uint64_t lastRunVerifier = 0;
  bool stoppedInOrder = true;
  bool changed = false;       // since the invariants were checked
  bool storedCursor = false;  // likewise
  Fill fill = Fill::kRoomy;
  uint32_t failingReads = 0, failingWrites = 0;  // so many of the next ones return EIO
  uint64_t roomyBytes = kRoomyBytesMax;
  std::map<ObjectId, oss::StoredRecord> records;
  std::map<ObjectId, std::vector<uint64_t>> dirtyLists, unprovenLists;
  std::map<std::string, std::string> marks;  // with their values

 private:
  struct Name {
    FilePtr file;
    std::vector<FilePtr> earlier;  // since the directory was synced
  };

  void tear(File& file);

  World& world_;
  std::map<ObjectId, Name> names_;
  std::optional<ObjectId> lastLogged_;  // whose record is the last change of the index
};

}  // namespace trainfs::chain_sim
