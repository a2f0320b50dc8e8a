// What the parts of a schedule share: the machines, the objects and the parameters.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "chain_sim/disk.h"
#include "chain_sim/history.h"
#include "chain_sim/world.h"
#include "oss/chain/member.h"

namespace trainfs::chain_sim {

class Mdt;
class Network;
class Server;

// A machine with one OST.
struct Node {
  Node(World& world, uint32_t index) : ost(index), disk(world) {}

  const uint32_t ost;
  Disk disk;
  std::shared_ptr<Server> server;  // null: not running
  uint32_t starts = 0;
  uint32_t cutFrom = 0;  // a bit for each OST that it cannot reach
  bool cutFromMdt = false;
  bool wiped = false;  // and MDT0 has not accepted the new disk yet
  bool lost = false;   // declared so; it never starts again
};

struct Object {
  uint32_t number = 0;
  ObjectId id;
  ChainId chain;
  History history;
  uint32_t destroying = 0;    // requests that have not succeeded yet
  bool rotted = false;        // one replica has been corrupted
  bool unrepairable = false;  // the head found no valid copy of a block during a resync
  bool recoverable = false;   // even so, because the absent OSTs have that block
  // A corrupt block was being changed during a crash or a failed write, so it has got a new
  // checksum. The design accepts that.
  bool undetectable = false;
  bool hadWrongSum = false;  // in one replica's record, so the copies have differed
};

struct Cluster {
  explicit Cluster(World& owner) : world(owner) {}

  bool reaches(uint32_t from, uint32_t to) const { return (nodes[from].cutFrom >> to & 1) == 0; }
  // Call this when the server loses what it knows about the blocks that it was changing.
  void noteDoubt(const Disk& disk) {
    for (Object& object : objects)
      if (const auto file = disk.find(object.id))
        for (uint32_t cell = 0; cell < file->cells; ++cell)
          object.undetectable |= file->isCorrupt(cell) && disk.isInDoubt(object.id, cell);
  }

  World& world;
  Mdt* mdt = nullptr;
  Network* network = nullptr;
  Duration term{};  // of leases
  uint32_t workersMax = 1;
  bool storesCursors = false;  // as from feature level 12 on
  bool streams = false;        // clients write behind, and members bypass the page cache
  bool syncsCheaply = false;   // durable writes and logged records, as from feature level 16 on
  uint64_t rebuildBytesPerSecond = 0, rebuildAfterSeconds = 0;
  oss::ChainLimits chainLimits;
  oss::ObjectStoreLimits storeLimits;
  std::vector<Object> objects;
  std::deque<Node> nodes;
};

// Objects are numbered from 1 in the trace, as their inodes are.
inline uint32_t numberOf(const ObjectId& object) {
  return static_cast<uint32_t>(object.inode.value);
}

}  // namespace trainfs::chain_sim
