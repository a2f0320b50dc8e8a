#include "mds/replica/raft/self_check.h"

#include <kj/debug.h>

#include <memory>
#include <string_view>
#include <vector>

#include "mds/replica/log/log_record.h"
#include "mds/replica/raft/consensus.h"
#include "mds/replica/raft/consensus_message.h"
#include "mds/state/model/command_record.h"
#include "mds/state/ops/state_machine.h"
#include "trainfs/base/codec.h"
#include "trainfs/base/exception_words.h"

namespace trainfs::mds {
namespace {

constexpr Consensus::Instant kSelfCheckTime{1};
constexpr uint64_t kSelfCheckSeed = 1;

LogEntry sampleEntry(const std::string& name) {
  const auto command = encodeCommand({.op = UnlinkOp{.parent = kRootInode, .name = name}});
  return {.term = kFirstPosition.term,
          .kind = LogEntry::Kind::kCommands,
          .bytes = std::make_shared<std::string>(packCommands({command}))};
}

// The step must have asked for exactly `expected` at `index`, and the log must give that back.
void requireReadBack(const Consensus::Effects& effects, uint64_t index, const LogEntry& expected) {
  KJ_REQUIRE(effects.append.size() == 1 && effects.append[0].bytes != nullptr,
             "an entry was not logged", index);
  const auto& entry = effects.append[0];
  const LogRecord record{.firstIndex = effects.firstIndex,
                         .entries = {{entry.term, entry.kind, *entry.bytes}}};
  const auto segment =
      std::string(kSegmentHeadBytes, '\0') + encodeLogRecord(record, kSelfCheckSeed);
  const auto read = LogRecordReader(segment, kSelfCheckSeed).next();
  const bool same = read && read->firstIndex == index && read->entries.size() == 1 &&
                    read->entries[0].kind == expected.kind &&
                    read->entries[0].bytes == *expected.bytes;
  KJ_REQUIRE(same, "an entry came back changed", index);
  for (auto command : commandsIn(entry)) {
    const bool decodes = encodeCommand(decodeCommand(command)) == command;
    KJ_REQUIRE(decodes, "a command came back changed", index);
  }
}

LogPrefix sampleStore(Members members) {
  return {
      .last = kFirstPosition, .members = std::move(members), .membersIndex = kFirstPosition.index};
}

void checkAsLeader() {
  Consensus leader({.self = 1, .address = "a"});
  leader.start(kSelfCheckTime, {.term = kFirstPosition.term}, sampleStore({{1, "a"}}),
               kFirstPosition.index + 1, {});
  const auto entry = sampleEntry("first");
  const uint64_t index = leader.lastIndex() + 1;
  const auto effects = leader.submit(kSelfCheckTime, entry.kind, entry.bytes);
  KJ_REQUIRE(effects.has_value(), "a single replica did not become the leader");
  requireReadBack(*effects, index, entry);
}

// The second message repeats the entry of the first, so the follower must log only its end.
void checkAsFollower() {
  const auto store = sampleStore({{1, "a"}, {2, "b"}});
  Consensus follower({.self = 2, .address = "b"});
  follower.start(kSelfCheckTime, {.term = kFirstPosition.term}, store, kFirstPosition.index + 1,
                 {});
  std::vector<LogEntry> entries;
  for (const char* name : {"first", "second"}) {
    entries.push_back(sampleEntry(name));
    raft_message message{.type = RAFT_APPEND_ENTRIES};
    message.append_entries = {.term = kFirstPosition.term,
                              .prev_log_index = kFirstPosition.index,
                              .prev_log_term = kFirstPosition.term,
                              .n_entries = static_cast<unsigned>(entries.size())};
    const auto effects =
        follower.receive(kSelfCheckTime, store.members[0], encodeMessage(message, store), entries);
    KJ_REQUIRE(effects.has_value(), "a follower rejected a valid message");
    requireReadBack(*effects, kFirstPosition.index + entries.size(), entries.back());
  }
}

// The log and the store contain libraft's encoding of the replica list (docs/formats/mdt.md).
void checkReplicaList() {
  const std::string address = "mds:1";  // makes the length a multiple of 8, so there is no padding
  const auto expected = Writer().put(uint8_t{1}).put(uint64_t{1}).put(uint64_t{7}).take() +
                        address + std::string("\0\1", 2);
  const bool same = encodeMembers({{7, address, Member::Role::kVoter}}) == expected;
  KJ_REQUIRE(same, "the replica list has a different encoding");
}

}  // namespace

std::string checkLogRoundTrip() {
  try {
    checkAsLeader();
    checkAsFollower();
    checkReplicaList();
    return {};
  } catch (const kj::Exception& exception) {
    return "the MDS cannot read back what it logs through the loaded libraft (" + words(exception) +
           "); install libraft 0.22.1";
  }
}

}  // namespace trainfs::mds
