#include "mds/replica/raft/consensus_message.h"

#include <kj/debug.h>

#include <algorithm>

#include "mds/replica/raft/consensus.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kMessageVersion = 1;
constexpr size_t kMembersMax = 256, kMembersBytesMax = 64 * 1024;

// Calls `field` with each number of the message that crosses the wire.
template <typename Message, typename Field>
void forEachField(Message& message, Field field) {
  switch (message.type) {
    case RAFT_APPEND_ENTRIES: {
      auto& args = message.append_entries;
      return field(args.version), field(args.term), field(args.prev_log_index),
             field(args.prev_log_term), field(args.leader_commit), field(args.n_entries);
    }
    case RAFT_APPEND_ENTRIES_RESULT: {
      auto& result = message.append_entries_result;
      return field(result.version), field(result.term), field(result.rejected),
             field(result.last_log_index);
    }
    case RAFT_REQUEST_VOTE: {
      auto& args = message.request_vote;
      return field(args.version), field(args.term), field(args.candidate_id),
             field(args.last_log_index), field(args.last_log_term), field(args.disrupt_leader),
             field(args.pre_vote);
    }
    case RAFT_REQUEST_VOTE_RESULT: {
      auto& result = message.request_vote_result;
      return field(result.version), field(result.term), field(result.vote_granted),
             field(result.pre_vote);
    }
    case RAFT_INSTALL_SNAPSHOT: {
      auto& args = message.install_snapshot;
      return field(args.version), field(args.term), field(args.last_index), field(args.last_term),
             field(args.conf_index);
    }
    case RAFT_TIMEOUT_NOW: {
      auto& args = message.timeout_now;
      return field(args.version), field(args.term), field(args.last_log_index),
             field(args.last_log_term);
    }
  }
}

bool isSound(const raft_message& message) {
  auto position = [](uint64_t index, uint64_t term) { return (index == 0) == (term == 0); };
  switch (message.type) {
    case RAFT_APPEND_ENTRIES: {
      auto& args = message.append_entries;
      return args.term != 0 && position(args.prev_log_index, args.prev_log_term) &&
             args.prev_log_term <= args.term;
    }
    case RAFT_APPEND_ENTRIES_RESULT:
      return message.append_entries_result.term != 0;
    case RAFT_REQUEST_VOTE: {
      auto& args = message.request_vote;
      return args.term != 0 && position(args.last_log_index, args.last_log_term) &&
             args.last_log_term <= args.term;
    }
    case RAFT_REQUEST_VOTE_RESULT:
      return message.request_vote_result.term != 0;
    case RAFT_INSTALL_SNAPSHOT: {
      auto& args = message.install_snapshot;
      return args.last_index != 0 && args.last_term != 0 && args.last_term <= args.term;
    }
    case RAFT_TIMEOUT_NOW: {
      auto& args = message.timeout_now;
      return args.term != 0 && args.last_log_index != 0 && args.last_log_term != 0;
    }
  }
  return false;
}

}  // namespace

std::string encodeMessage(const raft_message& message, const LogPrefix& snapshot) {
  Writer writer;
  writer.put(kMessageVersion).put(static_cast<uint8_t>(message.type));
  forEachField(message, [&](auto field) { writer.put(static_cast<uint64_t>(field)); });
  if (message.type == RAFT_INSTALL_SNAPSHOT) writer.putString(encodeMembers(snapshot.members));
  return writer.take();
}

std::optional<raft_message> decodeMessage(std::string_view bytes, LogPrefix& snapshot) {
  Reader reader(bytes);
  if (reader.get<uint8_t>() != kMessageVersion) return std::nullopt;
  auto type = reader.get<uint8_t>();
  if (type < RAFT_APPEND_ENTRIES || type > RAFT_TIMEOUT_NOW) return std::nullopt;
  raft_message message{};
  message.type = static_cast<raft_message_type>(type);
  bool inRange = true;
  forEachField(message, [&](auto& field) {
    auto value = reader.get<uint64_t>();
    field = static_cast<std::decay_t<decltype(field)>>(value);
    inRange &= static_cast<uint64_t>(field) == value;
  });
  if (message.type == RAFT_INSTALL_SNAPSHOT) {
    auto& args = message.install_snapshot;
    snapshot = {.last = {args.last_index, args.last_term}, .membersIndex = args.conf_index};
    auto failure = kj::runCatchingExceptions(
        [&] { snapshot.members = decodeMembers(reader.getString(kMembersBytesMax)); });
    if (failure != nullptr) return std::nullopt;
  }
  if (!reader.finished() || !inRange || !isSound(message)) return std::nullopt;
  return message;
}

std::string withFewerEntries(std::string_view head, size_t entries) {
  LogPrefix none;
  auto message = decodeMessage(head, none);
  KJ_REQUIRE(message.has_value() && message->type == RAFT_APPEND_ENTRIES &&
             entries <= message->append_entries.n_entries);
  message->append_entries.n_entries = static_cast<unsigned>(entries);
  return encodeMessage(*message, none);
}

// A refusal in a term that has no election.
const std::string& idleHead() {
  static const std::string head = encodeMessage(
      {.type = RAFT_REQUEST_VOTE_RESULT,
       .request_vote_result = {.version = 2, .term = 1, .vote_granted = false, .pre_vote = true}},
      {});
  return head;
}

std::optional<Ballot> ballotOf(std::string_view head) {
  LogPrefix none;
  const auto message = decodeMessage(head, none);
  if (message && message->type == RAFT_REQUEST_VOTE_RESULT) return Ballot{};
  if (!message || message->type != RAFT_REQUEST_VOTE) return std::nullopt;
  const auto& request = message->request_vote;
  return Ballot{LogPosition{request.last_log_index, request.last_log_term}};
}

uint64_t leaderIndexOf(std::string_view head) {
  LogPrefix none;
  const auto message = decodeMessage(head, none);
  if (!message || message->type != RAFT_APPEND_ENTRIES) return 0;
  const auto& args = message->append_entries;
  return std::max(args.prev_log_index + args.n_entries, args.leader_commit);
}

raft_configuration toLibrary(const Members& members) {
  raft_configuration configuration;
  raft_configuration_init(&configuration);
  for (auto& member : members) {
    int failure = raft_configuration_add(&configuration, member.id, member.address.c_str(),
                                         static_cast<int>(member.role));
    if (failure != 0) raft_configuration_close(&configuration);
    KJ_REQUIRE(failure == 0, "invalid replica list for this MDT", raft_strerror(failure), member.id,
               member.address);
  }
  return configuration;
}

Members fromLibrary(const raft_configuration& configuration) {
  Members members;
  for (unsigned i = 0; i < configuration.n; ++i) {
    auto& server = configuration.servers[i];
    members.push_back({server.id, server.address, static_cast<Member::Role>(server.role)});
  }
  return members;
}

std::string encodeMembers(const Members& members) {
  auto configuration = toLibrary(members);
  raft_buffer buffer{};
  int failure = raft_configuration_encode(&configuration, &buffer);
  raft_configuration_close(&configuration);
  KJ_REQUIRE(failure == 0, "cannot encode the replica list", raft_strerror(failure));
  std::string bytes(static_cast<char*>(buffer.base), buffer.len);
  raft_free(buffer.base);
  return bytes;
}

// The library reads on behind the end of damaged ones, so that it gets only what it has written.
Members decodeMembers(std::string_view bytes) {
  Reader reader(bytes);
  reader.get<uint8_t>();  // the library's version
  auto count = reader.get<uint64_t>();
  Members members;
  for (uint64_t i = 0; i < count && i < kMembersMax && reader.ok(); ++i) {
    Member member{.id = reader.get<uint64_t>()};
    while (char letter = reader.get<char>()) member.address += letter;
    member.role = static_cast<Member::Role>(reader.get<uint8_t>());
    members.push_back(std::move(member));
  }
  KJ_REQUIRE(reader.ok() && !members.empty() && encodeMembers(members) == bytes,
             "corrupt replica list");
  return members;
}

}  // namespace trainfs::mds
