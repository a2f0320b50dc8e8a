#include "oss/control/known_rows.h"

#include <xxhash.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/small_file.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/logging.h"

namespace trainfs::oss {
namespace {

constexpr uint8_t kKnownRowsVersion = 1;
constexpr size_t kKnownRowsMax = 16384, kKnownRowsBytesMax = 16 * kMiB;

}  // namespace

std::string encodeKnownRows(const EncodedRows& rows) {
  Writer writer;
  writer.put(kKnownRowsVersion);
  for (const auto& [id, row] : rows) writer.putString(row);
  const std::string body = writer.take();
  return Writer().put<uint64_t>(XXH3_64bits(body.data(), body.size())).take() + body;
}

std::optional<EncodedRows> decodeKnownRows(std::string_view bytes) {
  Reader reader(bytes);
  const auto checksum = reader.get<uint64_t>();
  if (reader.get<uint8_t>() != kKnownRowsVersion) return std::nullopt;
  bytes.remove_prefix(sizeof checksum);
  if (checksum != XXH3_64bits(bytes.data(), bytes.size())) return std::nullopt;
  EncodedRows rows;
  while (!reader.finished()) {
    const auto encoded = reader.getString(kKnownRowsBytesMax);
    const auto row = decodeChainRow(encoded);
    if (!row) return std::nullopt;
    rows[row->id] = encoded;
  }
  return rows;
}

KnownRows::KnownRows(const std::string& directory)
    : path_(directory.empty() ? "" : directory + "/index/chains") {
  if (path_.empty() || access(path_.c_str(), F_OK) != 0) return;
  std::string bytes;
  auto rows = readSmallFile(path_, kKnownRowsBytesMax, bytes).empty() ? decodeKnownRows(bytes)
                                                                      : std::nullopt;
  if (rows)
    rows_ = *std::move(rows);
  else
    spdlog::warn("{} is unreadable or corrupt; it will be written again", path_);
}

// A row without a complete member says nothing about who has the data. A recovered MDT0 sends such
// rows until it has adopted the real ones.
void KnownRows::update(const std::vector<ChainRow>& rows) {
  bool isChanged = false;
  for (const auto& row : rows) {
    if (std::ranges::none_of(row.members, &ChainMember::complete) ||
        (rows_.size() >= kKnownRowsMax && !rows_.contains(row.id)))
      continue;
    const auto encoded = encodeChainRow(row);
    isChanged = std::exchange(rows_[row.id], encoded) != encoded || isChanged;
  }
  if (!isChanged || path_.empty()) return;
  std::unique_lock lock(mutex_);
  unwritten_ = encodeKnownRows(rows_);
  if (std::exchange(isWriting_, true)) return;
  lock.unlock();
  writer_ = std::async(std::launch::async, [this] { writeAll(); });
}

void KnownRows::writeAll() {
  std::unique_lock lock(mutex_);
  while (const auto bytes = std::exchange(unwritten_, std::nullopt)) {
    lock.unlock();
    if (!replaceFile(path_, *bytes))
      spdlog::warn("cannot write {}: {}", path_, std::strerror(errno));
    lock.lock();
  }
  isWriting_ = false;
}

}  // namespace trainfs::oss
