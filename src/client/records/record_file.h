// Fixed-size records in shared memory that outlive the client process, so that its successor can go
// on where it ended. docs/formats/client-records.md has the layout. Thread-safe; the owner of a
// record guards its contents.
//
// The process can die between any two instructions. A record counts while its first eight bytes are
// not zero, so those are written last and cleared first.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "trainfs/base/descriptor.h"
#include "trainfs/base/stripes.h"

namespace trainfs::client {

// The numbers are part of the format.
enum class RecordKind : uint8_t {
  kMount = 1,
  kText = 2,
  kRequest = 3,
  kHandle = 4,
  kSession = 5,
  kBusySlot = 6,
  kLookup = 7,
  kChange = 8,
  kUnsynced = 9,
  kLoss = 10,
  kLock = 11,
  kLockWait = 12,
  kHold = 13,
  kMove = 14,
  kLostChange = 15,
  kEarlyRead = 16,
  kSnapshot = 17,
};

template <typename T>
class Recorded;

class RecordFile {
 public:
  static constexpr uint32_t kVersion = 5;                   // the newest; a new file has version 1
  static constexpr size_t kChunkBytes = size_t{256} << 10;  // holds records of one kind
  static constexpr size_t kBytesMax = size_t{16} << 30;

  // Both throw std::runtime_error with the reason. open() only checks the version: the predecessor
  // may still be running.
  static std::unique_ptr<RecordFile> create();
  static std::unique_ptr<RecordFile> open(Descriptor file);
  ~RecordFile();
  RecordFile(const RecordFile&) = delete;
  RecordFile& operator=(const RecordFile&) = delete;

  // The records of one kind, without their ownership. Before load(), the predecessor may be
  // changing them.
  std::vector<const void*> peek(RecordKind kind, size_t bytes) const;
  // After open(), once the predecessor has ended and before any call below. Throws likewise.
  void load();
  // The predecessor's records of one kind; a second call returns none. Throws likewise.
  template <typename T>
  std::vector<Recorded<T>> take();

  // Call it before adding a record of that version. Older programs then refuse the file.
  void raiseVersion(uint32_t version);

  int descriptor() const { return *file_; }
  // How many processes have had the file before this one.
  uint32_t generation() const;
  // Numbers that must stay unique within an MDS session or a mount count up from here.
  static uint64_t firstNumber(const RecordFile* file) {
    return file == nullptr ? 0 : uint64_t{file->generation()} << kNumberBits;
  }
  // False once a record did not fit. No successor can take over then.
  bool isComplete() const;
  size_t count(RecordKind kind);
  // Returns the memory of empty chunks.
  void trim();

  // An extent is a run of chunks without records, which older programs take for unused ones. Its
  // owner leaves the first eight bytes of each chunk alone. Returns its offset, or 0 if there is no
  // room. Extents are never removed.
  size_t addExtent(uint32_t tag, size_t chunks);
  std::vector<size_t> findExtents(uint32_t tag, size_t chunks);
  std::byte* at(size_t offset) const { return memory_ + offset; }

 private:
  template <typename T>
  friend class Recorded;
  static constexpr unsigned kNumberBits = 42;
  static constexpr size_t kKinds = 18;

  struct Head;
  struct Chunk {
    std::vector<uint16_t> free;
    uint16_t touched = 0;  // the slots from this one on are free too
    uint16_t used = 0;
  };
  struct Table {
    std::mutex mutex;
    size_t recordBytes = 0, used = 0;
    std::map<size_t, Chunk> chunks;  // by offset
    std::set<size_t> withRoom;
    std::vector<void*> inherited;
  };

  // Each open and first lookup needs a record. Threads keep some unused ones of these two kinds,
  // so that they rarely lock the table.
  static constexpr size_t kSparesPerBatch = 32;
  struct Spares {
    std::mutex mutex;  // before that of a table
    std::vector<void*> records;
  };
  using SpareLists = Stripes<Spares>;

  explicit RecordFile(Descriptor file);
  SpareLists* spareListsOf(RecordKind kind);  // null: that kind has none
  Spares* ownSpares(RecordKind kind);
  void returnSpares(RecordKind kind);
  // These three need the table's mutex.
  void* takeSlot(RecordKind kind, size_t bytes);  // null: there is no room
  void giveSlot(Table& table, void* record);
  void giveSlots(Table& table, std::vector<void*>& records, size_t kept);
  Head& head() const;
  Table& tableOf(RecordKind kind) { return tables_.at(static_cast<size_t>(kind)); }
  size_t addChunk();  // its offset, or 0
  void loadChunk(size_t offset);
  void* allocate(RecordKind kind, size_t bytes);  // null: there is no room
  void release(RecordKind kind, void* record);
  std::vector<void*> takeInherited(RecordKind kind, size_t bytes);

  Descriptor file_;
  std::byte* memory_ = nullptr;
  size_t mappedBytes_ = 0;
  std::mutex growthMutex_;  // after that of a table
  size_t sizeBytes_ = 0;
  std::array<Table, kKinds> tables_;
  SpareLists spareHandles_, spareLookups_;
};

// Owns one record. It is empty if there is no file, or no room in it.
template <typename T>
class Recorded {
  static_assert(std::is_trivially_copyable_v<T> && sizeof(T) % sizeof(uint64_t) == 0);

 public:
  Recorded() = default;
  // Reserves a record, which does not count until its first eight bytes are written.
  explicit Recorded(RecordFile* file)
      : record_(file == nullptr ? nullptr : static_cast<T*>(file->allocate(T::kKind, sizeof(T))),
                Release{file}) {}
  Recorded(RecordFile* file, const T& value) : Recorded(file) {
    if (record_ != nullptr) publish(value);
  }

  explicit operator bool() const { return record_ != nullptr; }
  T* operator->() const { return record_.get(); }
  T& operator*() const { return *record_; }

  // For a reserved record.
  void publish(const T& value) {
    const auto* from = reinterpret_cast<const std::byte*>(&value);
    auto* to = reinterpret_cast<std::byte*>(record_.get());
    uint64_t first = 0;
    std::memcpy(&first, from, sizeof first);
    std::memcpy(to + sizeof first, from + sizeof first, sizeof(T) - sizeof first);
    std::atomic_ref(*reinterpret_cast<uint64_t*>(to)).store(first, std::memory_order_release);
  }
  // Makes it a reserved record again.
  void clear() {
    std::atomic_ref(*reinterpret_cast<uint64_t*>(record_.get()))
        .store(0, std::memory_order_release);
  }

 private:
  friend class RecordFile;
  struct Release {
    RecordFile* file;
    void operator()(T* record) const { file->release(T::kKind, record); }
  };

  std::unique_ptr<T, Release> record_;
};

template <typename T>
std::vector<Recorded<T>> RecordFile::take() {
  std::vector<Recorded<T>> records;
  for (void* record : takeInherited(T::kKind, sizeof(T)))
    records.emplace_back().record_ = {static_cast<T*>(record), {this}};
  return records;
}

// For a record whose owner is copied, such as a callback. Null without a file.
template <typename T>
std::shared_ptr<Recorded<T>> shareRecord(RecordFile* file, const T& value) {
  return file == nullptr ? nullptr : std::make_shared<Recorded<T>>(file, value);
}

}  // namespace trainfs::client
