// What the library, the gateway and the shard tools parse. No path that they accept leads upward.
#include "gateway/request.h"
#include "gateway/users.h"
#include "library/base/options.h"
#include "pack/files.h"
#include "pack/plan.h"
#include "target.h"

using namespace trainfs;
using namespace trainfs::tfs::pack;

namespace {

void requireNoDots(const std::string& path) {
  fuzz::require(("/" + path + "/").find("/../") == std::string::npos &&
                path.find('\0') == std::string::npos);
}

void readRequest(const std::string& target, const std::string& query) {
  try {
    const gateway::Request request(target, query);
    requireNoDots(request.path());
    requireNoDots(gateway::normalPath(request.text("destination").value_or("")));
    fuzz::require(request.permission().value_or(0) <= 01777);
    fuzz::require(request.number("offset", 0).value_or(0) >= 0);
  } catch (const gateway::RemoteError& error) {
    fuzz::require(error.status == 400 || error.status == 404);
  }
}

void readShardDocument(const std::string& text) {
  try {
    if (text.find("extras") != std::string::npos) {
      for (const ListedShard& shard : decodeManifest(text).all()) requireNoDots(shard.index);
      return;
    }
    const ShardIndex index = decodeIndex(text);
    fuzz::require(decodeIndex(encodeIndex(index)) == index);
    for (const Member& member : index.members) {
      requireNoDots(member.name());
      fuzz::require(tarHeader(member).size() % kTarBlockBytes == 0);
    }
  } catch (const tfs::Failure& failure) {
    fuzz::require(failure.code == EBADMSG);
  }
}

}  // namespace

std::vector<std::string> fuzz::seeds() {
  return {"/webhdfs/v1/a%20b/c?op=RENAME&destination=/d&offset=1&permission=755",
          "mds1,[::1]:7171:/fs/dir?ro,soft_timeout=1min,mountpoint=/m",
          "10.1.0.0/16",
          "txt,jpg|png",
          encodeIndex({1, {{"a.tar", 2048}}, {{.key = "d/k", .type = "jpg", .offsetBytes = 512}}}),
          encodeManifest({.shards = {{"a.idx", 1, 2, {"a.tar"}}}}),
          *compress(Codec::kLz4, std::string(1000, 'a')),
          *compress(Codec::kZstd, std::string(1000, 'a'))};
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(fuzz::text(data, size));
  const std::string first = text.substr(0, text.find('?')),
                    second = text.substr(text.find('?') + 1);
  readRequest(first, second);
  gateway::Network::parse(text);
  library::Options options;
  library::parseOptions(first, second, options);
  Parts parts;
  parseParts(text, parts);
  const SampleName name = splitName(text);
  fuzz::require(Member{std::string(name.key), std::string(name.type)}.name() == text);
  readShardDocument(text);
  for (const Codec codec : {Codec::kLz4, Codec::kZstd}) decompress(codec, text, 1000);
  return 0;
}
