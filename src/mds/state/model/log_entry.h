// What the replicas of an MDT agree on: entries of one log, and who they are. Plain values.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace trainfs::mds {

using ReplicaId = uint64_t;  // of one copy of an MDT; never 0, never given twice

struct Member {
  enum class Role : uint8_t {
    kStandby,  // has the log, and no vote
    kVoter,
    kSpare,  // neither
  };
  ReplicaId id = 0;
  std::string address;  // HOST:PORT
  Role role = Role::kVoter;
  friend bool operator==(const Member&, const Member&) = default;
};
using Members = std::vector<Member>;

struct LogEntry {
  enum class Kind : uint8_t {
    kCommands = 1,  // applied together, in one transaction
    kBarrier,       // nothing: the first one of a new leader
    kMembers,       // encodeMembers()
  };
  uint64_t term = 0;  // of the leader that made it
  Kind kind = Kind::kCommands;
  std::shared_ptr<const std::string> bytes;  // null: none
};

// A batch as its entry has it: the length (32 bits) and the bytes of each command.
std::string packCommands(const std::vector<std::string_view>& commands);
// Views into the entry; none if it is of another kind. Throws kj::Exception when damaged.
std::vector<std::string_view> commandsIn(const LogEntry& entry);

struct LogPosition {
  uint64_t index = 0, term = 0;  // 0: before the first entry
  friend bool operator==(const LogPosition&, const LogPosition&) = default;
};

// A store that has applied all up to a position.
struct LogPrefix {
  LogPosition last;
  Members members;            // as of then
  uint64_t membersIndex = 0;  // of the entry that made them so
};

// As an entry has them. Throws kj::Exception when damaged.
std::string encodeMembers(const Members& members);
Members decodeMembers(std::string_view bytes);

// What a replica must not forget before it tells others. `votedFor` 0: nobody in this term.
struct Vote {
  uint64_t term = 0;
  ReplicaId votedFor = 0;
  friend bool operator==(const Vote&, const Vote&) = default;
};

}  // namespace trainfs::mds
