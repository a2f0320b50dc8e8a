#include "pack/shard_writer.h"

#include <fcntl.h>

#include <algorithm>
#include <map>
#include <set>

#include "admin/output/plain_text.h"
#include "pack/binary_index.h"
#include "pack/files.h"
#include "pack/released_files.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs::pack {
namespace {

bool mayCompress(const SourceFile& file, Codec codec) {
  return codec != Codec::kNone && file.label < 0 && file.sizeBytes <= kCompressedFileBytesMax &&
         isWorthCompressing(file.name);
}

// A compressed "a.txt" is stored as "a.txt.zst", which another file may be called already.
bool isNameTaken(const PlannedShard& shard, size_t position, Codec codec) {
  const std::string& name = shard.members[position].file->name;
  const std::string stored = name + std::string(codecSuffix(codec));
  for (size_t i = position + 1;
       i < shard.members.size() && shard.members[i].file->name.starts_with(name); ++i)
    if (shard.members[i].file->name == stored) return true;
  return false;
}

Member writeMember(const std::string& source, const SourceFile& listed, Member member,
                   TarWriter& tar) {
  if (listed.label >= 0) return appendMember(std::move(member), std::to_string(listed.label), tar);
  const File file(source + "/" + listed.path(), O_RDONLY);
  if (file.size() != listed.sizeBytes)
    throw Failure(EAGAIN, file.path() + ": it has changed since the command began; run it again");
  if (mayCompress(listed, member.codec))
    return appendMember(std::move(member), file.read(0, listed.sizeBytes), tar);
  member.codec = Codec::kNone;
  tar.append(tarHeader(member));
  member.offsetBytes = tar.size();
  Checksum checksum;
  file.readPieces(0, listed.sizeBytes, [&](std::string_view piece) {
    checksum.add(piece);
    tar.append(piece);
  });
  tar.pad();
  member.checksum = checksum.value();
  return member;
}

}  // namespace

TarWriter::TarWriter(const std::string& path) : file_(path, O_WRONLY) {}

void TarWriter::append(std::string_view data) {
  buffer_ += data;
  sizeBytes_ += data.size();
  if (buffer_.size() < kPieceBytes) return;
  file_.write(buffer_);
  buffer_.clear();
}

void TarWriter::finish() {
  append(std::string(kTarEndBytes, '\0'));
  file_.write(buffer_);
  file_.sync();
}

Member appendMember(Member member, std::string_view content, TarWriter& tar) {
  const auto frame = compress(member.codec, content);
  const std::string_view stored = frame ? std::string_view(*frame) : content;
  if (!frame) member.codec = Codec::kNone;
  member.sizeBytes = content.size();
  member.storedBytes = stored.size();
  member.checksum = checksumOf(content);
  tar.append(tarHeader(member));
  member.offsetBytes = tar.size();
  tar.append(stored);
  tar.pad();
  return member;
}

SizeEstimate estimateSizes(const std::string& source, const std::vector<SourceFile>& files,
                           Codec codec) {
  constexpr size_t kProbesMax = 1024, kProbeBytes = 256 << 10;
  const auto extensionOf = [](const SourceFile& file) {
    return file.name.substr(file.name.find_last_of("./") + 1);
  };
  std::vector<const SourceFile*> candidates;
  for (const SourceFile& file : files)
    if (mayCompress(file, codec)) candidates.push_back(&file);
  std::map<std::string, std::pair<double, double>> probed;  // stored and original bytes
  const size_t probes = std::min(candidates.size(), kProbesMax);
  // The odd step keeps it from always meeting the same part of a sample.
  const auto probedFile = [&](size_t probe) {
    return candidates[probe * ((candidates.size() / probes) | 1) % candidates.size()];
  };
  RestoreAhead restores(source, probes, probedFile);
  for (size_t probe = 0; probe < probes; ++probe) {
    restores.reach(probe);
    const SourceFile& file = *probedFile(probe);
    const std::string data = File(source + "/" + file.path(), O_RDONLY)
                                 .read(0, std::min<uint64_t>(file.sizeBytes, kProbeBytes));
    auto& [stored, original] = probed[extensionOf(file)];
    // The estimate decides where shards end, so a repeated command needs the same one in every
    // release. A gain below 5% counts as none.
    const size_t frameBytes = compress(codec, data).value_or(data).size();
    stored += frameBytes < data.size() - (data.size() / 20) ? frameBytes : data.size();
    original += data.size();
  }
  return [=](const SourceFile& file) -> uint64_t {
    const auto found = mayCompress(file, codec) ? probed.find(extensionOf(file)) : probed.end();
    if (found == probed.end() || found->second.second == 0) return file.sizeBytes;
    return file.sizeBytes * (found->second.first / found->second.second);
  };
}

std::string mixedCompressionText(const std::string& plainMember) {
  return printable(plainMember) +
         " may stay uncompressed, since it has about 64 MiB or more, or its compressed name is "
         "taken; webdataset then finds its type under two keys, so omit --compress for such "
         "readers";
}

void warnOfMixedCompression(const Plan& plan, Codec codec, const Workers& workers) {
  // The frame of a file up to this size is within the limit, even if it saves nothing.
  constexpr uint64_t kCertainBytesMax = kCompressedFileBytesMax - (kCompressedFileBytesMax / 128);
  if (codec == Codec::kNone) return;
  std::set<std::string> compressedTypes;
  std::map<std::string, std::string> plainFiles;  // one of each type
  for (const PlannedShard& shard : plan.shards) {
    for (size_t position = 0; !shard.isExtra && position < shard.members.size(); ++position) {
      const SourceFile& file = *shard.members[position].file;
      const std::string type = lowerCase(splitName(file.name).type);
      const bool isTaken = isNameTaken(shard, position, codec);
      if (!isTaken && mayCompress(file, codec)) compressedTypes.insert(type);
      if (isTaken || file.sizeBytes > kCertainBytesMax) plainFiles.emplace(type, file.path());
    }
  }
  for (const auto& [type, name] : plainFiles)
    if (compressedTypes.contains(type)) workers.warn(mixedCompressionText(name));
}

uint64_t writeShard(const std::string& source, const std::string& target, const PlannedShard& shard,
                    Codec codec, Workers& workers) {
  std::vector<TarWriter> tars;
  for (const PlannedTar& tar : shard.tars) tars.emplace_back(target + "/" + tar.partialName);
  ShardIndex index{.fingerprint = shard.listed.fingerprint};
  RestoreAhead restores(source, shard.members.size(),
                        [&](size_t position) { return shard.members[position].file; });
  for (size_t position = 0; position < shard.members.size(); ++position) {
    restores.reach(position);
    const auto& [file, tar] = shard.members[position];
    const SampleName name = shard.isExtra ? SampleName{file->name} : splitName(file->name);
    const bool staysPlain =
        shard.isExtra || lowerCase(name.type) == "cls" || isNameTaken(shard, position, codec);
    index.members.push_back(writeMember(source, *file,
                                        {.key = std::string(name.key),
                                         .type = std::string(name.type),
                                         .tar = tar,
                                         .storedBytes = file->sizeBytes,
                                         .sizeBytes = file->sizeBytes,
                                         .codec = staysPlain ? Codec::kNone : codec,
                                         .mode = file->mode,
                                         .mtimeNanoseconds = file->mtimeNanoseconds},
                                        tars[tar]));
    workers.advance(file->sizeBytes);
  }
  return finishShard(target, shard, tars, index);
}

uint64_t finishShard(const std::string& target, const PlannedShard& shard,
                     std::vector<TarWriter>& tars, ShardIndex& index) {
  uint64_t storedBytes = 0;
  for (size_t tar = 0; tar < tars.size(); ++tar) {
    tars[tar].finish();
    renameFile(tars[tar].path(), target + "/" + shard.tars[tar].name);
    index.tars.push_back({shard.tars[tar].name, tars[tar].size()});
    storedBytes += tars[tar].size();
  }
  if (!shard.isExtra) publishFile(target, binaryIndexName(shard.listed), encodeBinaryIndex(index));
  publishFile(target, shard.listed.index, encodeIndex(index));
  return storedBytes;
}

}  // namespace trainfs::tfs::pack
