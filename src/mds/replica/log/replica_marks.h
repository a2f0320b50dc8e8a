// Small files beside an MDT's store, with what the replica must know even if it cannot read that.
// `directory` holds the store. docs/formats/mdt.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "mds/state/model/log_entry.h"

namespace trainfs::mds {

// Each is an empty file, so that a full disk can take it. See ReplicaFault for their meanings.
enum class ReplicaMark : uint8_t { kDamaged, kIncomplete, kForked };

// Both throw kj::Exception if the disk refuses.
bool hasReplicaMark(const std::string& directory, ReplicaMark mark);
void setReplicaMark(const std::string& directory, ReplicaMark mark, bool isSet);  // durable

// The replicas that a damaged one can copy from.
struct ReplicaGroup {
  uint64_t generation = 0;
  Members members;
  friend bool operator==(const ReplicaGroup&, const ReplicaGroup&) = default;
};

std::string encodeReplicaGroup(const ReplicaGroup& group);
// Nothing: the bytes are corrupt, or of another version.
std::optional<ReplicaGroup> decodeReplicaGroup(std::string_view bytes);

// Nothing: no other replica is known.
std::optional<ReplicaGroup> loadReplicaGroup(const std::string& directory);
// False: the disk refused.
bool saveReplicaGroup(const std::string& directory, const ReplicaGroup& group);

}  // namespace trainfs::mds
