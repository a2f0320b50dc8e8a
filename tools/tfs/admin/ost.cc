// tfs ost: changes the state of one OST.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <string>
#include <vector>

#include "tfs/access/file_systems.h"
#include "tfs/access/mds_connection.h"
#include "tfs/cli/command.h"
#include "tfs/cli/ost_names.h"
#include "tfs/cli/plain_text.h"
#include "trainfs/base/values.h"
#include "trainfs/types.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kName = "ost";

constexpr option kLongOptions[] = {{"help", no_argument, nullptr, kLongHelp},
                                   {nullptr, 0, nullptr, 0}};

// Sends the request that `makeRequest` builds to the leader of MDT0. Returns the exit status.
template <typename MakeRequest>
int callAdmin(const Mount& mount, uint32_t index, const MakeRequest& makeRequest) {
  int error = 0;
  std::string message;
  auto call = [&](MdsConnection& connection, const MdsAddress& /*server*/) {
    try {
      auto opened = connection.call(connection.mds().ostAdminRequest());
      error = opened.getError();
      message = "only root may change the state of an OST";
      if (error != 0) return;
      auto request = makeRequest(opened.getAdmin());
      request.setIndex(index);
      auto reply = connection.callWithPatience(request);
      error = reply.getError();
      message = reply.getMessage().cStr();
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED || !connection.leads()) throw;
      error = EOPNOTSUPP;
      message = "the leading MDS is too old for this command; upgrade it";
    }
  };
  if (auto errors = askServers(mount, call, AskAs::kRoot); !errors.empty())
    return failure(kName, "cannot query the MDS: " + errors, ENOTCONN);
  return error == 0 ? 0 : failure(kName, printable(message), error);
}

int declareLost(const Mount& mount, uint32_t index) {
  const int error = callAdmin(mount, index, [](auto admin) { return admin.declareLostRequest(); });
  if (error != 0) return error;
  const auto text = fmt::format(
      "{0} is declared lost. Reads and writes of its data fail with EIO.\n"
      "  List its files:         tfs find {1} -type f -ost {2}\n"
      "  Use a new disk:         mkfs.trainfs --ost --replace --index={2} ...\n"
      "  If this was a mistake:  tfs ost found {2} {3}\n",
      targetLabel(mount.fsname, "OST", index),
      mount.point.empty() ? "MOUNTPOINT" : shellWord(mount.point), index, shellWord(mount.source));
  std::fputs(text.c_str(), stdout);
  return 0;
}

int declareFound(const Mount& mount, uint32_t index) {
  const auto before = askCluster(mount);
  const auto& lostTargets = before.config.lostTargets;
  const bool wasLost =
      !before.error.empty() ||
      std::ranges::find(lostTargets, index, &LostTarget::index) != lostTargets.end();
  const int error = callAdmin(mount, index, [](auto admin) { return admin.declareFoundRequest(); });
  if (error != 0) return error;
  std::printf("%s %s\n", targetLabel(mount.fsname, "OST", index).c_str(),
              wasLost ? "may serve again. When it does, run: tfs fsck --repair"
                      : "was not declared lost, so nothing has changed.");
  return 0;
}

struct Subcommand {
  const char* name;
  int (*run)(const Mount& mount, uint32_t index);
};
constexpr std::array<Subcommand, 2> kSubcommands = {
    {{"lost", declareLost}, {"found", declareFound}}};

int runOnOst(const Subcommand& subcommand, const std::string& word, const Mount& mount) {
  if (const auto index = parseUnsigned(word); index && *index < kSingleOstChains)
    return subcommand.run(mount, static_cast<uint32_t>(*index));
  std::vector<uint32_t> indexes;
  if (!parseOstNames(word, mount.fsname, indexes).empty() || indexes.size() != 1)
    return usageError(kName, fmt::format("'{}' is not one OST of {}; examples: 10, OST000a, "
                                         "{}-OST000a",
                                         printable(word), mount.fsname, mount.fsname));
  return subcommand.run(mount, indexes.front());
}

int run(int argc, char** argv) {
  OptionReader reader(argc, argv, ":h", kLongOptions);
  if (const int option = reader.next(); option != -1) {
    if (option == '?' || option == ':') return usageError(kName, reader.complaint(option));
    return std::fputs(kOst.help, stdout), 0;
  }
  const std::vector<std::string> words(argv + reader.firstPositional(), argv + argc);
  const auto* subcommand = std::ranges::find_if(kSubcommands, [&](const Subcommand& each) {
    return !words.empty() && words[0] == each.name;
  });
  if (subcommand == kSubcommands.end())
    return usageError(kName, "expected a subcommand: lost or found ('tfs osts' lists the OSTs)");
  if (words.size() < 2) return usageError(kName, "an OST must be specified");
  if (words.size() > 3) return usageError(kName, "too many arguments; specify one OST");
  return withOneSource(kName, {words.begin() + 2, words.end()},
                       [&](const Mount& mount) { return runOnOst(*subcommand, words[1], mount); });
}

constexpr const char* kHelp = R"(Usage: tfs ost lost OST [PATH|SOURCE]
       tfs ost found OST [PATH|SOURCE]
Changes the state of an OST. Requires root.

  lost        declare that the OST's data is gone for good: reads and writes of it fail with EIO
              instead of waiting, and its disk is refused; an OST that is serving cannot be lost
  found       revert 'lost' after a mistake, unless a new disk has replaced the OST

OST is an index (10) or a name (OST000a, trainfs-OST000a). PATH is any path on the file system.
SOURCE is a mount source, HOST[,HOST...]:/FSNAME. Both are optional if exactly one trainfs file
system is mounted.

  -h, --help             print this help

Examples:
  tfs ost lost 3 /mnt/trainfs
  tfs ost found trainfs-OST0003 mds1:/trainfs
)";

}  // namespace

const Command kOst = {kName, "declare an OST lost, or revert that", kHelp, run};

}  // namespace trainfs::tfs
