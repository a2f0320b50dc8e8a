#include "pack/index.h"

#include <kj/encoding.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>

#include "base/escape.h"
#include "pack/files.h"

namespace trainfs::tfs::pack {
namespace {

using nlohmann::json;

constexpr uint64_t kShardFormatVersion = 1;

[[noreturn]] void failAsCorrupt(const std::string& what) {
  throw Failure(EBADMSG, what);
}

std::string decodeName(const json& value) {
  return decodeNameText(value.get_ref<const std::string&>());
}

void checkRelativePath(const std::string& path) {
  const std::string framed = "/" + path + "/";
  for (const char* forbidden : {"//", "/./", "/../"})
    if (framed.find(forbidden) != std::string::npos || path.find('\0') != std::string::npos)
      failAsCorrupt("the name '" + path + "' is not a plain relative path");
}

std::string decodeFileName(const json& value) {
  std::string name = decodeName(value);
  checkRelativePath(name);
  if (name.find('/') != std::string::npos) failAsCorrupt("the name '" + name + "' has a slash");
  return name;
}

uint64_t decodeHex(const json& value) {
  return decodeHexText(value.get_ref<const std::string&>());
}

uint64_t decodeCount(const json& value, uint64_t most = INT64_MAX) {
  if (!value.is_number_unsigned() || value.get<uint64_t>() > most)
    failAsCorrupt("a number is out of range");
  return value.get<uint64_t>();
}

const json::array_t& listAt(const json& object, const char* name) {
  return object.at(name).get_ref<const json::array_t&>();
}

Member decodeMember(const json& row, const std::vector<TarFile>& tars) {
  const auto codec = codecNamed(row.at(6).get_ref<const std::string&>());
  if (!codec || !row.at(9).is_number_integer()) failAsCorrupt("invalid compression or time");
  Member member{.key = decodeName(row.at(0)),
                .type = decodeName(row.at(1)),
                .tar = static_cast<uint32_t>(decodeCount(row.at(2), UINT32_MAX)),
                .offsetBytes = decodeCount(row.at(3)),
                .storedBytes = decodeCount(row.at(4)),
                .sizeBytes = decodeCount(row.at(5)),
                .codec = *codec,
                .checksum = decodeHex(row.at(7)),
                .mode = static_cast<uint32_t>(decodeCount(row.at(8), 0777)),
                .mtimeNanoseconds = row.at(9).get<int64_t>()};
  checkRelativePath(member.name());
  const bool hasValidSize =
      member.codec == Codec::kNone
          ? member.storedBytes == member.sizeBytes
          : std::max(member.storedBytes, member.sizeBytes) <= kCompressedFileBytesMax;
  if (!hasValidSize || member.tar >= tars.size() ||
      member.offsetBytes + member.storedBytes > tars[member.tar].sizeBytes)
    failAsCorrupt("the size or the place of '" + member.name() + "' is invalid");
  return member;
}

json shardsJson(const std::vector<ListedShard>& shards) {
  json list = json::array();
  for (const ListedShard& shard : shards) {
    json tars = json::array();
    for (const auto& name : shard.tars) tars.push_back(encodeName(name));
    list.push_back({{"index", encodeName(shard.index)},
                    {"samples", shard.samples},
                    {"fingerprint", hexText(shard.fingerprint)},
                    {"tars", std::move(tars)}});
  }
  return list;
}

std::vector<ListedShard> decodeShards(const json::array_t& list) {
  std::vector<ListedShard> shards;
  for (const json& each : list) {
    shards.push_back({decodeFileName(each.at("index")), decodeCount(each.at("samples")),
                      decodeHex(each.at("fingerprint"))});
    for (const json& name : listAt(each, "tars"))
      shards.back().tars.push_back(decodeFileName(name));
  }
  return shards;
}

template <typename Decode>
auto decodeDocument(std::string_view text, const Decode& decode) {
  try {
    const json document = json::parse(text);
    if (const uint64_t version = decodeCount(document.at("version"));
        version != kShardFormatVersion)
      failAsCorrupt(fmt::format("it has format version {}; use a newer tfs", version));
    return decode(document);
  } catch (const json::exception& error) {
    failAsCorrupt(std::string("not a valid index: ") + error.what());
  }
}

// Octal, or base 256 if that does not fit.
void putNumber(std::string& block, size_t offset, size_t width, uint64_t value) {
  const std::string octal = fmt::format("{:0{}o}", value, width - 1);
  if (octal.size() < width) {
    block.replace(offset, octal.size(), octal);
    return;
  }
  for (size_t i = 0; i < sizeof value; ++i)
    block[offset + width - 1 - i] = static_cast<char>(value >> (8 * i));
  block[offset] = '\x80';
}

// The offsets are those of the header block in tar(5).
std::string headerBlock(std::string_view name, char kind, uint64_t sizeBytes,
                        const Member& member) {
  std::string block(kTarBlockBytes, '\0');
  name.copy(block.data(), kTarNameBytes);
  putNumber(block, 100, 8, member.mode);
  putNumber(block, 108, 8, 0);
  putNumber(block, 116, 8, 0);
  putNumber(block, 124, 12, sizeBytes);
  putNumber(block, 136, 12, std::max<int64_t>(member.mtimeNanoseconds / 1'000'000'000, 0));
  block.replace(148, 8, 8, ' ');
  block[156] = kind;
  block.replace(257, 7, "ustar  ");
  uint64_t checksum = 0;
  for (const unsigned char byte : block) checksum += byte;
  block[154] = '\0';
  putNumber(block, 148, 7, checksum);
  return block;
}

}  // namespace

std::string encodeName(std::string_view name) {
  std::string text;
  while (!name.empty()) {
    const size_t plain = std::min(safePrefixBytes(name), name.find('%'));
    text += name.substr(0, plain);
    if (plain == name.size()) break;
    text += fmt::format("%{:02X}", static_cast<unsigned char>(name[plain]));
    name.remove_prefix(plain + 1);
  }
  return text;
}

std::string decodeNameText(std::string_view text) {
  const auto bytes = kj::decodeBinaryUriComponent(kj::arrayPtr(text.data(), text.size()));
  if (bytes.hadErrors) failAsCorrupt("a name has an invalid escape");
  return {bytes.begin(), bytes.end()};
}

std::vector<ListedShard> Manifest::all() const {
  auto both = shards;
  both.insert(both.end(), extras.begin(), extras.end());
  return both;
}

std::string hexText(uint64_t value) {
  return fmt::format("{:016x}", value);
}

uint64_t decodeHexText(std::string_view text) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, 16);
  if (error != std::errc{} || end != text.data() + text.size()) failAsCorrupt("invalid checksum");
  return number;
}

std::string encodeIndex(const ShardIndex& index) {
  json tars = json::array(), members = json::array();
  for (const TarFile& tar : index.tars)
    tars.push_back({{"name", encodeName(tar.name)}, {"size", tar.sizeBytes}});
  for (const Member& each : index.members) {
    members.push_back(
        json::array({encodeName(each.key), encodeName(each.type), each.tar, each.offsetBytes,
                     each.storedBytes, each.sizeBytes, codecName(each.codec),
                     hexText(each.checksum), each.mode, each.mtimeNanoseconds}));
  }
  const json document = {{"version", kShardFormatVersion},
                         {"fingerprint", hexText(index.fingerprint)},
                         {"tars", std::move(tars)},
                         {"members", std::move(members)}};
  return document.dump() + "\n";
}

std::string encodeManifest(const Manifest& manifest) {
  const json document = {{"version", kShardFormatVersion},
                         {"shards", shardsJson(manifest.shards)},
                         {"extras", shardsJson(manifest.extras)}};
  return document.dump(1) + "\n";
}

ShardIndex decodeIndex(std::string_view text) {
  return decodeDocument(text, [](const json& document) {
    ShardIndex index{.fingerprint = decodeHex(document.at("fingerprint"))};
    for (const json& tar : listAt(document, "tars"))
      index.tars.push_back({decodeFileName(tar.at("name")), decodeCount(tar.at("size"))});
    for (const json& row : listAt(document, "members"))
      index.members.push_back(decodeMember(row, index.tars));
    return index;
  });
}

Manifest decodeManifest(std::string_view text) {
  return decodeDocument(text, [](const json& document) {
    return Manifest{decodeShards(listAt(document, "shards")),
                    decodeShards(listAt(document, "extras"))};
  });
}

std::string tarHeader(const Member& member) {
  std::string name = member.name() + std::string(codecSuffix(member.codec));
  std::string header = headerBlock(name, '0', member.storedBytes, member);
  if (name.size() <= kTarNameBytes) return header;
  const std::string announcement = headerBlock("././@LongLink", 'L', name.size() + 1, member);
  name.resize(paddedSize(name.size() + 1));
  return announcement + name + header;
}

}  // namespace trainfs::tfs::pack
