#include "client/records/record_file.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <stdexcept>

namespace trainfs::client {

// The start of the first chunk, which has no records.
struct RecordFile::Head {
  uint64_t magic;
  uint32_t version, generation;
  uint32_t incomplete, reserved;
};

namespace {

constexpr uint64_t kRecordFileMagic = 0x73'64'72'63'72'73'66'74;  // "tfsrcrds"
constexpr size_t kRecordBytesMin = 16;

// It takes the place of a chunk's first record.
struct ChunkHead {
  uint32_t kind, recordBytes;
};

uint64_t& firstWordOf(void* record) {
  return *static_cast<uint64_t*>(record);
}

[[noreturn]] void failRecords(const std::string& reason) {
  throw std::runtime_error("the mount's restart records: " + reason);
}

[[noreturn]] void failRecordsCall(const char* call) {
  failRecords(std::string(call) + ": " + std::strerror(errno));
}

size_t sizeOfFile(const Descriptor& file) {
  struct stat status{};
  if (fstat(*file, &status) != 0) failRecordsCall("fstat");
  return static_cast<size_t>(status.st_size);
}

// Growing a file beyond the limit would raise SIGXFSZ.
bool exceedsFileSizeLimit(size_t bytes) {
  rlimit limit{};
  return getrlimit(RLIMIT_FSIZE, &limit) == 0 && bytes > limit.rlim_cur;
}

}  // namespace

// The whole range is mapped at once, so that records never move. `ulimit -v` may allow only a part.
RecordFile::RecordFile(Descriptor file) : file_(std::move(file)) {
  rlimit limit{};
  const bool isLimited = getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur / 16 < kBytesMax;
  mappedBytes_ = isLimited ? limit.rlim_cur / 16 / kChunkBytes * kChunkBytes : kBytesMax;
  void* memory =
      mmap(nullptr, mappedBytes_, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, *file_, 0);
  if (memory == MAP_FAILED) failRecordsCall("mmap");
  madvise(memory, mappedBytes_, MADV_DONTDUMP);
  memory_ = static_cast<std::byte*>(memory);
}

RecordFile::~RecordFile() {
  munmap(memory_, mappedBytes_);
}

std::unique_ptr<RecordFile> RecordFile::create() {
  Descriptor file(memfd_create("trainfs-records", MFD_CLOEXEC));
  if (!file) failRecordsCall("memfd_create");
  if (exceedsFileSizeLimit(kChunkBytes)) failRecords("the file size limit (ulimit -f) is too low");
  if (ftruncate(*file, kChunkBytes) != 0) failRecordsCall("ftruncate");
  std::unique_ptr<RecordFile> records(new RecordFile(std::move(file)));
  records->head() = {.magic = kRecordFileMagic, .version = 1};
  records->sizeBytes_ = kChunkBytes;
  return records;
}

std::unique_ptr<RecordFile> RecordFile::open(Descriptor file) {
  if (sizeOfFile(file) < kChunkBytes) failRecords("the file is too short");
  std::unique_ptr<RecordFile> records(new RecordFile(std::move(file)));
  const Head& head = records->head();
  if (head.magic != kRecordFileMagic) failRecords("the file has another format");
  if (head.version > kVersion)
    failRecords(fmt::format(
        "they have version {}, and this program reads up to {}; unmount to go back to this release",
        head.version, kVersion));
  return records;
}

RecordFile::Head& RecordFile::head() const {
  return *reinterpret_cast<Head*>(memory_);
}

void RecordFile::raiseVersion(uint32_t version) {
  const std::atomic_ref stored(head().version);
  for (uint32_t present = stored.load(); present < version;)
    if (stored.compare_exchange_weak(present, version)) return;
}

uint32_t RecordFile::generation() const {
  return head().generation;
}

bool RecordFile::isComplete() const {
  return std::atomic_ref(head().incomplete).load() == 0;
}

std::vector<const void*> RecordFile::peek(RecordKind kind, size_t bytes) const {
  std::vector<const void*> records;
  const size_t end = std::min(sizeOfFile(file_), mappedBytes_);
  for (size_t offset = kChunkBytes; offset + kChunkBytes <= end; offset += kChunkBytes) {
    ChunkHead chunkHead{};
    std::memcpy(&chunkHead, memory_ + offset, sizeof chunkHead);
    if (chunkHead.kind != static_cast<uint32_t>(kind) || chunkHead.recordBytes != bytes) continue;
    for (size_t at = offset + bytes; at + bytes <= offset + kChunkBytes; at += bytes)
      if (firstWordOf(memory_ + at) != 0) records.push_back(memory_ + at);
  }
  return records;
}

void RecordFile::load() {
  if (!isComplete()) failRecords("they are incomplete, because there was no memory for all");
  sizeBytes_ = sizeOfFile(file_) / kChunkBytes * kChunkBytes;
  if (sizeBytes_ > mappedBytes_) failRecords("they exceed the address space limit (ulimit -v)");
  for (size_t offset = kChunkBytes; offset < sizeBytes_; offset += kChunkBytes) loadChunk(offset);
  ++head().generation;
}

void RecordFile::loadChunk(size_t offset) {
  ChunkHead chunkHead{};
  std::memcpy(&chunkHead, memory_ + offset, sizeof chunkHead);
  if (chunkHead.kind == 0) return;  // an extent, or the predecessor died while it added the chunk
  const size_t bytes = chunkHead.recordBytes;
  if (chunkHead.kind >= kKinds || bytes < kRecordBytesMin || bytes > kChunkBytes / 2 ||
      bytes % sizeof(uint64_t) != 0)
    failRecords(fmt::format("the chunk at offset {} is damaged", offset));
  Table& table = tables_.at(chunkHead.kind);
  if (std::exchange(table.recordBytes, bytes) != bytes && !table.chunks.empty())
    failRecords(fmt::format("the chunk at offset {} has another record size", offset));
  Chunk& chunk = table.chunks[offset];
  chunk.touched = static_cast<uint16_t>(kChunkBytes / bytes);
  for (auto slot = static_cast<uint16_t>(chunk.touched - 1); slot > 0; --slot) {
    void* record = memory_ + offset + (slot * bytes);
    if (firstWordOf(record) == 0) {
      chunk.free.push_back(slot);
    } else {
      table.inherited.push_back(record);
      ++chunk.used;
    }
  }
  table.used += chunk.used;
  if (!chunk.free.empty()) table.withRoom.insert(offset);
}

std::vector<void*> RecordFile::takeInherited(RecordKind kind, size_t bytes) {
  Table& table = tableOf(kind);
  const std::lock_guard lock(table.mutex);
  if (!table.chunks.empty() && table.recordBytes != bytes)
    failRecords(fmt::format("those of kind {} have {} bytes instead of {}", static_cast<int>(kind),
                            table.recordBytes, bytes));
  return std::exchange(table.inherited, {});
}

size_t RecordFile::addChunk() {
  const std::lock_guard lock(growthMutex_);
  const size_t end = sizeBytes_ + kChunkBytes;
  if (end <= mappedBytes_ && !exceedsFileSizeLimit(end) &&
      ftruncate(*file_, static_cast<off_t>(end)) == 0)
    return std::exchange(sizeBytes_, end);
  if (std::atomic_ref(head().incomplete).exchange(1) == 0)
    spdlog::error("the restart records cannot grow beyond {} bytes; this mount cannot be restarted",
                  sizeBytes_);
  return 0;
}

// Half of the room stays for records, because a mount cannot be restarted without those.
size_t RecordFile::addExtent(uint32_t tag, size_t chunks) {
  const std::lock_guard lock(growthMutex_);
  const size_t end = sizeBytes_ + (chunks * kChunkBytes);
  if (2 * end > mappedBytes_ || exceedsFileSizeLimit(2 * end) ||
      ftruncate(*file_, static_cast<off_t>(end)) != 0)
    return 0;
  const ChunkHead chunkHead{0, tag};
  std::memcpy(memory_ + sizeBytes_, &chunkHead, sizeof chunkHead);
  return std::exchange(sizeBytes_, end);
}

std::vector<size_t> RecordFile::findExtents(uint32_t tag, size_t chunks) {
  const std::lock_guard lock(growthMutex_);
  std::vector<size_t> offsets;
  const size_t bytes = chunks * kChunkBytes;
  for (size_t offset = kChunkBytes; offset + bytes <= sizeBytes_;) {
    ChunkHead chunkHead{};
    std::memcpy(&chunkHead, memory_ + offset, sizeof chunkHead);
    const bool isFound = chunkHead.kind == 0 && chunkHead.recordBytes == tag;
    if (isFound) offsets.push_back(offset);
    offset += isFound ? bytes : kChunkBytes;
  }
  return offsets;
}

RecordFile::SpareLists* RecordFile::spareListsOf(RecordKind kind) {
  if (kind == RecordKind::kHandle) return &spareHandles_;
  return kind == RecordKind::kLookup ? &spareLookups_ : nullptr;
}

RecordFile::Spares* RecordFile::ownSpares(RecordKind kind) {
  SpareLists* lists = spareListsOf(kind);
  return lists == nullptr ? nullptr : &lists->at(SpareLists::indexOfThread());
}

void RecordFile::returnSpares(RecordKind kind) {
  SpareLists* lists = spareListsOf(kind);
  if (lists == nullptr) return;
  Table& table = tableOf(kind);
  lists->forEach([&](Spares& spares) {
    const std::lock_guard sparesLock(spares.mutex);
    const std::lock_guard lock(table.mutex);
    giveSlots(table, spares.records, 0);
  });
}

void* RecordFile::allocate(RecordKind kind, size_t bytes) {
  Table& table = tableOf(kind);
  Spares* spares = ownSpares(kind);
  if (spares == nullptr) {
    const std::lock_guard lock(table.mutex);
    return takeSlot(kind, bytes);
  }
  const std::lock_guard sparesLock(spares->mutex);
  auto& records = spares->records;
  if (records.empty()) {
    const std::lock_guard lock(table.mutex);
    void* first = takeSlot(kind, bytes);
    // Spares alone never make the file grow.
    while (records.size() < kSparesPerBatch && !table.withRoom.empty())
      records.push_back(takeSlot(kind, bytes));
    return first;
  }
  void* record = records.back();
  records.pop_back();
  return record;
}

// The lowest chunk fills first, so that the others can become empty.
void* RecordFile::takeSlot(RecordKind kind, size_t bytes) {
  Table& table = tableOf(kind);
  if (table.withRoom.empty()) {
    const size_t added = isComplete() ? addChunk() : 0;
    if (added == 0) return nullptr;
    const ChunkHead chunkHead{static_cast<uint32_t>(kind), static_cast<uint32_t>(bytes)};
    std::memcpy(memory_ + added, &chunkHead, sizeof chunkHead);
    table.recordBytes = bytes;
    table.chunks[added].touched = 1;
    table.withRoom.insert(added);
  }
  const size_t offset = *table.withRoom.begin();
  Chunk& chunk = table.chunks[offset];
  if (chunk.free.empty()) chunk.free.push_back(chunk.touched++);
  const size_t slot = chunk.free.back();
  chunk.free.pop_back();
  ++table.used;
  if (++chunk.used + size_t{1} == kChunkBytes / bytes) table.withRoom.erase(offset);
  void* record = memory_ + offset + (slot * bytes);
  // This also makes the page present. The kernel fails a FUSE request if it has to fault the page
  // in for a process that is being killed.
  std::atomic_ref(firstWordOf(record)).store(0, std::memory_order_relaxed);
  return record;
}

void RecordFile::release(RecordKind kind, void* record) {
  std::atomic_ref(firstWordOf(record)).store(0, std::memory_order_release);
  Table& table = tableOf(kind);
  Spares* spares = ownSpares(kind);
  if (spares == nullptr) {
    const std::lock_guard lock(table.mutex);
    return giveSlot(table, record);
  }
  const std::lock_guard sparesLock(spares->mutex);
  spares->records.push_back(record);
  if (spares->records.size() < 2 * kSparesPerBatch) return;
  const std::lock_guard lock(table.mutex);
  giveSlots(table, spares->records, kSparesPerBatch);
}

void RecordFile::giveSlots(Table& table, std::vector<void*>& records, size_t kept) {
  for (; records.size() > kept; records.pop_back()) giveSlot(table, records.back());
}

void RecordFile::giveSlot(Table& table, void* record) {
  const auto position = static_cast<size_t>(static_cast<std::byte*>(record) - memory_);
  const size_t offset = position / kChunkBytes * kChunkBytes;
  Chunk& chunk = table.chunks[offset];
  chunk.free.push_back(static_cast<uint16_t>((position - offset) / table.recordBytes));
  --chunk.used;
  --table.used;
  table.withRoom.insert(offset);
}

size_t RecordFile::count(RecordKind kind) {
  returnSpares(kind);
  Table& table = tableOf(kind);
  const std::lock_guard lock(table.mutex);
  return table.used;
}

// The first page stays, because it has the chunk's head.
void RecordFile::trim() {
  const auto pageBytes = static_cast<size_t>(sysconf(_SC_PAGESIZE));
  for (size_t kind = 0; kind < kKinds; ++kind) returnSpares(static_cast<RecordKind>(kind));
  for (Table& table : tables_) {
    const std::lock_guard lock(table.mutex);
    for (auto& [offset, chunk] : table.chunks) {
      if (chunk.used != 0 || chunk.touched * table.recordBytes <= pageBytes) continue;
      madvise(memory_ + offset + pageBytes, kChunkBytes - pageBytes, MADV_REMOVE);
      chunk = {.touched = 1};
    }
  }
}

}  // namespace trainfs::client
