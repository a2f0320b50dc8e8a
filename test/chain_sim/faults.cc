#include "chain_sim/faults.h"

#include <utility>

#include "chain_sim/server.h"

namespace trainfs::chain_sim {

Faults::Faults(Cluster& cluster) : cluster_(cluster), world_(cluster.world) {
  for (uint32_t i = world_.between(1, 4); i > 0; --i)
    kinds_.push_back(static_cast<Kind>(world_.between(0, static_cast<uint32_t>(Kind::kWipe))));
  kinds_.push_back(world_.oneOf({Kind::kKill, Kind::kPowerCut, Kind::kStop}));
}

void Faults::start(Node& node) {
  if (node.server || node.lost || world_.now() < downUntil_) return;
  node.server = std::make_shared<Server>(cluster_, node);
  node.server->start();
}

Node& Faults::victim() {
  const auto& rows = cluster_.mdt->rows();
  const ChainRow& row = rows[world_.between(0, rows.size() - 1)];
  if (row.head() != nullptr && world_.chance(30)) return cluster_.nodes[row.head()->ost];
  if (world_.chance(5)) return cluster_.nodes[world_.between(0, cluster_.nodes.size() - 1)];
  return cluster_.nodes[row.members[world_.between(0, row.members.size() - 1)].ost];
}

Duration Faults::outage() {
  const Duration term = cluster_.term;
  return world_.upTo(world_.oneOf<Duration>({5ms, 500ms, 2 * term, 2 * term, 5 * term}));
}

void Faults::inject(Node& node) {
  switch (kinds_[world_.between(0, kinds_.size() - 1)]) {
    case Kind::kKill:
      return kill(node);
    case Kind::kPowerCut:
      return cutPower(node);
    case Kind::kPowerCutAll:
      for (Node& each : cluster_.nodes) cutPower(each);
      return failOver();
    case Kind::kPause:
      return pause(node);
    case Kind::kStop:
      return stop(node);
    case Kind::kPartition:
      return partition(node, 1U << victim().ost, false);
    case Kind::kCutFromMdt:
      return partition(node, 0, true);
    case Kind::kIsolate:
      return partition(node, ~0U, true);
    case Kind::kDisconnect:
      world_.trace("FAULT: OST %u loses its connection to MDT0", node.ost);
      return cluster_.mdt->disconnect(node.ost);
    case Kind::kFailover:
      return failOver();
    case Kind::kFullDisk:
      return fill(node);
    case Kind::kWipe:
      return wipe(node);
  }
}

void Faults::endAll() {
  world_.trace("the faults end");
  world_.faulty = false;
  for (Node& node : cluster_.nodes) {
    node.cutFrom = 0;
    node.cutFromMdt = false;
    node.disk.fill = Disk::Fill::kRoomy;
    node.disk.roomyBytes = Disk::kRoomyBytesMax;
    if (node.server) node.server->resume();
    start(node);
  }
}

void Faults::end(Node& node, bool closesConnections) {
  if (!node.server) return;
  node.server.reset();
  cluster_.noteDoubt(node.disk);
  world_.after(world_.faulty ? outage() : restartAfter_, [this, &node] { start(node); });
  if (!closesConnections) return;
  cluster_.network->closeConnectionsOf(node.ost);
  world_.after(world_.latency(200us), [this, &node] {
    if (!node.server && !node.cutFromMdt) cluster_.mdt->disconnect(node.ost);
  });
}

void Faults::kill(Node& node) {
  if (!node.server) return;
  world_.trace("FAULT: OST %u is killed", node.ost);
  world_.count(Count::kKills);
  end(node, true);
}

void Faults::cutPower(Node& node) {
  world_.count(Count::kPowerCuts);
  end(node, false);
  node.disk.cutPower();
  if (cluster_.syncsCheaply && !node.disk.stoppedInOrder && world_.chance(50) &&
      node.disk.loseLoggedRecord()) {
    world_.trace("FAULT: OST %u loses the last record of its mark log", node.ost);
    world_.count(Count::kLostLoggedRecords);
  }
  cluster_.noteDoubt(node.disk);
  if (!world_.tracing) return;
  std::string files;
  for (const Object& object : cluster_.objects)
    if (const auto file = node.disk.find(object.id))
      files += text(" object %u ", object.number) + file->describe();
  world_.trace("FAULT: OST %u loses power; it keeps%s", node.ost,
               files.empty() ? " nothing" : files.c_str());
}

void Faults::crash(Node& node, Duration time) {
  const Duration usual = std::exchange(restartAfter_, time);
  if (world_.chance(50))
    kill(node);
  else
    cutPower(node);
  restartAfter_ = usual;
}

void Faults::pause(Node& node) {
  if (!node.server) return;
  world_.trace("FAULT: OST %u is paused", node.ost);
  world_.count(Count::kPauses);
  node.server->pause();
  world_.after(outage(), [&node] {
    if (node.server) node.server->resume();
  });
}

void Faults::stop(Node& node) {
  if (!node.server) return;
  world_.trace("FAULT: OST %u shuts down", node.ost);
  node.server->stop([this, &node] {
    world_.trace("OST %u has shut down", node.ost);
    world_.count(Count::kStops);
    end(node, true);
  });
}

// `from`: a bit for each OST.
void Faults::partition(Node& node, uint32_t from, bool fromMdt) {
  const auto set = [this, &node, from, fromMdt](bool cut) {
    world_.trace("%sOST %u %s OST mask %x%s", cut ? "FAULT: " : "", node.ost,
                 cut ? "is cut off from" : "reaches", from, fromMdt ? " and MDT0" : "");
    if (fromMdt) node.cutFromMdt = cut;
    for (Node& other : cluster_.nodes) {
      if ((from >> other.ost & 1) == 0) continue;
      node.cutFrom = (node.cutFrom & ~(1U << other.ost)) | (uint32_t{cut} << other.ost);
      other.cutFrom = (other.cutFrom & ~(1U << node.ost)) | (uint32_t{cut} << node.ost);
    }
  };
  world_.count(Count::kPartitions);
  set(true);
  world_.after(outage(), [set] { set(false); });
}

void Faults::failOver() {
  world_.trace("FAULT: MDT0 loses its leader");
  world_.count(Count::kFailovers);
  cluster_.mdt->failOver(world_.upTo(world_.oneOf<Duration>({300ms, 2 * cluster_.term})));
}

void Faults::fill(Node& node) {
  const bool completely = world_.chance(60);
  world_.trace("FAULT: OST %u is %s", node.ost, completely ? "full" : "down to its reserve");
  node.disk.fill = completely ? Disk::Fill::kFull : Disk::Fill::kReserve;
  world_.after(outage(), [this, &node] {
    world_.trace("OST %u has free space", node.ost);
    node.disk.fill = Disk::Fill::kRoomy;
  });
}

// Corrupts each object at most once, in a replica that is settled.
void Faults::rot(Node& node) {
  for (Object& object : cluster_.objects) {
    const auto file = node.disk.find(object.id);
    if (object.rotted || !file || file->cells == 0 ||
        node.disk.has(oss::Mark::kOpen, object.chain, object.id))
      continue;
    const uint32_t cell = world_.between(0, file->cells - 1);
    world_.trace("FAULT: cell %u of object %u rots on OST %u", cell, object.number, node.ost);
    file->values[cell] = kRotten;
    object.rotted = true;
    return;
  }
}

// Of two copies that have both crashed, neither can prove a block that it was changing.
void Faults::crashWithRot(Object& object) {
  const auto path = cluster_.mdt->row(object.chain).path();
  Node& head = cluster_.nodes[path.front()];
  const auto file = head.disk.find(object.id);
  if (object.rotted || !file || file->cells == 0) return;
  const uint32_t cell = world_.between(0, file->cells - 1);
  if (!head.disk.isInDoubt(object.id, cell)) return;
  const bool all = path.size() > 2 && world_.chance(70), losesPower = all && world_.chance(50);
  const auto soon = world_.oneOf<Duration>({1ms, 2 * cluster_.term});
  downUntil_ = world_.now() + soon;
  // After a power cut, the head waits only briefly for votes on a block that was never synced.
  const auto stored = head.disk.records.find(object.id);
  const bool wasSynced =
      stored != head.disk.records.end() &&
      kBorders[cell] / kBlockBytes < oss::blocksOf(stored->second.record.sizeBytes);
  // A rebuild ends the wait too.
  const bool rebuilds = cluster_.rebuildAfterSeconds < 600 && cluster_.nodes.size() > path.size();
  // Some members return long after the others, which may crash again meanwhile.
  const uint32_t lateMembers =
      all && !rebuilds && (wasSynced || !losesPower) ? world_.between(0, 2) : 0;
  const uint32_t rotation = world_.between(0, path.size() - 1);
  const bool crashesAgain = lateMembers > 0 && world_.chance(50);
  for (size_t i = 0; i < path.size(); ++i) {
    Node& node = cluster_.nodes[path[(i + rotation) % path.size()]];
    restartAfter_ = soon + (i < lateMembers ? 60s : 0s);
    if (crashesAgain && i >= lateMembers) world_.after(soon + 40s, [this, &node] { kill(node); });
    if (losesPower) {
      node.disk.find(object.id)->flush();
      node.disk.syncNames();
      cutPower(node);
    } else if (all || &node == &head) {
      kill(node);
    }
  }
  Node& victim = all ? cluster_.nodes[path[world_.between(0, path.size() - 1)]] : head;
  world_.trace("FAULT: cell %u of object %u rots on OST %u", cell, object.number, victim.ost);
  victim.disk.find(object.id)->values[cell] = kRotten;
  object.rotted = true;
  // A disk that corrupts data may return errors too.
  if (all && lateMembers == 0 && world_.chance(40))
    (world_.chance(50) ? victim.disk.failingReads : victim.disk.failingWrites) =
        world_.between(1, 3);
}

void Faults::rotIndex(Node& node, Object& object) {
  kill(node);
  world_.count(Count::kCorruptRecords);
  oss::StoredRecord& stored = node.disk.records.at(object.id);
  const uint32_t kind = world_.between(0, 4);
  const char* what = "has a wrong size";
  if (kind == 0) {
    what = "is missing";
    node.disk.records.erase(object.id);
    // The file alone proves nothing.
    if (const auto file = node.disk.find(object.id); file->cells > 0 && world_.chance(50))
      file->values[world_.between(0, file->cells - 1)] = kRotten;
  } else if (kind == 1 && !stored.firstSums.empty()) {
    what = "has a wrong checksum";
    object.hadWrongSum = true;
    const uint64_t bit = uint64_t{1} << world_.between(0, 63);
    stored.firstSums[world_.between(0, stored.firstSums.size() - 1)] ^= bit;
  } else if (kind == 2) {
    stored.record.sizeBytes ^= uint64_t{1} << world_.between(18, 63);
  } else {
    const uint32_t cells = cellsBefore(stored.record.sizeBytes) + world_.between(1, kCells);
    stored.record.sizeBytes = kBorders[cells % kBorders.size()];
  }
  world_.trace("FAULT: the record of object %u on OST %u %s", object.number, node.ost, what);
}

// An empty disk takes the OST's place, or the operator declares it lost.
void Faults::wipe(Node& node) {
  if (std::exchange(hasWiped_, true)) return;
  world_.count(Count::kWipes);
  end(node, world_.chance(50));
  node.disk.wipe();
  node.wiped = true;
  node.lost = cluster_.nodes.size() > cluster_.mdt->rows().front().copies() && world_.chance(50);
  world_.trace("FAULT: OST %u is wiped%s", node.ost, node.lost ? " and declared lost" : "");
}

}  // namespace trainfs::chain_sim
