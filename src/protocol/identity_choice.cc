#include "protocol/identity_choice.h"

#include <algorithm>
#include <map>
#include <set>

namespace trainfs {
namespace {

// What the servers of one file system say together.
struct Candidate {
  FileSystemId identity{.unused = true};
  std::set<std::string> addresses, members;
};

bool listsAllOf(const Candidate& group, const Candidate& other) {
  return std::ranges::includes(group.members, other.addresses);
}

// True if `other` is evidently the result of a mistake: it cannot hold file data, or it runs at the
// addresses of the first one's replicas.
bool prevails(const Candidate& one, const Candidate& other) {
  if (one.identity.unused != other.identity.unused) return other.identity.unused;
  return listsAllOf(one, other) && !listsAllOf(other, one);
}

}  // namespace

IdentityChoice chooseIdentity(const std::vector<ServerIdentity>& servers) {
  std::map<std::string, Candidate> candidates;
  for (const auto& server : servers) {
    if (server.identity.uuid.empty()) continue;
    auto& candidate = candidates[server.identity.uuid];
    auto& identity = candidate.identity;
    identity.uuid = server.identity.uuid;
    identity.generation = std::max(identity.generation, server.identity.generation);
    identity.unused = identity.unused && server.identity.unused;
    candidate.addresses.insert(server.address);
    candidate.members.insert(server.members.begin(), server.members.end());
  }
  std::string list;
  for (const auto& entry : candidates) {
    const auto isBeaten = [&](const auto& other) {
      return other.first == entry.first || prevails(entry.second, other.second);
    };
    if (std::ranges::all_of(candidates, isBeaten)) return {entry.second.identity, {}};
    list +=
        (list.empty() ? "" : ", ") + *entry.second.addresses.begin() + " has UUID " + entry.first;
  }
  if (list.empty()) return {};
  return {{},
          "the source lists servers of different file systems with the same name (" + list +
              "); list only the servers of one"};
}

}  // namespace trainfs
