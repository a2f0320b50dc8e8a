#include "oss/store/mark_log.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bitset>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/small_file.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

namespace {

constexpr uint8_t kMarkRecordOfKeys = 1, kMarkRecordWithValues = 2;  // versions
constexpr size_t kMarkBodyBytes = kMarkRecordBytes - sizeof(uint64_t);
constexpr size_t kMarkLogBytes = kMarkRecords * kMarkRecordBytes;
constexpr size_t kLoggedKeyBytesMax = 255;

}  // namespace

std::optional<std::string> encodeMarkRecord(const MarkRecord& record) {
  Writer writer;
  writer.put(record.values.empty() ? kMarkRecordOfKeys : kMarkRecordWithValues);
  writer.put(record.number).put(static_cast<uint16_t>(record.keys.size()));
  for (const auto& key : record.keys) {
    if (key.empty() || key.size() > kLoggedKeyBytesMax) return std::nullopt;
    writer.putString(key);
  }
  if (!record.values.empty()) writer.put(static_cast<uint16_t>(record.values.size()));
  for (const auto& [key, value] : record.values) {
    if (key.empty() || key.size() > kLoggedKeyBytesMax || value.empty()) return std::nullopt;
    writer.putString(key).putString(value);
  }
  std::string body = writer.take();
  if (body.size() > kMarkBodyBytes) return std::nullopt;
  body.resize(kMarkBodyBytes);
  return body + Writer().put(blockSum(body.data(), body.size())).take();
}

std::optional<MarkRecord> decodeMarkRecord(std::string_view bytes) {
  if (bytes.size() != kMarkRecordBytes) return std::nullopt;
  Reader reader(bytes);
  const auto version = reader.get<uint8_t>();
  if (version != kMarkRecordOfKeys && version != kMarkRecordWithValues) return std::nullopt;
  MarkRecord record{.number = reader.get<uint64_t>(), .keys = {}};
  for (auto left = reader.get<uint16_t>(); left > 0 && reader.ok(); --left)
    record.keys.emplace_back(reader.getString(kLoggedKeyBytesMax));
  const uint16_t values = version == kMarkRecordWithValues ? reader.get<uint16_t>() : 0;
  for (uint16_t i = 0; i < values && reader.ok(); ++i) {
    const std::string key(reader.getString(kLoggedKeyBytesMax));
    record.values[key] = reader.getString(kMarkBodyBytes);
  }
  // This verifies the padding and the checksum too.
  if (!reader.ok() || encodeMarkRecord(record) != bytes) return std::nullopt;
  return record;
}

MarkLog::MarkLog(std::string path, uint64_t applied)
    : path_(std::move(path)), applied_(applied), last_(applied) {
  damage_ = load();
}

std::string MarkLog::load() {
  if (applied_ == 0 && access(path_.c_str(), F_OK) != 0 && errno == ENOENT) return "";
  std::string content;
  hasLostRecords_ = true;
  if (auto wrong = readSmallFile(path_, kMarkLogBytes, content); !wrong.empty()) return wrong;
  std::bitset<kMarkRecords> valid, corrupt;
  uint64_t found = 0;
  for (size_t at = 0; at < content.size(); at += kMarkRecordBytes) {
    const auto slot = std::string_view(content).substr(at, kMarkRecordBytes);
    auto record = decodeMarkRecord(slot);
    valid[at / kMarkRecordBytes] = record.has_value();
    if (!record && slot.find_first_not_of('\0') != std::string_view::npos)
      corrupt.set(at / kMarkRecordBytes);
    if (!record || record->number <= applied_) continue;
    last_ = std::max(last_, record->number);
    add(*std::move(record));
    ++found;
  }
  hasLostRecords_ = content.size() != kMarkLogBytes || found != last_ - applied_;
  // A crash can tear only the slot after the last record. A later corrupt slot may have had a
  // record too, unless an older record comes before it. Zeros prove nothing: damage can leave them.
  for (uint64_t number = last_ + 1;
       number - applied_ <= kMarkRecords && !valid[number % kMarkRecords]; ++number)
    if (number > last_ + 1 && corrupt[number % kMarkRecords]) hasLostRecords_ = true;
  return !hasLostRecords_ && corrupt.none() ? "" : path_ + ": some records are torn or corrupt";
}

// The file is written in full first, so that a record changes no metadata. O_DIRECT keeps the
// kernel from writing a whole large folio.
bool MarkLog::reset() {
  if (!replaceFile(path_, std::string(kMarkLogBytes, '\0'))) return false;
  constexpr int kFlags = O_WRONLY | O_DSYNC | O_CLOEXEC;
  int fd = open(path_.c_str(), kFlags | O_DIRECT);
  if (fd < 0 && errno == EINVAL) fd = open(path_.c_str(), kFlags);
  if (fd < 0) return false;
  file_ = Descriptor(fd);
  return true;
}

bool MarkLog::append(MarkRecord record) {
  if (needsCommit()) return false;
  record.number = last_ + 1;
  const auto bytes = encodeMarkRecord(record);
  if (!bytes) return false;
  const bool isOpen = file_ || reset();
  // A write that fails may still reach the disk, so the next commit must supersede it.
  if (isOpen) ++last_;
  alignas(kMarkRecordBytes) std::array<char, kMarkRecordBytes> block{};
  std::ranges::copy(*bytes, block.begin());
  const auto offset = static_cast<off_t>(record.number % kMarkRecords * kMarkRecordBytes);
  const ssize_t written = isOpen ? pwrite(*file_, block.data(), block.size(), offset) : -1;
  if (std::cmp_not_equal(written, block.size())) {
    spdlog::warn("cannot write {}: {}; creating replicas is slower until the server restarts",
                 path_, written < 0 ? std::strerror(errno) : "short write");
    failed_ = true;
    return false;
  }
  add(std::move(record));
  return true;
}

void MarkLog::add(MarkRecord record) {
  const MutexLock lock(mutex_);
  for (auto& key : record.keys) pending_.try_emplace(std::move(key));
  pending_.merge(record.values);
  anyPending_ = true;
}

std::optional<uint64_t> MarkLog::unapplied() const {
  return last_ == applied_ ? std::nullopt : std::optional(last_);
}

void MarkLog::setApplied() {
  applied_ = last_;
  const MutexLock lock(mutex_);
  pending_.clear();
  anyPending_ = false;
}

std::optional<std::string> MarkLog::find(const std::string& key) const {
  if (!anyPending_) return std::nullopt;
  const MutexLock lock(mutex_);
  const auto found = pending_.find(key);
  return found == pending_.end() ? std::nullopt : std::optional(found->second);
}

LoggedValues MarkLog::allPending() const {
  const MutexLock lock(mutex_);
  return pending_;
}

std::vector<std::string> MarkLog::pending(const std::string& prefix, const std::string& from,
                                          size_t most) const {
  std::vector<std::string> found;
  if (!anyPending_) return found;
  const MutexLock lock(mutex_);
  for (auto entry = pending_.lower_bound(from);
       entry != pending_.end() && entry->first.starts_with(prefix) && found.size() < most; ++entry)
    found.push_back(entry->first);
  return found;
}

}  // namespace trainfs::oss
