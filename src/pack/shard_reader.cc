#include "pack/shard_reader.h"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>

namespace trainfs::tfs::pack {
namespace {

template <typename Decode>
auto readDocument(const std::string& path, const Decode& decode) {
  const File file(path, O_RDONLY);
  if (file.size() > kIndexBytesMax) throw Failure(EFBIG, path + ": it is larger than 256 MiB");
  const std::string text = file.read(0, file.size());
  try {
    return decode(text);
  } catch (const Failure& failure) {
    throw Failure(failure.code, path + ": " + failure.what());
  }
}

}  // namespace

Manifest readManifest(const std::string& directory) {
  const std::string path = directory + "/" + kManifestName;
  if (isPresent(path)) return readDocument(path, decodeManifest);
  if (!isPresent(directory)) failOn(directory);
  throw Failure(ENOENT, directory + (isPresent(directory + "/" + kUnfinishedName)
                                         ? ": packing has not finished; run tfs pack again"
                                         : ": it has no index.json, so tfs pack has not made it"));
}

ShardReader::ShardReader(const std::string& directory, const ListedShard& listed)
    : index_(readDocument(directory + "/" + listed.index, decodeIndex)) {
  if (index_.fingerprint != listed.fingerprint)
    throw Failure(EBADMSG, directory + "/" + listed.index + ": it belongs to another dataset");
  for (const TarFile& tar : index_.tars) {
    const File& file = tars_.emplace_back(directory + "/" + tar.name, O_RDONLY);
    if (file.size() != tar.sizeBytes)
      throw Failure(EBADMSG, fmt::format("{}: it has {} bytes, expected {}", file.path(),
                                         file.size(), tar.sizeBytes));
  }
}

uint64_t ShardReader::storedBytes() const {
  uint64_t bytes = 0;
  for (const TarFile& tar : index_.tars) bytes += tar.sizeBytes;
  return bytes;
}

void ShardReader::read(const Member& member, const PieceSink& sink) const {
  const File& tar = tars_[member.tar];
  const auto corrupt = [&](const char* what) {
    return Failure(EBADMSG, tar.path() + ": " + member.name() + ": " + what);
  };
  const std::string header = tarHeader(member);
  if (member.offsetBytes < header.size() ||
      tar.read(member.offsetBytes - header.size(), header.size()) != header)
    throw corrupt("its tar header differs from the index");
  Checksum checksum;
  const auto pass = [&](std::string_view piece) {
    checksum.add(piece);
    sink(piece);
  };
  if (member.codec == Codec::kNone) {
    tar.readPieces(member.offsetBytes, member.storedBytes, pass);
  } else {
    const auto content = decompress(member.codec, tar.read(member.offsetBytes, member.storedBytes),
                                    member.sizeBytes);
    if (!content) throw corrupt("it cannot be decompressed");
    pass(*content);
  }
  if (checksum.value() != member.checksum) throw corrupt("checksum mismatch");
}

}  // namespace trainfs::tfs::pack
