#include "tfs/quota/setquota_options.h"

#include <string_view>

#include "admin/output/durations.h"
#include "admin/output/sizes.h"

namespace trainfs::tfs {
namespace {

// With -t, which may stand anywhere, -u, -g and -p have no value.
bool asksForTimes(int argc, char** argv) {
  for (int i = 1; i < argc; i++) {
    std::string_view word = argv[i];
    if (word.starts_with("-t") ||
        (word.size() > 3 && std::string_view("--times").starts_with(word)))
      return true;
  }
  return false;
}

// A number alone is KiB, as lfs takes it.
std::string takeBytes(const std::string& text, std::optional<uint64_t>& limit) {
  if (parseBytes(text + "k", limit.emplace()) || parseBytes(text, *limit)) return {};
  return "invalid limit '" + text + "': expected a number of KiB or a size such as 10G";
}

std::string takeInodes(const std::string& text, std::optional<uint64_t>& limit) {
  if (parseBytes(text, limit.emplace())) return {};
  return "invalid limit '" + text + "': expected a number of inodes, such as 5000 or 10k";
}

std::string takeGrace(const std::string& text, std::optional<uint64_t>& grace) {
  if (parseDuration(text, grace.emplace()) && *grace <= UINT32_MAX) return {};
  return "invalid time '" + text + "': expected seconds or a duration such as 1w2d3h4m5s";
}

std::string takeOwner(QuotaKind kind, const std::string& name, SetquotaRequest& request) {
  request.owner.kind = kind;
  if (request.times) return {};
  auto id = parseOwnerId(kind, name);
  if (!id) return std::string("unknown ") + kindName(kind) + " '" + name + "'";
  if (*id == 0) return std::string(kindName(kind)) + " 0 cannot have limits";
  request.owner.id = *id;
  return {};
}

OptionTable setquotaOptions(SetquotaRequest& request) {
  QuotaChange &bytes = request.bytes, &inodes = request.inodes;
  const auto owner = [&request](const char* name, char letter, QuotaKind kind) {
    const auto take = [&request, kind](const char* text) { return takeOwner(kind, text, request); };
    return CommandOption(name, letter, take, request.times ? no_argument : required_argument);
  };
  const auto into = [](auto take, std::optional<uint64_t>& limit) {
    return [take, &limit](const char* text) { return take(text, limit); };
  };
  const OptionTable graces = {{"times", 't', request.times},
                              {"block-grace", 'b', into(takeGrace, bytes.graceSeconds)},
                              {"inode-grace", 'i', into(takeGrace, inodes.graceSeconds)}};
  const OptionTable limits = {
      {"block-softlimit", 'b', into(takeBytes, bytes.soft)},
      {"block-hardlimit", 'B', into(takeBytes, bytes.hard)},
      {"inode-softlimit", 'i', into(takeInodes, inodes.soft)},
      {"inode-hardlimit", 'I', into(takeInodes, inodes.hard)},
      {"delete", 0, [&] { bytes.soft = bytes.hard = inodes.soft = inodes.hard = 0; }}};
  OptionTable table = request.times ? graces : limits;
  table.insert(table.end(),
               {owner("user", 'u', QuotaKind::kUser), owner("group", 'g', QuotaKind::kGroup),
                owner("projid", 'p', QuotaKind::kProject)});
  return table;
}

bool changesNothing(const QuotaChange& change) {
  return !change.soft && !change.hard && !change.graceSeconds;
}

std::string changeLimits(const QuotaChange& change, const char* what, QuotaOf& quota) {
  quota.soft = change.soft.value_or(quota.soft);
  quota.hard = change.hard.value_or(quota.hard);
  if (quota.hard == 0 || quota.hard >= quota.soft) return {};
  return std::string("the hard limit for ") + what + ", " + std::to_string(quota.hard) +
         ", would be below the soft limit, " + std::to_string(quota.soft);
}

}  // namespace

SetquotaRequest parseSetquota(int argc, char** argv) {
  SetquotaRequest request;
  request.times = asksForTimes(argc, argv);
  const auto paths = request.parse(argc, argv, setquotaOptions(request));
  if (request.hasStopped()) return request;
  const auto owners = std::ranges::count_if(request.given, [](const std::string& name) {
    return name == "user" || name == "group" || name == "projid";
  });
  if (owners != 1)
    request.error = "exactly one of -u, -g and -p must be specified";
  else if (changesNothing(request.bytes) && changesNothing(request.inodes))
    request.error = request.times ? "a grace period must be specified: -b or -i"
                                  : "a limit must be specified: -b, -B, -i or -I";
  else if (paths.size() != 1)
    request.error =
        request.times
            ? "-t takes exactly one PATH and no name or ID: grace periods apply to all IDs"
            : "exactly one PATH on the file system must be specified";
  else
    request.path = paths[0];
  return request;
}

std::string changeLimits(const SetquotaRequest& request, Quota& quota) {
  auto error = changeLimits(request.bytes, "bytes", quota.bytes);
  return error.empty() ? changeLimits(request.inodes, "inodes", quota.inodes) : error;
}

}  // namespace trainfs::tfs
