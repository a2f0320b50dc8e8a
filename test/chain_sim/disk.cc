#include "chain_sim/disk.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "trainfs/protocol/object_id.h"

namespace trainfs::chain_sim {

namespace {

// The key of a mark, as in docs/formats/ost.md.
constexpr size_t kMarkKindAt = 6;

std::string keyOfMark(oss::Mark mark, ChainId chain, const ObjectId& object) {
  std::string key = "\xff\xff";
  for (int shift = 24; shift >= 0; shift -= 8) key += static_cast<char>(chain.value >> shift);
  key += static_cast<char>(mark);
  const auto id = encodeObjectId(object);
  return key.append(id.begin(), id.end());
}

bool isOfKind(const std::string& key, oss::Mark mark) {
  return key[kMarkKindAt] == static_cast<char>(mark);
}

template <typename T>
T anyOf(World& world, const std::vector<T>& earlier, const T& latest) {
  const uint32_t choice = world.between(0, earlier.size());
  return choice == earlier.size() ? latest : earlier[choice];
}

}  // namespace

uint32_t cellsBefore(uint64_t offsetBytes) {
  return std::ranges::upper_bound(kBorders, offsetBytes) - kBorders.begin() - 1;
}

int valueOf(std::span<const std::byte> data) {
  const bool uniform = std::memcmp(data.data(), data.data() + 1, data.size() - 1) == 0;
  return uniform ? static_cast<int>(data[0]) : -1;
}

void File::set(uint32_t cell, uint8_t value) {
  if (values[cell] == value) return;
  earlierValues[cell].push_back(values[cell]);
  values[cell] = value;
  ++changes;
}

void File::resize(uint32_t newCells) {
  if (newCells == cells) return;
  for (uint32_t cell = newCells; cell < cells; ++cell) set(cell, 0);
  earlierCells.push_back(cells);
  cells = newCells;
}

void File::read(uint32_t first, uint32_t end, std::byte* data) const {
  for (uint32_t cell = first; cell < end; ++cell)
    std::memset(data + kBorders[cell] - kBorders[first], values[cell],
                kBorders[cell + 1] - kBorders[cell]);
}

void File::flush() {
  for (auto& earlier : earlierValues) earlier.clear();
  earlierCells.clear();
}

// An interrupted repair may leave the corrupt value on the disk.
bool File::isFlushed() const {
  const auto wasCorrupt = [](uint8_t value) { return value > kValueMax; };
  return earlierCells.empty() && std::ranges::all_of(earlierValues, [&](const auto& earlier) {
           return std::ranges::all_of(earlier, wasCorrupt);
         });
}

std::string File::describe() const {
  std::string result = "[";
  for (uint32_t cell = 0; cell < cells; ++cell) result += text(cell ? " %u" : "%u", values[cell]);
  return result + "]";
}

int Disk::write(File& file, uint64_t offsetBytes, std::span<const std::byte> data) {
  const uint32_t first = cellsBefore(offsetBytes);
  uint32_t end = cellsBefore(offsetBytes + data.size());
  if (kBorders[first] != offsetBytes || kBorders[end] != offsetBytes + data.size()) {
    world_.fail("a write does not end at the borders of cells");
    return -EIO;
  }
  if (world_.faulty && world_.chance(20)) end = world_.between(first + 1, end);
  uint32_t cell = first;
  for (; cell < end && (fill != Fill::kFull || file.values[cell] != 0); ++cell) {
    const int value =
        valueOf(data.subspan(kBorders[cell] - offsetBytes, kBorders[cell + 1] - kBorders[cell]));
    if (value < 0) world_.fail("a member writes data that no client has sent");
    file.resize(std::max(file.cells, cell + 1));
    file.set(cell, value);
  }
  file.mtime = {.tv_sec = world_.now() / 1s, .tv_nsec = (world_.now() % 1s) / 1ns};
  changed = true;
  return cell == first ? -ENOSPC : static_cast<int>(kBorders[cell] - offsetBytes);
}

int Disk::unlink(const ObjectId& object) {
  Name& name = names_[object];
  if (!name.file) return -ENOENT;
  name.file->linked = false;
  name.earlier.push_back(std::move(name.file));
  changed = true;
  return 0;
}

FilePtr Disk::create(const ObjectId& object) {
  Name& name = names_[object];
  name.earlier.push_back(nullptr);
  changed = true;
  return name.file = std::make_shared<File>();
}

FilePtr Disk::find(const ObjectId& object) const {
  const auto found = names_.find(object);
  return found == names_.end() ? nullptr : found->second.file;
}

// All objects are in one directory.
void Disk::syncNames() {
  for (auto& [object, name] : names_) name.earlier.clear();
}

Space Disk::space() const {
  const uint64_t available = fill == Fill::kRoomy ? roomyBytes : fill == Fill::kFull ? 0 : kGiB;
  return {.totalBytes = 100 * kGiB, .freeBytes = available, .availableBytes = available};
}

// As ObjectIndex::apply(), for objects of one chunk.
void Disk::apply(const oss::IndexChange& change) {
  using Kind = oss::IndexChange::Kind;
  changed = true;
  lastLogged_.reset();
  if (change.kind == Kind::kClean && change.mayBeLogged) {
    if (records.contains(change.object)) world_.fail("the mark log cannot replace a record");
    lastLogged_ = change.object;
  }
  if (change.kind == Kind::kKeys) {
    for (const auto& key : change.addKeys) {
      if (world_.weakened != Rule::kOwedMarks || !isOfKind(key, oss::Mark::kOwed))
        marks.try_emplace(key);
      storedCursor |= isOfKind(key, oss::Mark::kCursor);
    }
    for (const auto& [key, value] : change.putKeys)
      if (world_.weakened != Rule::kOwedMarks)
        marks[key] = world_.weakened == Rule::kOwedEpochs ? "" : value;
    for (const auto& key : change.eraseKeys) marks.erase(key);
    return;
  }
  if (change.dropEnd > oss::kUnprovenListChunk) unprovenLists.erase(change.object);
  if (change.kind == Kind::kRemove) {
    records.erase(change.object);
    dirtyLists.erase(change.object);
    return;
  }
  if (change.kind == Kind::kMarkDirty && !records.contains(change.object)) return;
  auto& stored = records[change.object];
  if (change.kind == Kind::kMarkDirty) {
    stored.record.markDirty(change.record.changed);
  } else {
    stored.record = change.record;
  }
  if (change.dropFirst == 0 && change.dropEnd > 0) stored.firstSums.clear();
  if (change.chunks.contains(0)) stored.firstSums = change.chunks.at(0);
  const auto list = change.chunks.find(oss::kDirtyListChunk);
  dirtyLists[change.object] = list == change.chunks.end() ? std::vector<uint64_t>() : list->second;
  if (change.chunks.contains(oss::kUnprovenListChunk))
    unprovenLists[change.object] = change.chunks.at(oss::kUnprovenListChunk);
  stored = *oss::decodeRecord(oss::encodeRecord(stored));
}

bool Disk::has(oss::Mark mark, ChainId chain, const ObjectId& object) const {
  return marks.contains(keyOfMark(mark, chain, object));
}

void Disk::lose(oss::Mark mark, ChainId chain, const ObjectId& object) {
  marks.erase(keyOfMark(mark, chain, object));
}

bool Disk::hasCursors() const {
  return std::ranges::any_of(
      marks, [](const auto& mark) { return isOfKind(mark.first, oss::Mark::kCursor); });
}

bool Disk::isInDoubt(const ObjectId& object, uint32_t cell) const {
  const auto found = records.find(object);
  if (found == records.end()) return true;
  const auto& record = found->second.record;
  const uint64_t block = kBorders[cell] / kBlockBytes;
  return record.dirty &&
         (oss::changedBlocks(record, dirtyLists.at(object)).contains({block, block + 1}) ||
          block >= oss::blocksOf(record.sizeBytes));
}

bool Disk::isDurable(const ObjectId& object) const {
  const auto found = names_.find(object);
  if (found == names_.end()) return true;
  const Name& name = found->second;
  return name.earlier.empty() && (!name.file || name.file->isFlushed());
}

void Disk::tear(File& file) {
  if (!file.isFlushed()) world_.count(Count::kTornFiles);
  file.cells = anyOf(world_, file.earlierCells, file.cells);
  for (uint32_t cell = 0; cell < kCells; ++cell)
    file.values[cell] =
        cell < file.cells ? anyOf(world_, file.earlierValues[cell], file.values[cell]) : 0;
  file.linked = true;
  file.flush();
}

const char* Disk::beginRun() {
  lastLogged_.reset();
  const bool keptMemory = std::exchange(lastRunVerifier, verifier) == verifier;
  if (stoppedInOrder) return "stop";
  return keptMemory ? "kill" : "power cut";
}

void Disk::cutPower() {
  for (auto& [object, name] : names_) {
    name.file = anyOf(world_, name.earlier, name.file);
    if (name.file) tear(*name.file);
  }
  syncNames();
  if (!stoppedInOrder) verifier = world_.random() | 1;
  if (world_.weakened == Rule::kOpenMarks)
    std::erase_if(marks, [](const auto& mark) { return isOfKind(mark.first, oss::Mark::kOpen); });
  changed = true;
}

bool Disk::loseLoggedRecord() {
  const auto object = std::exchange(lastLogged_, std::nullopt);
  return object && records.erase(*object) != 0;
}

void Disk::loseRecords(bool keepsObjectMarks) {
  for (const auto& [object, name] : names_) {
    if (!name.file || world_.chance(30)) continue;
    records[object] = {.record = {.version = 1, .unverified = true}};
    dirtyLists[object] = unprovenLists[object] = {};
    if (name.file->cells > 0 && world_.chance(50))
      name.file->values[world_.between(0, name.file->cells - 1)] = kRotten;
  }
  std::erase_if(marks, [&](const auto& mark) {
    if (keepsObjectMarks && isOfKind(mark.first, oss::Mark::kObject)) return false;
    return isOfKind(mark.first, oss::Mark::kCursor) || world_.chance(50);
  });
}

Disk Disk::image() const {
  Disk copy = *this;
  for (auto& [object, name] : copy.names_)
    name = {.file = name.file ? std::make_shared<File>(*name.file) : nullptr};
  return copy;
}

void Disk::restore(Disk image) {
  names_ = std::move(image.names_);
  records = std::move(image.records);
  dirtyLists = std::move(image.dirtyLists);
  unprovenLists = std::move(image.unprovenLists);
  marks = std::move(image.marks);
}

void Disk::wipe() {
  names_.clear();
  records.clear();
  dirtyLists.clear();
  unprovenLists.clear();
  marks.clear();
  verifier = world_.random() | 1;
  stoppedInOrder = true;
}

}  // namespace trainfs::chain_sim
