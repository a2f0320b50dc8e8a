#include "backup_formats/manifest.h"

#include <sstream>
#include <stdexcept>
#include <utility>
#include <vector>

namespace trainfs::backup {
namespace {

constexpr const char* kManifestHeader1 = "trainfs manifest 1";
constexpr const char* kManifestHeader2 = "trainfs manifest 2";
constexpr const char* kManifestHeader3 = "trainfs manifest 3";
constexpr size_t kManifestFieldBytesMax = 128 * kKiB;
constexpr size_t kStoredBucketBytesMax = 64, kStoredOriginBytesMax = 1024;

[[noreturn]] void failManifest() {
  throw std::runtime_error("the backup's manifest is corrupt or has a newer version");
}

std::string readManifestField(std::istream& in, std::vector<char>& buffer) {
  if (!in.getline(buffer.data(), std::ssize(buffer), '\0') || in.eof()) failManifest();
  return buffer.data();
}

bool hasMoreFields(std::istream& in) {
  if (in.peek() != std::istream::traits_type::eof()) return true;
  if (in.bad()) failManifest();
  return false;
}

ManifestHeader readManifestHeader(std::istream& in, std::vector<char>& buffer) {
  const auto first = readManifestField(in, buffer);
  if (first == kManifestHeader1) return {.version = 1};
  if (first != kManifestHeader2 && first != kManifestHeader3) failManifest();
  ManifestHeader header{.version = first == kManifestHeader2 ? 2 : 3};
  std::istringstream numbers(readManifestField(in, buffer));
  if (!(numbers >> header.begun.seconds >> header.begun.nanoseconds) || !numbers.eof())
    failManifest();
  return header;
}

StoredOrigin readStoredOrigin(std::istream& in, std::vector<char>& buffer, uint64_t sizeBytes) {
  StoredOrigin origin;
  for (auto* field : {&origin.bucket, &origin.key, &origin.version, &origin.etag})
    *field = readManifestField(in, buffer);
  const auto exported = readManifestField(in, buffer);
  origin.isExported = exported == "1";
  if ((!origin.isExported && exported != "0") || !isValidOrigin(origin, sizeBytes)) failManifest();
  return origin;
}

}  // namespace

bool isValidOrigin(const StoredOrigin& origin, uint64_t sizeBytes) {
  return !origin.bucket.empty() && origin.bucket.size() <= kStoredBucketBytesMax &&
         isPlainRelativePath(origin.key) && origin.key.size() <= kStoredOriginBytesMax &&
         origin.version.size() <= kStoredOriginBytesMax && !origin.etag.empty() &&
         origin.etag.size() <= kStoredOriginBytesMax && sizeBytes != 0 && sizeBytes <= INT64_MAX;
}

bool isPlainRelativePath(const std::string& path) {
  const std::string framed = "/" + path + "/";
  return framed.find("//") == std::string::npos && framed.find("/./") == std::string::npos &&
         framed.find("/../") == std::string::npos;
}

void writeManifestHeader(std::ostream& out, Time begun) {
  out << kManifestHeader2 << '\0' << begun.seconds << ' ' << begun.nanoseconds << '\0';
}

void writeManifestEntry(std::ostream& out, const ManifestEntry& entry) {
  out << static_cast<char>(entry.kind) << ' ' << entry.inode << ' ' << entry.sizeBytes << ' '
      << entry.mtime.seconds << ' ' << entry.mtime.nanoseconds << ' ' << entry.ctime.seconds << ' '
      << entry.ctime.nanoseconds << ' ' << entry.flags << ' ' << entry.project << '\0' << entry.path
      << '\0' << (entry.kind == ManifestEntry::Kind::kSymlink ? entry.target : entry.layout)
      << '\0';
  if (entry.kind != ManifestEntry::Kind::kReleased) return;
  const auto& origin = entry.origin;
  out << origin.bucket << '\0' << origin.key << '\0' << origin.version << '\0' << origin.etag
      << '\0' << (origin.isExported ? '1' : '0') << '\0';
}

void markManifestWithOrigins(std::ostream& out) {
  out.seekp(0) << kManifestHeader3;
}

ManifestHeader readManifest(std::istream& in, const std::function<void(ManifestEntry)>& take) {
  using enum ManifestEntry::Kind;
  std::vector<char> buffer(kManifestFieldBytesMax);
  const auto header = readManifestHeader(in, buffer);
  const std::string_view kinds = header.version == 1   ? "dfs"
                                 : header.version == 2 ? "dfslom"
                                                       : "dfslomr";
  while (hasMoreFields(in)) {
    ManifestEntry entry;
    char kind = 0;
    std::istringstream numbers(readManifestField(in, buffer));
    numbers >> kind >> entry.inode >> entry.sizeBytes >> entry.mtime.seconds >>
        entry.mtime.nanoseconds >> entry.ctime.seconds >> entry.ctime.nanoseconds;
    if (header.version != 1) numbers >> entry.flags >> entry.project;
    entry.kind = static_cast<ManifestEntry::Kind>(kind);
    entry.path = readManifestField(in, buffer);
    (entry.kind == kSymlink ? entry.target : entry.layout) = readManifestField(in, buffer);
    const bool isRoot = entry.kind == kDirectory && entry.path.empty();
    if (!numbers || !numbers.eof() || (!isRoot && !isPlainRelativePath(entry.path)) ||
        kinds.find(kind) == std::string_view::npos)
      failManifest();
    if (entry.kind == kReleased) entry.origin = readStoredOrigin(in, buffer, entry.sizeBytes);
    take(std::move(entry));
  }
  return header;
}

void writeRemovedPath(std::ostream& out, const std::string& path) {
  out << path << '\0';
}

void readRemovedPaths(std::istream& in, const std::function<void(std::string)>& take) {
  std::vector<char> buffer(kManifestFieldBytesMax);
  while (hasMoreFields(in)) {
    auto path = readManifestField(in, buffer);
    if (!isPlainRelativePath(path)) failManifest();
    take(std::move(path));
  }
}

}  // namespace trainfs::backup
