#include "mds/state/model/trash_records.h"

#include <algorithm>

#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kTrashRecordVersion = 1;

constexpr auto kNameFields = [](auto& codec, auto& name) { RemovedName::fields(codec, name); };
constexpr auto kKeptFields = [](auto& codec, auto& kept) {
  codec(kept.references, kept.lastRemoval, kept.holder, kept.restoredAs);
  TrashActor::fields(codec, kept.restorer);
  codec.flag(kept.dropsOrigin);
  stripesField(codec, kept.stripes);
  codec(kept.record, kept.xattrs, kept.data, kept.origin);
  codec.flag(kept.needsSize);
  codec.flag(kept.isCounted);
};
constexpr auto kNotesFields = [](auto& codec, auto& notes) { removalNotesField(codec, notes); };
constexpr auto kUsageFields = [](auto& codec, auto& usage) { codec(usage.entries, usage.bytes); };
constexpr auto kBytesField = [](auto& codec, auto& bytes) { codec(bytes); };

std::string encodeTrashRecord(const auto& record, auto passFields) {
  RecordEncoder encoder(kTrashRecordVersion);
  passFields(encoder, record);
  return encoder.take();
}

template <typename Record>
std::optional<Record> decodeTrashRecord(std::string_view bytes, auto passFields) {
  RecordDecoder decoder(bytes);
  Record record{};
  passFields(decoder, record);
  if (decoder.version() != kTrashRecordVersion || !decoder.finished()) return std::nullopt;
  return record;
}

}  // namespace

uint64_t trashTimeOf(Time time) {
  constexpr int64_t kPerSecond = 1'000'000'000;
  const int64_t seconds = std::clamp<int64_t>(time.seconds, 1, (INT64_MAX / kPerSecond) - 5);
  return static_cast<uint64_t>(seconds * kPerSecond) + time.nanoseconds;
}

std::string encodeRemovedName(const RemovedName& name) {
  return encodeTrashRecord(name, kNameFields);
}

std::optional<RemovedName> decodeRemovedName(std::string_view bytes) {
  return decodeTrashRecord<RemovedName>(bytes, kNameFields);
}

std::string encodeKeptInode(const KeptInode& kept) {
  return encodeTrashRecord(kept, kKeptFields);
}

std::optional<KeptInode> decodeKeptInode(std::string_view bytes) {
  return decodeTrashRecord<KeptInode>(bytes, kKeptFields);
}

std::string encodeRemovalNotes(const RemovalNotes& notes) {
  return encodeTrashRecord(notes, kNotesFields);
}

std::optional<RemovalNotes> decodeRemovalNotes(std::string_view bytes) {
  return decodeTrashRecord<RemovalNotes>(bytes, kNotesFields);
}

std::string encodeTrashUsage(const TrashUsage& usage) {
  return encodeTrashRecord(usage, kUsageFields);
}

std::optional<TrashUsage> decodeTrashUsage(std::string_view bytes) {
  return decodeTrashRecord<TrashUsage>(bytes, kUsageFields);
}

std::string encodeTrashBytes(uint64_t bytes) {
  return encodeTrashRecord(bytes, kBytesField);
}

std::optional<uint64_t> decodeTrashBytes(std::string_view bytes) {
  return decodeTrashRecord<uint64_t>(bytes, kBytesField);
}

}  // namespace trainfs::mds
