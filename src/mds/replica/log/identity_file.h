// The file `identity` beside an MDT's store: what this replica knows about its file system that is
// not in the store. Older programs ignore it. Used by one thread at a time.
// docs/design/identity.md has the format.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace trainfs::mds {

inline constexpr size_t kUuidBytesMax = 64;

struct IdentityRecord {
  std::string uuid;                          // empty: unknown
  std::map<uint16_t, uint64_t> generations;  // of other MDTs, by index; absent: 0
  // Not 0: --force-new-cluster has taken effect, and every start since then has had the option. In
  // the file the value identifies the directory, so a copy of the directory loads 0.
  uint64_t forcedIn = 0;
  friend bool operator==(const IdentityRecord&, const IdentityRecord&) = default;
};

std::string encodeIdentityRecord(const IdentityRecord& record);
// Nothing: the bytes are corrupt. Throws kj::Exception if they have a newer version.
std::optional<IdentityRecord> decodeIdentityRecord(std::string_view bytes, const std::string& path);

// `directory` holds the store. A missing file gives an empty record, and a corrupt one nothing.
// Both throw kj::Exception if the disk refuses.
std::optional<IdentityRecord> loadIdentityRecord(const std::string& directory);
void saveIdentityRecord(const std::string& directory, IdentityRecord record);  // atomic

}  // namespace trainfs::mds
