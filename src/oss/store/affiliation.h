// What an OST stores about the file system that it belongs to: the file system's UUID, the
// generation of each MDT, and whether the OST replaces another target. docs/formats/ost.md.
// Belongs to the control thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace trainfs::oss {

inline constexpr const char* kIdentityFile = "index/identity";
inline constexpr size_t kIdentityUuidBytesMax = 255;

struct StoredIdentity {
  std::string uuid;                          // empty: no MDS has reported one yet
  std::map<uint16_t, uint64_t> generations;  // by MDT; only those above 0
  friend bool operator==(const StoredIdentity&, const StoredIdentity&) = default;
};

std::string encodeIdentity(const StoredIdentity& identity);
// Returns nothing if the bytes are corrupt or of another version.
std::optional<StoredIdentity> decodeIdentity(std::string_view bytes);

class Affiliation {
 public:
  enum class Replaces : uint8_t { kNothing, kLostTarget, kDownTarget };

  Affiliation() = default;  // stores nothing on disk
  // Reads the files of the target. Throws std::runtime_error.
  explicit Affiliation(std::string directory);

  const std::string& uuid() const { return identity_.uuid; }
  uint64_t generation(uint16_t mdt) const;
  Replaces replaces() const { return replaces_; }

  // Both are durable when they return. They return what went wrong, or an empty string.
  std::string remember(uint16_t mdt, const std::string& uuid, uint64_t generation);
  // From now on the target takes over only from a target that has been declared lost.
  std::string stopDisplacing();

 private:
  std::string save(const StoredIdentity& identity) const;

  std::string directory_;
  StoredIdentity identity_;
  Replaces replaces_ = Replaces::kNothing;
};

}  // namespace trainfs::oss
