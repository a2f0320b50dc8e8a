// The queries of Consensus, which take no step.
#include <algorithm>

#include "mds/replica/raft/consensus.h"
#include "mds/replica/raft/consensus_message.h"
#include "mds/replica/raft/raft_trail.h"

namespace trainfs::mds {

bool Consensus::isLeader() const {
  return state().state == RAFT_LEADER;
}

std::optional<Member> Consensus::leader() const {
  raft_id id = 0;
  const char* address = nullptr;
  raft_leader(&state(), &id, &address);
  if (id == 0) return std::nullopt;
  return Member{.id = id, .address = address};
}

Vote Consensus::vote() const {
  return {.term = raft_current_term(&state()), .votedFor = raft_voted_for(&state())};
}

Members Consensus::members() const {
  return fromLibrary(state().configuration);
}

size_t Consensus::voters() const {
  auto& configuration = state().configuration;
  return std::count_if(configuration.servers, configuration.servers + configuration.n,
                       [](auto& server) { return server.role == RAFT_VOTER; });
}

std::vector<ReplicaId> Consensus::voterIds() const {
  auto& configuration = state().configuration;
  std::vector<ReplicaId> ids;
  ids.reserve(configuration.n);
  for (unsigned i = 0; i < configuration.n; ++i)
    if (configuration.servers[i].role == RAFT_VOTER) ids.push_back(configuration.servers[i].id);
  return ids;
}

uint64_t Consensus::lastIndex() const {
  return raft_last_index(&state());
}

uint64_t Consensus::committedIndex() const {
  return raft_commit_index(&state());
}

Consensus::Instant Consensus::timeoutAt() const {
  return Instant(raft_timeout(&state()));
}

bool Consensus::isTransferring() const {
  return raft_transferee(&state()) != 0;
}

uint64_t Consensus::matchIndex(ReplicaId replica) const {
  raft_index index = 0;
  return raft_match_index(&state(), replica, &index) == 0 ? index : 0;
}

std::vector<ReplicaId> Consensus::followerIds() const {
  const auto& configuration = state().configuration;
  std::vector<ReplicaId> ids;
  for (unsigned i = 0; i < configuration.n; ++i) {
    const auto& server = configuration.servers[i];
    if (server.id != state().id && server.role != RAFT_SPARE) ids.push_back(server.id);
  }
  return ids;
}

uint64_t Consensus::termOf(uint64_t index) const {
  return trailTermOf(state().trail, index);
}

// libraft would lower a follower's commit index to the end of a message that has a higher one.
std::string Consensus::appendHead(uint64_t after, size_t entries) const {
  raft_message message{.type = RAFT_APPEND_ENTRIES, .append_entries = {}};
  auto& args = message.append_entries;
  args.term = vote().term;
  args.prev_log_index = after;
  args.prev_log_term = termOf(after);
  args.leader_commit = std::min(committedIndex(), after + entries);
  args.n_entries = static_cast<unsigned>(entries);
  return encodeMessage(message, {});
}

}  // namespace trainfs::mds
