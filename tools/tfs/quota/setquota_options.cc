#include "tfs/quota/setquota_options.h"

#include <string_view>

#include "admin/output/durations.h"
#include "admin/output/sizes.h"
#include "tfs/cli/command.h"

namespace trainfs::tfs {
namespace {

constexpr int kLongDeleteLimits = 1000;

constexpr option kLimitOptions[] = {{"user", required_argument, nullptr, 'u'},
                                    {"group", required_argument, nullptr, 'g'},
                                    {"projid", required_argument, nullptr, 'p'},
                                    {"block-softlimit", required_argument, nullptr, 'b'},
                                    {"block-hardlimit", required_argument, nullptr, 'B'},
                                    {"inode-softlimit", required_argument, nullptr, 'i'},
                                    {"inode-hardlimit", required_argument, nullptr, 'I'},
                                    {"delete", no_argument, nullptr, kLongDeleteLimits},
                                    {"help", no_argument, nullptr, 'h'},
                                    {nullptr, 0, nullptr, 0}};
constexpr option kGraceOptions[] = {{"times", no_argument, nullptr, 't'},
                                    {"user", no_argument, nullptr, 'u'},
                                    {"group", no_argument, nullptr, 'g'},
                                    {"projid", no_argument, nullptr, 'p'},
                                    {"block-grace", required_argument, nullptr, 'b'},
                                    {"inode-grace", required_argument, nullptr, 'i'},
                                    {"help", no_argument, nullptr, 'h'},
                                    {nullptr, 0, nullptr, 0}};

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
  uint64_t bytes = 0;
  if (!parseBytes(text + "k", bytes) && !parseBytes(text, bytes))
    return "invalid limit '" + text + "': expected a number of KiB or a size such as 10G";
  limit = bytes;
  return {};
}

std::string takeInodes(const std::string& text, std::optional<uint64_t>& limit) {
  uint64_t inodes = 0;
  if (!parseBytes(text, inodes))
    return "invalid limit '" + text + "': expected a number of inodes, such as 5000 or 10k";
  limit = inodes;
  return {};
}

std::string takeGrace(const std::string& text, std::optional<uint64_t>& grace) {
  uint64_t seconds = 0;
  if (!parseDuration(text, seconds) || seconds > UINT32_MAX)
    return "invalid time '" + text + "': expected seconds or a duration such as 1w2d3h4m5s";
  grace = seconds;
  return {};
}

std::string takeOwner(QuotaKind kind, const OptionReader& reader, SetquotaRequest& request) {
  request.owner.kind = kind;
  if (request.times) return {};
  std::string name = reader.argument();
  auto id = parseOwnerId(kind, name);
  if (!id) return std::string("unknown ") + kindName(kind) + " '" + name + "'";
  if (*id == 0) return std::string(kindName(kind)) + " 0 cannot have limits";
  request.owner.id = *id;
  return {};
}

std::string takeSetquotaOption(int option, const OptionReader& reader, SetquotaRequest& request) {
  std::string value = reader.argument();
  switch (option) {
    case 'u':
      return takeOwner(QuotaKind::kUser, reader, request);
    case 'g':
      return takeOwner(QuotaKind::kGroup, reader, request);
    case 'p':
      return takeOwner(QuotaKind::kProject, reader, request);
    case 'b':
      return request.times ? takeGrace(value, request.bytes.graceSeconds)
                           : takeBytes(value, request.bytes.soft);
    case 'i':
      return request.times ? takeGrace(value, request.inodes.graceSeconds)
                           : takeInodes(value, request.inodes.soft);
    case 'B':
      return takeBytes(value, request.bytes.hard);
    case 'I':
      return takeInodes(value, request.inodes.hard);
    case kLongDeleteLimits:
      request.bytes.soft = request.bytes.hard = request.inodes.soft = request.inodes.hard = 0;
      return {};
    default:
      request.help = option == 'h';
      return {};
  }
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
  OptionReader reader(argc, argv, request.times ? ":tugpb:i:h" : ":u:g:p:b:B:i:I:h",
                      request.times ? kGraceOptions : kLimitOptions);
  int owners = 0;
  for (int option; (option = reader.next()) != -1;) {
    bool wrong = option == '?' || option == ':';
    request.error = wrong ? reader.complaint(option) : takeSetquotaOption(option, reader, request);
    if (request.help || !request.error.empty()) return request;
    owners += option == 'u' || option == 'g' || option == 'p';
  }
  if (owners != 1)
    request.error = "exactly one of -u, -g and -p must be specified";
  else if (changesNothing(request.bytes) && changesNothing(request.inodes))
    request.error = request.times ? "a grace period must be specified: -b or -i"
                                  : "a limit must be specified: -b, -B, -i or -I";
  else if (argc - reader.firstPositional() != 1)
    request.error =
        request.times
            ? "-t takes exactly one PATH and no name or ID: grace periods apply to all IDs"
            : "exactly one PATH on the file system must be specified";
  else
    request.path = argv[reader.firstPositional()];
  return request;
}

std::string changeLimits(const SetquotaRequest& request, Quota& quota) {
  auto error = changeLimits(request.bytes, "bytes", quota.bytes);
  return error.empty() ? changeLimits(request.inodes, "inodes", quota.inodes) : error;
}

}  // namespace trainfs::tfs
