// The file `index/starts`: a copy of the start records, which outlasts a damaged index.
// docs/formats/ost.md.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "oss/store/object_record.h"

namespace trainfs::oss {

struct KnownStart {
  StoredStart stored;
  // The last transaction under the accepted start. Later ones must not hide that the disk has gone
  // back. 0: that start is still current.
  uint64_t resumedAt = 0;
};
using KnownStarts = std::map<uint16_t, KnownStart>;  // by MDT

std::string encodeKnownStarts(const KnownStarts& starts);
// Nothing: the bytes are corrupt, or of another version.
std::optional<KnownStarts> decodeKnownStarts(std::string_view bytes);

// `directory` is that of the index.
std::optional<KnownStarts> readStartFile(const std::string& directory);
// Durably. False with errno set.
bool writeStartFile(const std::string& directory, const KnownStarts& starts);

}  // namespace trainfs::oss
