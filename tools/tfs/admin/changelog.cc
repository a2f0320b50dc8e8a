// tfs changelog, changelog_register, changelog_deregister, changelog_clear.
#include "admin/services/changelog_client.h"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <functional>
#include <nlohmann/json.hpp>
#include <thread>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mount_attributes.h"
#include "admin/cluster/mounts.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/access/sources.h"
#include "tfs/admin/changelog_format.h"
#include "tfs/cli/command_line.h"

namespace trainfs::tfs {
namespace {

// Between looks for new records.
constexpr std::chrono::milliseconds kFollowPause{500};

// "trainfs-MDT0000", as Lustre names them; false: not of that form.
bool parseMdtName(const std::string& name, std::string& fsname, uint16_t& index) {
  auto dash = name.rfind("-MDT");
  if (dash == name.npos || name.size() != dash + 8) return false;
  const char* end = name.data() + name.size();
  fsname = name.substr(0, dash);
  return std::from_chars(end - 4, end, index, 16).ptr == end;
}

// Only MDT0 knows the servers of the others.
int findServersOfMdt(const Command& command, const Mount& mount, ChangelogMdt& mdt) {
  mdt.name = targetLabel(mount.fsname, "MDT", mdt.index);
  mdt.mount = mount;
  if (mdt.index == 0) return 0;
  const auto [error, mdts] = askMdts(mount);
  if (!error.empty()) return reportError(command, noReply(error));
  const auto found = std::ranges::find(mdts, mdt.index, &Mount::mdt);
  if (found == mdts.end()) return failure(command.name, "there is no " + mdt.name, ENODEV);
  mdt.mount = *found;
  return 0;
}

// By its name, or as the first of the file system that a path lies on or a source names. ENODEV:
// not mounted here.
int findMdt(const Command& command, const std::string& word, ChangelogMdt& mdt) {
  std::string fsname;
  if (isSource(word)) {
    uint16_t index = 0;
    const bool namesMdt = parseMdtName(word, fsname, index);
    mdt.index = namesMdt ? index : 0;
    return withOneSource(command.name, {namesMdt ? fsname : word},
                         [&](const Mount& mount) { return findServersOfMdt(command, mount, mdt); });
  }
  auto mounts = trainfsMounts();
  if (parseMdtName(word, fsname, mdt.index)) {
    std::erase_if(mounts, [&](const Mount& mount) { return mount.fsname != fsname; });
    if (mounts.empty())
      return failure(
          command.name,
          "the file system of " + word + " is not mounted here; name it as HOST:/" + word, ENODEV);
    const Mount first = withPresentServers(mounts.front());
    for (size_t i = 1; i < mounts.size(); ++i)
      if (!isSameFileSystem(mounts[0], mounts[i]) &&
          !isSameFileSystem(first, withPresentServers(mounts[i])))
        return usageError(command.name, "the mounts at " + first.point + " and " + mounts[i].point +
                                            " are different file systems named " + fsname +
                                            "; name the MDT as HOST:/" + word);
    return findServersOfMdt(command, first, mdt);
  }
  const Mount* mount = mountOf(mounts, word);
  if (mount == nullptr)
    return failure(
        command.name,
        "'" + word + "' is neither an MDT name (such as trainfs-MDT0000) nor a path on trainfs",
        ENODEV);
  mdt.mount = withPresentServers(*mount);
  mdt.name = targetLabel(mount->fsname, "MDT", 0);
  return 0;
}

bool parseIndex(const std::string& text, uint64_t& number) {
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size() && !text.empty();
}

// "cl1", as registration says it.
bool parseUser(const std::string& text, uint32_t& user) {
  uint64_t number = 0;
  if (text.rfind("cl", 0) != 0 || !parseIndex(text.substr(2), number)) return false;
  user = static_cast<uint32_t>(number);
  return number != 0 && number == user;
}

// ---- changelog ----

struct Reading {
  bool follow = false, users = false, json = false;
  uint64_t first = 0, last = UINT64_MAX;
};

void printChange(const Change& change, bool json) {
  auto line = json ? jsonLine(changeJson(change)) : listedName(changeLine(change));
  std::printf("%s\n", line.c_str());
}

int readAll(const ChangelogMdt& mdt, Reading reading) {
  bool complained = false;
  for (;;) {
    auto answer = readChanges(mdt, reading.first);
    const std::string& reasons = answer.error.reasons;
    if (answer.error && (!reading.follow || reasons.empty() || isDenial(reasons)))
      return reportError(kChangelog, answer.error);
    if (answer.error && !complained)
      warning(kChangelog.name, mdt.name + ": waiting for the MDS: " + reasons);
    complained = !reasons.empty();
    for (auto& change : answer.changes) {
      if (change.index > reading.last) return 0;
      printChange(change, reading.json);
      reading.first = change.index + 1;
    }
    // Whoever read our output is gone, which a pause would hide.
    if (std::fflush(stdout) != 0) return errno;
    if (reading.first > reading.last) return 0;
    if (!answer.changes.empty()) continue;
    if (!reading.follow) return 0;
    std::this_thread::sleep_for(kFollowPause);
  }
}

int printUsers(const ChangelogMdt& mdt, bool json) {
  auto answer = listUsers(mdt);
  if (answer.error) return reportError(kChangelog, answer.error);
  if (json) {
    nlohmann::json users = nlohmann::json::array();
    for (auto& user : answer.users)
      users.push_back({{"id", "cl" + std::to_string(user.id)},
                       {"name", user.name},
                       {"index", user.cleared},
                       {"idle_seconds", user.idleSeconds}});
    printJson({{"current_index", answer.last}, {"users", users}});
    return 0;
  }
  std::printf("current index: %ju\n%-5s index (idle seconds)\n", uintmax_t{answer.last}, "ID");
  for (auto& user : answer.users) {
    auto id = "cl" + std::to_string(user.id) + (user.name.empty() ? "" : "-" + user.name);
    std::printf("%-5s %ju (%ju)\n", listedName(id).c_str(), uintmax_t{user.cleared},
                uintmax_t{user.idleSeconds});
  }
  return 0;
}

int runChangelog(int argc, char** argv) {
  Reading reading;
  const OptionTable table = {
      {"follow", 'f', reading.follow}, {"users", 'u', reading.users}, {"json", 0, reading.json}};
  auto [exitStatus, words] = readCommandLine(kChangelog, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (words.empty() || words.size() > 3)
    return usageError(kChangelog.name, "expected MDT [START [END]]");
  if ((words.size() > 1 && !parseIndex(words[1], reading.first)) ||
      (words.size() > 2 && !parseIndex(words[2], reading.last)))
    return usageError(kChangelog.name, "START and END must be record indexes");
  if (reading.last == 0) reading.last = UINT64_MAX;  // as lfs
  ChangelogMdt mdt;
  if (int code = findMdt(kChangelog, words[0], mdt)) return code;
  return reading.users ? printUsers(mdt, reading.json) : readAll(mdt, reading);
}

// ---- users ----

int runRegister(int argc, char** argv) {
  std::string name;
  bool nameOnly = false, json = false;
  const OptionTable table = {{"user", 'u', name}, {"nameonly", 'n', nameOnly}, {"json", 0, json}};
  auto [exitStatus, words] = readCommandLine(kChangelogRegister, argc, argv, table);
  if (exitStatus) return *exitStatus;
  if (words.size() != 1)
    return usageError(kChangelogRegister.name, "exactly one MDT must be specified");
  ChangelogMdt mdt;
  if (int code = findMdt(kChangelogRegister, words[0], mdt)) return code;
  auto answer = registerUser(mdt, name);
  if (answer.error) return reportError(kChangelogRegister, answer.error);
  if (json)
    printJsonLine({{"mdt", mdt.name}, {"id", "cl" + std::to_string(answer.user)}, {"name", name}});
  else if (nameOnly)
    std::printf("cl%u\n", answer.user);
  else
    std::printf("%s: Registered changelog userid 'cl%u'\n", mdt.name.c_str(), answer.user);
  return 0;
}

// A command without options: MDT, USER, and what else `wanted` names.
int forUser(
    const Command& command, int argc, char** argv, const std::string& wanted, size_t count,
    const std::function<int(const ChangelogMdt&, uint32_t, const std::vector<std::string>&)>& run) {
  auto [exitStatus, words] = readCommandLine(command, argc, argv, {});
  if (exitStatus) return *exitStatus;
  uint32_t user = 0;
  if (words.size() != count || !parseUser(words[1], user))
    return usageError(command.name, wanted + " must be specified; USER is an ID such as cl1");
  ChangelogMdt mdt;
  if (int code = findMdt(command, words[0], mdt)) return code;
  return run(mdt, user, words);
}

int runDeregister(int argc, char** argv) {
  auto deregister = [](const ChangelogMdt& mdt, uint32_t user,
                       const std::vector<std::string>& words) {
    if (int code = reportError(kChangelogDeregister, deregisterUser(mdt, user))) return code;
    std::printf("%s: Deregistered changelog user '%s'\n", mdt.name.c_str(), words[1].c_str());
    return 0;
  };
  return forUser(kChangelogDeregister, argc, argv, "MDT USER", 2, deregister);
}

int runClear(int argc, char** argv) {
  auto clear = [](const ChangelogMdt& mdt, uint32_t user, const std::vector<std::string>& words) {
    uint64_t upTo = 0;
    if (!parseIndex(words[2], upTo))
      return usageError(kChangelogClear.name, "END must be a record index or 0");
    return reportError(kChangelogClear,
                       upTo == 0 ? clearAllChanges(mdt, user) : clearChanges(mdt, user, upTo));
  };
  return forUser(kChangelogClear, argc, argv, "MDT USER END", 3, clear);
}

}  // namespace

const Command kChangelog = {"changelog", "print the changelog of an MDT",
                            R"(Usage: tfs changelog [-f] [--json] MDT [START [END]]
       tfs changelog --users [--json] MDT
Prints the changelog of MDT, one record per line, from index START (default: the oldest) to END
(default: the newest). The MDS records changes only while a changelog user is registered: see
changelog_register. A user must clear the records that it has processed, or the MDS eventually
deregisters it.

MDT is a name such as trainfs-MDT0000, or a path, which selects the first MDT of its file system.
Without a mount, write HOST[,HOST...]:/trainfs-MDT0000, or HOST[,HOST...]:/trainfs for the first.

  -f, --follow           wait for new records until interrupted
  -u, --users            list the registered users and the last record that each has cleared
      --json             print one JSON object per record, one per line

Fields: index, type, time and date (UTC), flags (0x1: the last link was removed), t=[target FID],
ef=extra flags, u=UID:GID of the caller, x=extended attribute, p=[parent FID] name. A rename adds
s=[FID of the renamed file] sp=[old parent FID] old name, and its t= is the replaced file.
Types: CREAT MKDIR HLINK SLINK MKNOD UNLNK RMDIR RENME CLOSE (after a write) LYOUT TRUNC SATTR
XATTR MTIME.

Examples:
  tfs changelog trainfs-MDT0000
  tfs changelog --follow --json trainfs-MDT0000 1200 | my-indexer
)",
                            runChangelog};

const Command kChangelogRegister = {"changelog_register", "register a changelog user",
                                    R"(Usage: tfs changelog_register [-n | --json] [-u NAME] MDT
Registers a changelog user on MDT and prints its ID, such as cl1. From then on the MDS records
every change, and keeps each record until all users have cleared it.

  -u, --user NAME        a unique name to show in the list of users
  -n, --nameonly         print only the ID
      --json             print JSON: mdt, id, name

Example:
  id=$(tfs changelog_register -n -u my-indexer trainfs-MDT0000)
)",
                                    runRegister};

const Command kChangelogDeregister = {"changelog_deregister", "deregister a changelog user",
                                      R"(Usage: tfs changelog_deregister MDT USER
Deregisters the changelog user USER. The MDS deletes the records that all other users have
cleared. It stops recording changes when the last user is deregistered.

      --help             print this help

Example:
  tfs changelog_deregister trainfs-MDT0000 cl1
)",
                                      runDeregister};

const Command kChangelogClear = {"changelog_clear", "mark changelog records as processed",
                                 R"(Usage: tfs changelog_clear MDT USER END
Marks the records up to and including index END as processed by USER. An END of 0 means the newest
record. The MDS deletes a record once every user has cleared it.

      --help             print this help

Example:
  tfs changelog_clear trainfs-MDT0000 cl1 1199
)",
                                 runClear};

}  // namespace trainfs::tfs
