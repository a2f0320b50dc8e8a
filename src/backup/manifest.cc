#include "backup/manifest.h"

#include <sstream>
#include <stdexcept>
#include <utility>
#include <vector>

namespace trainfs::backup {
namespace {

constexpr const char* kManifestHeader = "trainfs manifest 1";
constexpr size_t kManifestFieldBytesMax = 128 * kKiB;

[[noreturn]] void failManifest() {
  throw std::runtime_error("the backup's manifest is corrupt or has a newer version");
}

std::string readManifestField(std::istream& in, std::vector<char>& buffer) {
  if (!in.getline(buffer.data(), std::ssize(buffer), '\0') || in.eof()) failManifest();
  return buffer.data();
}

}  // namespace

bool isPlainRelativePath(const std::string& path) {
  const std::string framed = "/" + path + "/";
  return framed.find("//") == std::string::npos && framed.find("/./") == std::string::npos &&
         framed.find("/../") == std::string::npos;
}

void writeManifestHeader(std::ostream& out) {
  out << kManifestHeader << '\0';
}

void writeManifestEntry(std::ostream& out, const ManifestEntry& entry) {
  out << static_cast<char>(entry.kind) << ' ' << entry.inode << ' ' << entry.sizeBytes << ' '
      << entry.mtime.seconds << ' ' << entry.mtime.nanoseconds << ' ' << entry.ctime.seconds << ' '
      << entry.ctime.nanoseconds << '\0' << entry.path << '\0' << entry.layout << '\0';
}

void readManifest(std::istream& in, const std::function<void(ManifestEntry)>& take) {
  using enum ManifestEntry::Kind;
  std::vector<char> buffer(kManifestFieldBytesMax);
  if (readManifestField(in, buffer) != kManifestHeader) failManifest();
  while (in.peek() != std::istream::traits_type::eof()) {
    ManifestEntry entry;
    char kind = 0;
    std::istringstream numbers(readManifestField(in, buffer));
    numbers >> kind >> entry.inode >> entry.sizeBytes >> entry.mtime.seconds >>
        entry.mtime.nanoseconds >> entry.ctime.seconds >> entry.ctime.nanoseconds;
    entry.kind = static_cast<ManifestEntry::Kind>(kind);
    entry.path = readManifestField(in, buffer);
    entry.layout = readManifestField(in, buffer);
    const bool isRoot = entry.kind == kDirectory && entry.path.empty();
    if (!numbers || !numbers.eof() || (!isRoot && !isPlainRelativePath(entry.path)) ||
        (entry.kind != kDirectory && entry.kind != kFile && entry.kind != kSparseFile))
      failManifest();
    take(std::move(entry));
  }
  if (in.bad()) failManifest();
}

}  // namespace trainfs::backup
