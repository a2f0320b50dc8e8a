// What the object index stores per object, as plain values and as bytes. Pure. docs/formats/ost.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "oss/store/block_sums.h"

namespace trainfs::oss {

struct ObjectRecord {
  bool dirty = false;
  uint64_t version = 0;    // grows with each clean state
  uint64_t sizeBytes = 0;  // in the last one
  // Blocks that may have changed since, if it is dirty. Those beyond its size say nothing anyway.
  BlockRange changed;
  // It stands for a record that a damaged index has lost. Nothing vouches for the file.
  bool unverified = false;

  void markDirty(BlockRange blocks) {
    dirty = true;
    changed = blocks;
    unverified = false;
  }

  // Without a file, this record marks an object whose data was on a former disk of the OST.
  bool isPlaceholder() const { return !dirty && version == 0; }
};

struct StoredRecord {
  ObjectRecord record;
  std::vector<uint64_t> firstSums;  // of chunk 0
};

// Of the index as a whole: the server that has it, or had it last.
struct StoredRun {
  uint64_t boot = 0;      // of the machine
  uint64_t verifier = 0;  // see ObjectIndex; 0: another one must be taken
  bool serving = false;   // no orderly stop since
};

// What the MDS tells older copies of the target by.
struct StoredStart {
  uint64_t accepted = 0;  // the last start that the MDS is known to have accepted; 0: none yet
  uint64_t current = 0;   // the one that is offered to it
};

// As long as the object's file has to be, whatever became of its changes.
uint64_t unchangedBytes(const ObjectRecord& record, const BlockSet& changed);

// A dirty record has one range, which covers all changed blocks. If these are fewer, the index lists
// them in place of the sums of this chunk, which no object reaches.
inline constexpr uint64_t kDirtyListChunk = uint64_t{1} << 62;
// Empty if the range says it all. `version` is that of the record.
std::vector<uint64_t> encodeDirtyList(uint64_t version, const BlockSet& changed);
// The record's range, unless the list belongs to this record: older programs leave lists behind.
BlockSet changedBlocks(const ObjectRecord& record, const std::vector<uint64_t>& list);

// What a head knew when its vote on an object failed.
struct FailedVote {
  static constexpr size_t kWitnessesMax = 3;
  // OSTs that have missed no change of this object, whatever else they have missed.
  std::vector<uint32_t> witnesses;
  bool lacksEnd = false;  // the witnesses had synced data beyond the end of the head's file
  bool operator==(const FailedVote&) const = default;
};

// The blocks whose checksums were computed from the disk after a crash, and differ from those of
// the sync before it. They hold either later writes or corruption.
struct Unproven {
  BlockSet blocks;
  uint64_t syncedBlocks = 0;  // the object's length at that sync
  bool isPartial = false;     // an I/O error may hide further blocks; not stored
  FailedVote failedVote;
};
// The index lists them in place of the checksums of this chunk.
inline constexpr uint64_t kUnprovenListChunk = kDirtyListChunk + 1;
// Empty if there are no blocks. `version` is that of the record.
std::vector<uint64_t> encodeUnprovenList(uint64_t version, const Unproven& unproven);
// No blocks if the list is of an earlier version: older programs leave lists behind.
Unproven decodeUnprovenList(uint64_t version, const std::vector<uint64_t>& list);

// As a record keeps it, and so may say of more blocks than were changed.
BlockRange storedRange(BlockRange changed);

// Decoders: nothing for bytes that are damaged, or of another version.
std::string encodeRecord(const StoredRecord& stored);
std::optional<StoredRecord> decodeRecord(std::string_view bytes);

// The sums of any other chunk.
std::string encodeSums(const std::vector<uint64_t>& sums);
std::optional<std::vector<uint64_t>> decodeSums(std::string_view bytes);

std::string encodeRun(const StoredRun& run);
std::optional<StoredRun> decodeRun(std::string_view bytes);

std::string encodeStart(const StoredStart& start);
std::optional<StoredStart> decodeStart(std::string_view bytes);

}  // namespace trainfs::oss
