// tfs clients: lists the sessions of mounted clients, and evicts one.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/parallel.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

struct MdtSessions {
  uint32_t index = 0;
  Mount source;  // has the servers of this MDT
  std::vector<SessionStatus> sessions;
  bool hasKeys = false;  // the file system
};

// Reports the MDTs that do not respond, and sets `error` for them.
std::vector<MdtSessions> fetchSessions(const Mount& mount, int& error) {
  std::vector<MdtSessions> all;
  auto add = [&](uint32_t index, const Mount& source, const ClusterStatus& status) {
    if (status.error.empty())
      return all.push_back({index, source, status.sessions, status.authMode != auth::Mode::kOff});
    const auto name = targetLabel(mount.fsname, "MDT", index);
    error = failure(kClients.name, "cannot query " + name + ": " + status.error,
                    errnoOfFailure(status.error));
  };
  const auto first = askCluster(mount, kStatusSessions);
  add(0, mount, first);
  for (const auto& mdt : first.mdts) {
    if (mdt.index == 0) continue;
    Mount source = mount.withServers(mdt.replicas);
    source.mdt = mdt.index;
    add(mdt.index, source, askCluster(source, kStatusSessions));
  }
  return all;
}

// ---- list ----

const char* sessionState(const SessionStatus& session) {
  if (session.ending) return "ending";
  return session.connected ? "connected" : "disconnected";
}

nlohmann::json sessionJson(const MdtSessions& mdt, const SessionStatus& session) {
  return {{"fsname", mdt.source.fsname},
          {"mdt", targetLabel(mdt.source.fsname, "MDT", mdt.index)},
          {"session", std::to_string(session.id)},  // too large for many JSON parsers
          {"client", session.clientName},
          {"key", textOrNull(session.key)},
          {"state", sessionState(session)},
          {"idle", session.idle},
          {"silent_seconds", session.silentSeconds},
          {"open_files", session.openFiles},
          {"delegations", session.delegations}};
}

void printSessions(const MdtSessions& mdt) {
  constexpr const char* kRow = "{:<18} {:<12} {:>7} {:>6} {:>11}  {}{}\n";
  const auto keyCell = [&mdt](const std::string& name) {
    return mdt.hasKeys ? fmt::format("{:<16} ", name.empty() ? "-" : printable(name)) : "";
  };
  auto text = targetLabel(mdt.source.fsname, "MDT", mdt.index) + ":\n" +
              fmt::format(kRow, "SESSION", "STATE", "SILENT", "OPEN", "DELEGATIONS", keyCell("KEY"),
                          "CLIENT");
  for (const auto& session : mdt.sessions)
    text += fmt::format(kRow, session.id, sessionState(session),
                        session.idle ? "idle" : std::to_string(session.silentSeconds) + "s",
                        session.openFiles, session.delegations, keyCell(session.key),
                        printable(session.clientName));
  std::fputs(text.c_str(), stdout);
}

int listClients(const std::vector<std::string>& places, bool json) {
  auto all = nlohmann::json::array();
  const int result = forEachSource(kClients.name, places, [&](const Mount& mount) {
    int error = 0;
    for (const auto& mdt : fetchSessions(mount, error)) {
      if (!json) printSessions(mdt);
      for (const auto& session : mdt.sessions) all.push_back(sessionJson(mdt, session));
    }
    return error;
  });
  if (json) printJson(all);
  return result;
}

// ---- evict ----

bool isNamedBy(const SessionStatus& session, const std::string& word) {
  return parseUnsigned(word) == session.id || session.clientName == word ||
         session.clientName.starts_with(word + ":/");
}

int evict(const Mount& mount, const std::string& word) {
  int error = 0;
  const auto mdts = fetchSessions(mount, error);
  std::vector<std::pair<const Mount*, SessionStatus>> chosen;
  std::set<uint32_t> indexes;
  bool sharesMdt = false;
  std::set<std::string> names;
  for (const auto& mdt : mdts) {
    for (const auto& session : mdt.sessions) {
      if (!isNamedBy(session, word)) continue;
      chosen.emplace_back(&mdt.source, session);
      if (session.ending) continue;
      if (!indexes.insert(mdt.index).second) sharesMdt = true;
      names.insert(session.clientName);
    }
  }
  if (chosen.empty() && error == 0)
    return failure(kClients.name, "there is no client '" + word + "'; 'tfs clients' lists them",
                   ENOENT);
  // One client has one name, and with each MDT at most one session that is not ending.
  if (names.size() > 1 || sharesMdt)
    return failure(
        kClients.name,
        "'" + word + "' matches several clients; give HOST:MOUNTPOINT or a session number", EINVAL);
  for (const auto& [source, session] : chosen)
    std::printf("evicting session %s (%s); this waits until its lease has expired\n",
                std::to_string(session.id).c_str(), printable(session.clientName).c_str());
  const auto evictOne = [](const std::pair<const Mount*, SessionStatus>& each) {
    return reportError(kClients, evictSession(*each.first, each.second.id));
  };
  // The leases of all MDTs run out together.
  for (const int code : mapInParallel(chosen, evictOne, chosen.size()))
    if (error == 0) error = code;
  return error;
}

int runClients(int argc, char** argv) {
  bool json = false;
  auto [exitStatus, words] = readCommandLine(kClients, argc, argv, {{"json", 0, json}});
  if (exitStatus) return *exitStatus;
  const std::string verb = words.empty() ? "" : words[0];
  if (verb == "list") words.erase(words.begin());
  if (verb != "evict") return listClients(words, json);
  if (words.size() < 2) return usageError(kClients.name, "the client to evict must be specified");
  if (json) return usageError(kClients.name, "--json applies only to the list of clients");
  return withOneSource(kClients.name, {words.begin() + 2, words.end()},
                       [&](const Mount& mount) { return evict(mount, words[1]); });
}

constexpr const char* kClientsHelp = R"(Usage: tfs clients [list] [--json] [PATH|SOURCE]
       tfs clients evict CLIENT [PATH|SOURCE]
Lists the sessions of mounted clients, or evicts one client. A client has one session with each MDT
that it has used. If the file system has keys, the list names the key of each session. To restart
the client processes of this node, use 'tfs client'.

CLIENT is HOST:MOUNTPOINT, a HOST that has only one mount, or a session number. An evicted client
loses its locks and buffered writes. If it is still running, it reconnects. Eviction requires root,
or an admin key if the file system has keys.

      --json             print the list as JSON

Examples:
  tfs clients
  tfs clients evict node17 mds1:/trainfs
)";

}  // namespace

const Command kClients = {"clients", "list and evict mounted clients", kClientsHelp, runClients};

}  // namespace trainfs::tfs
