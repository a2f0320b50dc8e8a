#include "admin/services/auth_survey.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <set>
#include <thread>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"
#include "admin/cluster/parallel.h"
#include "admin/output/plain_text.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::tfs {
namespace {

constexpr kj::Duration kReplyTimeout = 5 * kj::SECONDS;
constexpr std::chrono::seconds kPolicyWaitMax{30};
constexpr std::chrono::milliseconds kPolicyPoll{200};
constexpr size_t kReplicasMax = 16;

struct Reply {
  ServerAuth server;
  std::vector<PeerAuth> peers;
  std::vector<HostPort> members;
};

void askOnce(const Mount& mount, Reply& reply) {
  ServerAuth& server = reply.server;
  auto io = kj::setupAsyncIo();
  MdsConnection connection(io, server.address, mount, AskAs::kRoot, kReplyTimeout);
  reply.members = connection.servers();
  server.leads = connection.leads();
  server.appliedIndex = connection.appliedIndex();
  const auto answer = connection.call(connection.mds().authStatusRequest());
  server.error = answer.getError() != 0 ? onlyAdminMay(mount, "list the keys in use") : "";
  const auto status = answer.getStatus();
  server.mode = static_cast<auth::Mode>(status.getMode());
  server.policyVersion = status.getPolicyVersion();
  server.key = status.getKey().cStr();
  server.keyFile = status.getKeyFile().cStr();
  for (const auto peer : status.getPeers())
    reply.peers.push_back({.kind = peer.getKind().cStr(),
                           .name = peer.getName().cStr(),
                           .host = peer.getHost().cStr(),
                           .key = peer.getKey().cStr(),
                           .keyId = peer.getKeyId(),
                           .generation = peer.getGeneration(),
                           .authority = peer.getAuthority()});
}

Reply askServer(const Mount& mount, const HostPort& address) {
  Reply reply{{.mdt = mount.mdt,
               .target = targetLabel(mount.fsname, "MDT", mount.mdt),
               .address = address}};
  // A server that has just got another key closes its connections.
  for (int attempt = 0; attempt < 2; ++attempt) {
    try {
      askOnce(mount, reply);
      break;
    } catch (const kj::Exception& exception) {
      reply.server.error = words(exception);
      if (exception.getType() != kj::Exception::Type::DISCONNECTED) break;
    }
  }
  return reply;
}

std::vector<Reply> askAll(const Mount& mount, std::vector<HostPort> addresses,
                          const std::vector<Reply>& known) {
  if (addresses.size() > kReplicasMax) addresses.resize(kReplicasMax);
  return mapInParallel(addresses, [&](const HostPort& address) {
    for (const Reply& reply : known) {
      // A leader lists itself first, perhaps under another name than the one it was reached by.
      const bool listsItself =
          reply.server.leads && !reply.members.empty() && reply.members.front() == address;
      if (reply.server.address == address || listsItself) return reply;
    }
    return askServer(mount, address);
  });
}

std::vector<Reply> askReplicasOf(const Mount& mount) {
  if (mount.servers.empty())
    return {{{.mdt = mount.mdt,
              .target = targetLabel(mount.fsname, "MDT", mount.mdt),
              .error = "MDT0000 does not know its address yet"}}};
  auto first = askAll(mount, mount.servers, {});
  const Reply& best = *std::ranges::max_element(first, {}, [](const Reply& each) {
    return std::tuple(each.server.error.empty(), !each.members.empty(), each.server.leads);
  });
  if (!best.server.error.empty()) return first;
  return best.members.empty() ? std::vector{best} : askAll(mount, best.members, first);
}

const char* defaultSuffixOf(const PeerAuth& peer) {
  if (peer.kind == "manager") return ".admin.key";
  return peer.kind == "client" ? ".key" : ".server.key";
}

}  // namespace

std::string PeerAuth::describe() const {
  std::string who = kind + " " + name;
  if (kind == "manager") who = name;
  if (kind == "oss") who = "OSS of " + name;
  if (kind == "mdt") who = "MDS of " + name;
  return who + (host.empty() ? " (not connected)" : " (" + host + ")");
}

std::string ServerAuth::describe() const {
  return address.host.empty() ? target : target + " at " + hostPortText(address);
}

std::vector<std::string> AuthSurvey::unreachable() const {
  std::vector<std::string> lines;
  if (!error.empty()) lines.push_back("the leader of MDT0000: " + error);
  for (const auto& server : servers)
    if (!server.error.empty()) lines.push_back(server.describe() + ": " + server.error);
  return lines;
}

std::vector<std::string> AuthSurvey::withoutKey(const std::string& fsname) const {
  std::vector<std::string> lines;
  for (const auto& server : servers)
    if (server.error.empty() && server.key.empty())
      lines.push_back(server.describe() + " looks for " + server.keyFile);
  // A connection between two MDSs lacks keys if either of them does.
  const bool mdsLacksKey = !lines.empty();
  for (const auto& peer : peers) {
    if (peer.keyId != 0 || (peer.isMds() && mdsLacksKey)) continue;
    if (peer.isMds())
      lines.push_back(peer.describe() + " has not reconnected with its key yet");
    else
      lines.push_back(peer.describe() + " looks for /etc/trainfs/" + fsname +
                      defaultSuffixOf(peer) + " by default");
  }
  return lines;
}

std::vector<std::string> AuthSurvey::peersThat(
    const std::function<bool(const PeerAuth&)>& match) const {
  std::vector<std::string> lines;
  for (const auto& peer : peers)
    if (peer.generation != 0 && match(peer))
      lines.push_back(peer.describe() + " uses generation " + std::to_string(peer.generation) +
                      " of the key '" + peer.key + "'");
  return lines;
}

AuthSurvey surveyAuth(const Mount& mount) {
  const auto status = askCluster(mount, kStatusOsts);
  AuthSurvey survey{.error = status.error};
  const auto mdts = mdtsOf(mount, status);
  std::set<PeerAuth> peers;
  for (auto& replies : mapInParallel(mdts, askReplicasOf, mdts.size())) {
    for (auto& reply : replies) {
      survey.servers.push_back(std::move(reply.server));
      peers.insert(reply.peers.begin(), reply.peers.end());
    }
  }
  survey.peers.assign(peers.begin(), peers.end());
  for (const auto& ost : status.osts)
    if (!ost.active && !isLost(status, ost))
      survey.downOsts.push_back(targetLabel(mount.fsname, "OST", ost.index));
  return survey;
}

AuthSurvey awaitPolicy(const Mount& mount, uint64_t version, AwaitAt where) {
  const auto deadline = std::chrono::steady_clock::now() + kPolicyWaitMax;
  for (uint64_t awaitedIndex = 0;; std::this_thread::sleep_for(kPolicyPoll)) {
    auto survey = surveyAuth(mount);
    if (isDenial(survey.error)) return survey;  // the policy has locked this command out
    // The replica that has acknowledged the change may no longer lead.
    const bool isFirst = awaitedIndex == 0;
    for (const auto& server : survey.servers)
      if (isFirst && server.mdt == 0) awaitedIndex = std::max(awaitedIndex, server.appliedIndex);
    const auto behind = std::ranges::find_if(survey.servers, [&](const ServerAuth& server) {
      if (!server.error.empty() || (server.mdt != 0 && where == AwaitAt::kMdt0)) return false;
      return server.policyVersion < version ||
             (server.mdt == 0 && server.appliedIndex < awaitedIndex);
    });
    if (behind == survey.servers.end() && survey.error.empty()) return survey;
    if (std::chrono::steady_clock::now() < deadline) continue;
    throw Failure(ETIMEDOUT,
                  "the change is stored, but " +
                      (survey.error.empty() ? behind->describe() + " has not applied it yet"
                                            : "MDT0000 does not reply: " + survey.error) +
                      "; check 'tfs auth status', and run this command again");
  }
}

void printSection(const std::string& heading, const std::vector<std::string>& lines) {
  if (!lines.empty()) std::printf("%s:\n", heading.c_str());
  for (const auto& line : lines) std::printf("  %s\n", printable(line).c_str());
}

}  // namespace trainfs::tfs
