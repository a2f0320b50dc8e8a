#include "oss/store/affiliation.h"

#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <stdexcept>
#include <utility>

#include "base/small_file.h"
#include "trainfs/base/codec.h"
#include "trainfs/process/target.h"

namespace trainfs::oss {
namespace {

constexpr uint8_t kIdentityVersion = 1;
constexpr size_t kIdentityBytesMax = 4096;

std::string errorAt(const std::string& path) {
  return path + ": " + std::strerror(errno);
}

bool fileExists(const std::string& path) {
  if (access(path.c_str(), F_OK) == 0) return true;
  if (errno != ENOENT) throw std::runtime_error(errorAt(path));
  return false;
}

}  // namespace

std::string encodeIdentity(const StoredIdentity& identity) {
  Writer writer;
  writer.put(kIdentityVersion).putString(identity.uuid);
  writer.put(static_cast<uint16_t>(identity.generations.size()));
  for (const auto& [mdt, generation] : identity.generations) writer.put(mdt).put(generation);
  return writer.take();
}

std::optional<StoredIdentity> decodeIdentity(std::string_view bytes) {
  Reader reader(bytes);
  if (reader.get<uint8_t>() != kIdentityVersion) return std::nullopt;
  StoredIdentity identity;
  identity.uuid = reader.getString(kIdentityUuidBytesMax);
  auto& generations = identity.generations;
  for (auto count = reader.get<uint16_t>(); count > 0 && reader.ok(); --count) {
    const auto mdt = reader.get<uint16_t>();
    if (mdt >= kMdtsMax || generations.lower_bound(mdt) != generations.end()) return std::nullopt;
    generations[mdt] = reader.get<uint64_t>();
  }
  if (!reader.finished() || identity.uuid.empty()) return std::nullopt;
  return identity;
}

Affiliation::Affiliation(std::string directory) : directory_(std::move(directory)) {
  if (fileExists(directory_ + "/" + kReplaceLostFile))
    replaces_ = Replaces::kLostTarget;
  else if (fileExists(directory_ + "/" + kReplaceDownFile))
    replaces_ = Replaces::kDownTarget;
  const std::string path = directory_ + "/" + kIdentityFile;
  if (!fileExists(path)) return;
  std::string bytes;
  if (auto wrong = readSmallFile(path, kIdentityBytesMax, bytes); !wrong.empty())
    throw std::runtime_error(wrong);
  auto identity = decodeIdentity(bytes);
  if (!identity)
    throw std::runtime_error(path +
                             " is corrupt or has a newer format; without this file, the OST joins "
                             "the first file system of its name that accepts it");
  identity_ = *std::move(identity);
}

uint64_t Affiliation::generation(uint16_t mdt) const {
  const auto found = identity_.generations.find(mdt);
  return found == identity_.generations.end() ? 0 : found->second;
}

std::string Affiliation::remember(uint16_t mdt, const std::string& uuid, uint64_t generation) {
  if (uuid.empty()) return {};
  if (uuid.size() > kIdentityUuidBytesMax) return "the UUID of the file system is too long";
  StoredIdentity next = identity_;
  next.uuid = uuid;
  if (generation > this->generation(mdt)) next.generations[mdt] = generation;
  if (next == identity_) return {};
  if (auto wrong = save(next); !wrong.empty()) return wrong;
  identity_ = std::move(next);
  return {};
}

std::string Affiliation::stopDisplacing() {
  if (replaces_ != Replaces::kDownTarget) return {};
  replaces_ = Replaces::kLostTarget;
  const std::string path = directory_ + "/" + kReplaceLostFile;
  return renameDurably(directory_ + "/" + kReplaceDownFile, path) ? "" : errorAt(path);
}

std::string Affiliation::save(const StoredIdentity& identity) const {
  if (directory_.empty()) return {};
  const std::string path = directory_ + "/" + kIdentityFile;
  return replaceFile(path, encodeIdentity(identity)) ? "" : errorAt(path);
}

}  // namespace trainfs::oss
