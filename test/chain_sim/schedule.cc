#include "chain_sim/schedule.h"

#include <algorithm>
#include <utility>

#include "chain_sim/server.h"

namespace trainfs::chain_sim {

namespace {

// Longer than MDT0's back-off for a member that keeps resigning.
constexpr Duration kHealingMax = 300s;

// A corrupt cell differs only until it is read.
bool areEqual(const FilePtr& one, const FilePtr& other) {
  if (!one || !other) return !one && !other;
  for (uint32_t cell = 0; cell < kCells; ++cell)
    if (one->values[cell] != other->values[cell] && !one->isCorrupt(cell) &&
        !other->isCorrupt(cell))
      return false;
  return one->cells == other->cells;
}

History::Values valuesOf(const FilePtr& file) {
  History::Values values;
  const uint32_t cells = file ? file->cells : 0;
  for (uint32_t cell = 0; cell < cells; ++cell) {
    if (!file->isCorrupt(cell)) values.cell(cell) = file->values[cell];
    values.reaches(cell) = 1;
  }
  values.endAt(cells);
  values.exists() = file ? 1 : 0;
  return values;
}

oss::FailedVote failedVoteOf(const Disk& disk, const Object& object) {
  const auto list = disk.unprovenLists.find(object.id);
  if (list == disk.unprovenLists.end()) return {};
  return oss::decodeUnprovenList(0, list->second).failedVote;
}

std::string describeFile(const FilePtr& file) {
  return file ? file->describe() : "missing";
}

}  // namespace

Schedule::Schedule(World& world) : world_(world) {
  cluster_.mdt = &mdt_;
  cluster_.network = &network_;
  mdt_.onRow = [this](const ChainRow& before, const ChainRow& after, bool forced) {
    rowChanged(before, after, forced);
  };
}

void Schedule::configure() {
  using std::chrono::milliseconds;
  const uint32_t copies = world_.between(2, 3),
                 osts = copies + world_.oneOf<uint32_t>({0, 1, 1, 2});
  cluster_.term = world_.oneOf<Duration>({2s, 2s, 5s});
  cluster_.workersMax = world_.between(1, 2);
  cluster_.chainLimits.settleAfter = world_.oneOf<milliseconds>({0ms, 500ms, 3s});
  cluster_.chainLimits.openObjects = world_.oneOf<size_t>({2, 16384, 16384, 16384});
  cluster_.storeLimits.idle = world_.oneOf<milliseconds>({0ms, 5s, 5s});
  cluster_.storeLimits.objects = world_.oneOf<size_t>({0, 32768});
  world_.stallsPerMille = world_.oneOf<uint32_t>({0, 5, 20, 60});
  network_.resetsPerMille = world_.oneOf<uint32_t>({0, 0, 10, 50});
  mdt_.slowPercent = world_.oneOf<uint32_t>({0, 0, 15, 50});
  clients_.abandonPercent = world_.oneOf<uint32_t>({0, 15, 60});
  probesMax_ = world_.oneOf<uint32_t>({1, 4, 8});
  extraBursts_ = world_.between(0, 12);
  ambushes_ = world_.between(0, 6);
  // A slow resync leaves time for changes and faults between its steps.
  cluster_.rebuildBytesPerSecond = world_.oneOf({200 * kMiB, 256 * kKiB, 32 * kKiB});
  // With little space, the head asks the other members for theirs before each write.
  const uint64_t roomyBytes = world_.chance(25) ? 2500 * kMiB : Disk::kRoomyBytesMax;
  // The seed decides this, so that the schedules without cursors take no further random numbers.
  cluster_.storesCursors = world_.seed % 4 == 2;
  // Likewise. None of the rare seeds that the tests replay ends in these digits.
  const uint64_t digit = world_.seed % 10;
  cluster_.streams = digit == 1 || digit == 2 || digit == 9;
  if (cluster_.streams) {
    cluster_.storeLimits.streamedWriteBytesLeast = kBorders[1];
    cluster_.storeLimits.cachedBytes = 0;
    cluster_.storeLimits.directAlignmentBytes = 1;  // addresses must not affect a schedule
  }
  cluster_.syncsCheaply = digit == 1 || digit == 2 || digit == 9;
  if (cluster_.storesCursors) {
    cluster_.chainLimits.cursorEvery = world_.oneOf<milliseconds>({0ms, 0ms, 0ms, 100ms});
    cluster_.chainLimits.resyncingPerChain = world_.oneOf<uint32_t>({1, 1, 1, 2, 16});
    interruptions_ = world_.between(0, 6);
  }
  for (uint32_t ost = 0; ost < osts; ++ost) {
    Node& node = cluster_.nodes.emplace_back(world_, ost);
    node.disk.roomyBytes = roomyBytes;
    faults_.start(node);
  }
  createChains(copies);
}

// A second chain runs in the opposite direction.
void Schedule::createChains(uint32_t copies) {
  const uint32_t objects = world_.between(cluster_.storesCursors ? 2 : 1, 3);
  const uint32_t chains = objects > 1 && world_.chance(25) ? 2 : 1;
  const uint64_t verifier = world_.random() | 1;
  std::vector<mds::chains::Presence> members;
  for (uint32_t ost = 0; ost < copies; ++ost)
    members.push_back(cluster_.nodes[ost].server->presence());
  std::vector<ChainRow> rows;
  for (uint32_t number = 0; number < chains; ++number) {
    rows.push_back(mds::chains::create(replicatedChain(copies, number), "", members, verifier));
    if (world_.tracing) world_.trace("%s", describe(rows.back()).c_str());
    std::ranges::reverse(members);
  }
  for (uint32_t number = 1; number <= objects; ++number)
    cluster_.objects.push_back(
        {.number = number, .id = {.inode = {number}}, .chain = rows[(number - 1) % chains].id});
  cluster_.rebuildAfterSeconds = world_.oneOf<uint64_t>({1, 6, 600});
  mdt_.start(std::move(rows), cluster_.rebuildAfterSeconds);
}

void Schedule::tick() {
  mdt_.tick();
  network_.tick();
  checkReplicas();
  if (world_.faulty && world_.between(0, 15) < probesMax_) clients_.probe();
  world_.after(250ms, [this] { tick(); });
}

// Requests and a fault within a few milliseconds, so that the fault finds work in flight.
void Schedule::burst(uint32_t faultPercent) {
  const auto soon = [this](Duration most, Action action) {
    world_.after(world_.upTo(most), [this, action = std::move(action)] {
      if (world_.faulty) action();
    });
  };
  for (uint32_t i = world_.between(0, 3); i > 0; --i) soon(2ms, [this] { clients_.startChange(); });
  for (uint32_t i = world_.between(0, probesMax_); i > 0; --i)
    soon(5ms, [this] { clients_.probe(); });
  for (uint32_t percent = faultPercent; world_.chance(percent); percent = 20)
    soon(world_.oneOf<Duration>({2ms, 5ms}), [this] { faults_.inject(faults_.victim()); });
}

void Schedule::rowChanged(const ChainRow& before, const ChainRow& after, bool forced) {
  const bool newVerifier = after.verifier != before.verifier;
  if (world_.tracing)
    world_.trace("MDT0: %s%s%s", describe(after).c_str(), newVerifier ? " new verifier" : "",
                 forced ? ", forced" : "");
  if (forced && world_.counts[static_cast<size_t>(Count::kWipes)] == 0)
    world_.fail("invariant 2: the chain has no complete member, although no disk was lost");
  for (Object& object : cluster_.objects) {
    if (object.chain != after.id || !(newVerifier || forced)) continue;
    object.history.changeVerifier(forced);
    // A forced member may have crashed halfway through a destroy. The operator removes that file.
    const Disk& disk = cluster_.nodes[after.head()->ost].disk;
    if (forced && disk.records.contains(object.id) && !disk.find(object.id))
      clients_.startChange(object, oss::PeerOp::kDestroy);
  }
  world_.count(Count::kEpochs, after.epoch - before.epoch);
  world_.count(Count::kVerifiers, newVerifier);
  world_.count(Count::kActivations, after.activated && !before.activated);
  world_.count(Count::kResyncs, before.head() != nullptr && after.serving() > before.serving());
  world_.count(Count::kMoves, after.former.size() > before.former.size());
  rowsChanged_ = true;
  clients_.rowChanged(before);
  const bool resyncs = after.path().size() > after.serving();
  if (world_.faulty && extraBursts_ > 0 && world_.chance(resyncs ? 80 : 30)) {
    --extraBursts_;
    world_.after(world_.upTo(world_.oneOf<Duration>({0ms, 5ms, 300ms})), [this] { burst(30); });
  }
}

// Background work has no fixed time, so some faults and requests follow its steps instead.
void Schedule::diskChanged(Node& node) {
  if (!world_.faulty || ambushes_ == 0 || !world_.chance(3)) return;
  --ambushes_;
  if (world_.chance(40)) return clients_.startChange();
  faults_.inject(world_.chance(60) ? node : faults_.victim());
}

// Interrupts the resync, and changes objects on both sides of its cursor. Without random faults,
// only a member that does not serve crashes, for long enough to miss the changes.
void Schedule::cursorStored(Node& node) {
  if (interruptions_ == 0) return;
  const ChainRow& row = mdt_.row(cluster_.objects.front().chain);
  const auto isSyncing = [](const ChainMember& member) {
    return member.state == MemberState::kSyncing;
  };
  const auto syncing = std::ranges::find_if(row.members, isSyncing);
  if (world_.faulty) {
    if (!world_.chance(40)) return;
    const bool hitsSyncing = syncing != row.members.end() && world_.chance(50);
    faults_.inject(hitsSyncing ? cluster_.nodes[syncing->ost] : faults_.victim());
  } else {
    if (syncing == row.members.end() || row.head()->ost != node.ost) return;
    const Duration untilRebuild = std::chrono::seconds(cluster_.rebuildAfterSeconds) - 500ms;
    faults_.crash(cluster_.nodes[syncing->ost], std::min(cluster_.term + 10s, untilRebuild));
    clients_.startChange(cluster_.objects.front(), oss::PeerOp::kWrite);
  }
  --interruptions_;
  for (uint32_t i = world_.between(1, 3); i > 0; --i) clients_.startChange();
}

// One member misses changes, and its resync is then interrupted.
void Schedule::interruptResync() {
  const ChainRow& row = mdt_.row(cluster_.objects.front().chain);
  faults_.crash(cluster_.nodes[row.members[world_.between(0, row.members.size() - 1)].ost],
                cluster_.term + 10s);
  for (Object& object : cluster_.objects) clients_.startChange(object, oss::PeerOp::kWrite);
  interruptions_ = world_.between(1, 3);
  advance(2 * cluster_.term);
  heal();
  interruptions_ = 0;
}

void Schedule::advance(Duration time) {
  const Duration end = world_.now() + time;
  while (world_.failure.empty() && world_.step(end)) {
    bool changed = std::exchange(rowsChanged_, false);
    if (changed) checkReplicas();
    for (Node& node : cluster_.nodes) {
      if (!std::exchange(node.disk.changed, false)) continue;
      changed = true;
      diskChanged(node);
      if (std::exchange(node.disk.storedCursor, false)) cursorStored(node);
    }
    if (changed) checkEqual();
  }
}

void Schedule::run() {
  configure();
  tick();
  advance(5ms);
  burst(0);
  const auto rotPercent = world_.oneOf<uint32_t>({0, 0, 60});
  const auto faultPercent = world_.oneOf<uint32_t>({35, 75});
  for (uint32_t rounds = world_.between(2, 10); rounds > 0; --rounds) {
    advance(world_.upTo(world_.oneOf<Duration>({10ms, 1s, cluster_.term, 2 * cluster_.term})));
    if (world_.chance(rotPercent)) faults_.rot(faults_.victim());
    burst(faultPercent);
  }
  advance(world_.upTo(world_.oneOf<Duration>({10ms, 3 * cluster_.term, 4 * cluster_.term})));
  faults_.endAll();
  interruptions_ = 0;
  heal();
  // A corrupt block may have its last valid copy on the member that would crash.
  const bool hasRot = std::ranges::any_of(cluster_.objects, &Object::rotted);
  if (cluster_.storesCursors && !hasRot && world_.failure.empty()) interruptResync();
  if (world_.chance(30)) crashWithRot();
  for (Object& object : cluster_.objects)
    for (const auto& member : mdt_.row(object.chain).members)
      if (world_.failure.empty()) clients_.verify(object, cluster_.nodes[member.ost]);
  heal();
  if (world_.failure.empty() && world_.chance(20)) failDisk();
  if (world_.failure.empty() && world_.chance(50)) rotIndex();
  if (world_.failure.empty() && !hasRot && world_.chance(10)) rebuildIntoReserve();
  const bool isIntact = std::ranges::none_of(
      cluster_.objects, [](const Object& object) { return object.rotted || object.unrepairable; });
  if (world_.failure.empty() && isIntact && world_.chance(30)) rotIndexOfAbsentMember();
  if (world_.failure.empty() && isIntact && world_.chance(30)) rotIndexOfLoneHead();
  if (world_.failure.empty() && isIntact && world_.chance(40)) loseChanges();
  if (world_.failure.empty() && isIntact && world_.chance(30)) loseByMistake();
  if (world_.tracing) traceState();
}

// No other fault interferes, so nothing excuses a corrupt byte afterwards.
void Schedule::crashWithRot() {
  Object& object = cluster_.objects.front();
  clients_.startChange(object, oss::PeerOp::kWrite);
  advance(50ms);
  if (clients_.idle()) faults_.crashWithRot(object);
  // The MDS goes on removing files while the chain recovers.
  if (Object& other = cluster_.objects.back(); &other != &object && world_.chance(50))
    clients_.startChange(other, oss::PeerOp::kDestroy);
  heal();
  for (Node& node : cluster_.nodes) node.disk.failingReads = node.disk.failingWrites = 0;
}

// One member's disk returns errors while some blocks have no checksum yet. The other members are
// healthy, so no request may fail.
void Schedule::failDisk() {
  Object& object = cluster_.objects.front();
  for (int i = 0; i < 2; ++i) clients_.startChange(object, oss::PeerOp::kWrite);
  advance(50ms);
  const ChainRow& row = mdt_.row(object.chain);
  if (!std::ranges::all_of(mdt_.rows(), &ChainRow::allServe)) return;
  Node& node = cluster_.nodes[row.members[world_.between(0, row.members.size() - 1)].ost];
  world_.trace("FAULT: the disk of OST %u fails", node.ost);
  node.disk.failingReads = UINT32_MAX;
  node.disk.failingWrites = world_.chance(50) ? UINT32_MAX : 0;
  clients_.verify(object, node);
  if (world_.chance(50)) clients_.startChange(object, oss::PeerOp::kWrite);
  advance(50ms);
  node.disk.failingReads = node.disk.failingWrites = 0;
  heal();
}

// One member's index is wrong about an object that then changes, perhaps while no majority can
// outvote that member. No request may fail.
void Schedule::rotIndex() {
  Object& object = cluster_.objects.front();
  const auto path = mdt_.row(object.chain).path();
  const uint32_t position = world_.between(0, path.size() - 1);
  Node& node = cluster_.nodes[path[position]];
  if (object.rotted || object.unrepairable || !node.disk.find(object.id)) return;
  if (world_.chance(10)) {
    world_.trace("FAULT: OST %u loses the mark of object %u", node.ost, object.number);
    node.disk.lose(oss::Mark::kObject, object.chain, object.id);
    clients_.startChange(object, oss::PeerOp::kCut);
    return heal();
  }
  faults_.rotIndex(node, object);
  advance(2 * cluster_.term);
  if (path.size() > 2 && world_.chance(50))
    faults_.crash(cluster_.nodes[path[(position + world_.between(1, 2)) % path.size()]],
                  cluster_.term + 10s);
  using enum oss::PeerOp;
  for (uint32_t i = world_.between(0, 3); i > 0; --i) {
    clients_.startChange(object, world_.oneOf({kWrite, kWrite, kPunch, kCut, kSync}));
    advance(world_.upTo(2s));
  }
  advance(cluster_.term + 11s);
  for (const auto& member : mdt_.row(object.chain).members)
    if (world_.failure.empty()) clients_.verify(object, cluster_.nodes[member.ost]);
  heal();
  for (const auto& member : mdt_.row(object.chain).members) {
    const Disk& disk = cluster_.nodes[member.ost].disk;
    if (world_.failure.empty() &&
        disk.records.at(object.id).record.sizeBytes != kBorders[disk.find(object.id)->cells])
      world_.fail(text("invariant 5: OST %u keeps a record with a wrong size", member.ost));
  }
}

// A disk is lost while all OSTs are between their two reserves. The rebuild must wait for space.
void Schedule::rebuildIntoReserve() {
  for (Node& node : cluster_.nodes) {
    node.disk.roomyBytes = 4500 * kMiB;
    faults_.start(node);  // crashWithRot() may have kept the spare OST down
  }
  faults_.wipe(faults_.victim());
  const auto copiesWithData = [&] {
    return std::ranges::count_if(cluster_.nodes, [&](const Node& node) {
      const auto file = node.disk.find(cluster_.objects.front().id);
      return file && std::ranges::max(file->values) != 0;
    });
  };
  const auto before = copiesWithData();
  advance(20s);
  if (copiesWithData() > before) world_.fail("a rebuild has used the reserve of an OST");
  for (Node& node : cluster_.nodes) node.disk.roomyBytes = Disk::kRoomyBytesMax;
  heal();
}

// The first member returns with a size conflict on an object that its resync does not list, and
// gets a write of it. It must not become the head with a part of the object.
void Schedule::rotIndexOfAbsentMember() {
  Object& object = cluster_.objects.front();
  Node& node = cluster_.nodes[mdt_.row(object.chain).head()->ost];
  if (cluster_.objects.size() == 1 || !node.disk.find(object.id)) return;
  faults_.crash(node, cluster_.term + 5s);
  world_.trace("FAULT: the record of object %u on OST %u is too long", object.number, node.ost);
  node.disk.records.at(object.id).record.sizeBytes += kGiB;
  for (int i = 0; i < 3; ++i) clients_.startChange(cluster_.objects.back(), oss::PeerOp::kWrite);
  advance(cluster_.term + 5s + world_.upTo(300ms));
  clients_.startChange(object, oss::PeerOp::kWrite);
  healAndVerify(object);
}

// All members crash, and the first to return has a corrupt record. The object may be open, and
// another member may need a rebuild. No request may fail.
void Schedule::rotIndexOfLoneHead() {
  Object& object = cluster_.objects.front();
  const auto path = mdt_.row(object.chain).path();
  Node& head = cluster_.nodes[path.front()];
  if (!head.disk.find(object.id)) return;
  for (Node& node : cluster_.nodes) faults_.start(node);
  const bool isOpen = world_.chance(50);
  if (isOpen) clients_.startChange(object, oss::PeerOp::kWrite);
  advance(50ms);
  for (const uint32_t ost : path)
    faults_.crash(cluster_.nodes[ost], (ost == head.ost ? 2 : 4) * cluster_.term);
  world_.trace("FAULT: the record of object %u on OST %u is corrupt", object.number, head.ost);
  uint64_t& sizeBytes = head.disk.records.at(object.id).record.sizeBytes;
  if (isOpen)
    sizeBytes += kGiB;
  else if (world_.chance(50))
    sizeBytes = kBorders[world_.between(0, kCells)];
  else
    head.disk.records.erase(object.id);
  if (world_.chance(50)) faults_.wipe(cluster_.nodes[path.back()]);
  if (world_.chance(30)) clients_.startChange(object, oss::PeerOp::kCut);
  advance(5 * cluster_.term);
  clients_.verify(object, head);
  healAndVerify(object);
}

// A member returns with a rebuilt index, or from an image, and MDT0 knows that. No request may
// fail.
void Schedule::loseChanges() {
  using enum oss::PeerOp;
  Object& object = cluster_.objects.front();
  const auto path = mdt_.row(object.chain).path();
  Node& node = cluster_.nodes[path[world_.between(0, path.size() - 1)]];
  const auto changeAndWait = [&](Duration longest) {
    clients_.startChange(object, world_.oneOf({kWrite, kWrite, kPunch, kCut}));
    advance(world_.upTo(longest));
  };
  Disk image = node.disk.image();
  changeAndWait(10s);
  faults_.crash(node, 1ms);
  const bool isRestored = world_.chance(40);
  world_.trace("FAULT: OST %u %s", node.ost, isRestored ? "is restored" : "rebuilds its index");
  world_.count(Count::kCorruptRecords);
  // A member that is replaced before its resync keeps the replicas that have no mark.
  const bool mayMove = cluster_.rebuildAfterSeconds < 600 && cluster_.nodes.size() > path.size();
  if (isRestored)
    node.disk.restore(std::move(image));
  else
    node.disk.loseRecords(mayMove);
  node.wiped = true;
  for (uint32_t i = world_.between(0, 3); i > 0; --i) changeAndWait(cluster_.term);
  advance(2 * cluster_.term);
  healAndVerify(object);
}

// All members but one are declared lost, and that one has a corrupt block. They are found during or
// after the rebuild, and return as former members or as new ones. No data may be lost.
void Schedule::loseByMistake() {
  Object& object = cluster_.objects.front();
  const auto path = mdt_.row(object.chain).path();
  const uint32_t survivor = path[world_.between(0, path.size() - 1)];
  const auto file = cluster_.nodes[survivor].disk.find(object.id);
  if (mdt_.rows().size() > 1 || !file || file->cells == 0) return;
  // An earlier fault may have left a corrupt block that no request has read.
  healAndVerify(object);
  if (!world_.failure.empty() || object.unrepairable || object.undetectable) return;
  world_.trace("FAULT: object %u rots on OST %u, and the other members are declared lost",
               object.number, survivor);
  world_.count(Count::kFalseLosses);
  file->values[world_.between(0, file->cells - 1)] = kRotten;
  object.rotted = object.recoverable = true;
  for (const uint32_t ost : path) {
    if (ost == survivor) continue;
    faults_.crash(cluster_.nodes[ost], 1ms);
    cluster_.nodes[ost].lost = true;
  }
  for (Node& node : cluster_.nodes) faults_.start(node);
  advance(cluster_.term + world_.upTo(world_.oneOf<Duration>({3s, 20s})));
  if (world_.chance(20)) clients_.startChange(object, oss::PeerOp::kDestroy);
  for (const uint32_t ost : path) {
    if (ost == survivor) continue;
    world_.trace("OST %u is found", ost);
    cluster_.nodes[ost].lost = false;
    faults_.start(cluster_.nodes[ost]);
    advance(world_.upTo(2s));
  }
  heal();
  object.unrepairable = false;
  healAndVerify(object);
}

void Schedule::healAndVerify(Object& object) {
  heal();
  for (const auto& member : mdt_.row(object.chain).members)
    if (world_.failure.empty()) clients_.verify(object, cluster_.nodes[member.ost]);
  heal();
}

// ---- invariants 1 to 4, on the disks ----

// Finds a wrong replica without the further faults that would make it the head.
void Schedule::checkReplicas() {
  for (const Object& object : cluster_.objects) {
    for (const auto& member : mdt_.row(object.chain).members) {
      const Node& node = cluster_.nodes[member.ost];
      if (!member.complete || node.wiped) continue;
      const bool serves = (member.serves() || member.state == MemberState::kLast) &&
                          member.ostVerifier == node.disk.verifier;
      const auto wrong = object.history.check(valuesOf(node.disk.find(object.id)), serves);
      if (!wrong.empty())
        world_.fail(wrong + text(" (object %u, stored on OST %u)", object.number, node.ost));
    }
  }
}

void Schedule::checkEqual() {
  for (const Object& object : cluster_.objects) {
    const Node* first = nullptr;
    for (const auto& member : mdt_.row(object.chain).members) {
      const Node& node = cluster_.nodes[member.ost];
      if (!member.serves() || node.wiped ||
          node.disk.has(oss::Mark::kOpen, object.chain, object.id))
        continue;
      if (first == nullptr) first = &node;
      const auto one = first->disk.find(object.id), other = node.disk.find(object.id);
      if (!areEqual(one, other))
        world_.fail(text("invariant 4: object %u is not open, but is %s on OST %u and %s on OST %u",
                         object.number, describeFile(one).c_str(), first->ost,
                         describeFile(other).c_str(), node.ost));
    }
  }
}

// ---- invariant 5 ----

void Schedule::heal() {
  const Duration end = world_.now() + kHealingMax;
  for (Duration pause = 20ms; world_.failure.empty(); pause = std::min<Duration>(2 * pause, 1s)) {
    advance(pause);
    const auto reason = whyNotWhole();
    if (reason.empty()) return;
    if (world_.now() > end) world_.fail("invariant 5: long after the last fault, " + reason);
    if (world_.now() < end - (kHealingMax / 2)) continue;
    for (Object& object : cluster_.objects) {
      if (object.destroying > 0) continue;
      if (const auto witness = witnessOfLostEnd(object)) removeWithLostEnd(object, *witness);
    }
  }
}

// First the head restarts, so that a later epoch votes too.
void Schedule::removeWithLostEnd(Object& object, uint32_t witness) {
  const Disk& disk = cluster_.nodes[witness].disk;
  const uint32_t cells = disk.find(object.id)->cells;
  // A complete witness can become the head, where the MDS then repeats its truncation.
  const bool wasComplete = mdt_.row(object.chain).find(witness)->complete;
  faults_.crash(cluster_.nodes[mdt_.row(object.chain).head()->ost], 1ms);
  advance(cluster_.term + 15s);
  const auto file = disk.find(object.id);
  if (!wasComplete && (!file || file->cells < cells))
    world_.fail(text("OST %u has lost the end of object %u on the word of the head alone", witness,
                     object.number));
  world_.trace("the operator removes object %u, whose end no member can read", object.number);
  clients_.startChange(object, oss::PeerOp::kDestroy);
}

// A head has crashed with a shorter file, and its only witness cannot read all the blocks that it
// lacks. The head cannot tell a truncation from a fault of its disk, so both copies stay.
std::optional<uint32_t> Schedule::witnessOfLostEnd(const Object& object) const {
  const ChainRow& row = mdt_.row(object.chain);
  if (row.serving() != 1) return std::nullopt;
  const Node& head = cluster_.nodes[row.head()->ost];
  const auto own = head.disk.find(object.id);
  const auto epoch = head.server ? head.server->epochOf(row.id) : nullptr;
  if (!own || !epoch) return std::nullopt;
  // As at the start of the epoch or of an earlier one: an activation makes the witness incomplete.
  const auto earlier = failedVoteOf(head.disk, object).witnesses;
  auto witnesses = epoch->row.members;
  std::erase_if(witnesses, [&](const ChainMember& member) {
    return member.ost == head.ost || member.isNew ||
           (!member.complete && std::ranges::count(earlier, member.ost) == 0);
  });
  if (witnesses.size() != 1) return std::nullopt;
  const auto other = cluster_.nodes[witnesses.front().ost].disk.find(object.id);
  if (!other || other->cells <= own->cells) return std::nullopt;
  for (uint32_t cell = 0; cell < other->cells; ++cell)
    if (other->isCorrupt(cell) &&
        kBorders[cell] / kBlockBytes >= kBorders[own->cells] / kBlockBytes)
      return witnesses.front().ost;
  return std::nullopt;
}

std::string Schedule::whyNotWhole() const {
  if (!clients_.idle()) return "a request has not succeeded";
  for (const ChainRow& row : mdt_.rows()) {
    if (!row.allServe() || row.members.size() != row.copies())
      return text("chain %u is degraded", numberOf(row.id));
    for (const auto& member : row.members) {
      const Node& node = cluster_.nodes[member.ost];
      const auto epoch = node.server ? node.server->epochOf(row.id) : nullptr;
      if (!epoch || epoch->row != row || epoch->ended || member.mustResign)
        return text("OST %u does not serve chain %u", member.ost, numberOf(row.id));
    }
  }
  for (const Node& node : cluster_.nodes)
    if (node.disk.hasCursors()) return text("OST %u has a cursor", node.ost);
  for (const Object& object : cluster_.objects)
    for (const Node& node : cluster_.nodes)
      if (const auto reason = whyNotSettled(object, node); !reason.empty())
        return text("object %u %s on OST %u", object.number, reason.c_str(), node.ost);
  return "";
}

bool Schedule::isBeyondRepair(const Object& object) const {
  if (object.recoverable) return false;
  return std::ranges::any_of(mdt_.row(object.chain).members, [&](const ChainMember& member) {
    const Disk& disk = cluster_.nodes[member.ost].disk;
    if (!disk.has(oss::Mark::kDamaged, object.chain, object.id)) return false;
    const auto file = disk.find(object.id);
    return file ? std::ranges::max(file->values) > kValueMax : disk.records.contains(object.id);
  });
}

std::string Schedule::whyNotSettled(const Object& object, const Node& node) const {
  const auto has = [&](oss::Mark mark) { return node.disk.has(mark, object.chain, object.id); };
  const bool exists = node.disk.find(object.id) != nullptr;
  const bool isMember = mdt_.row(object.chain).find(node.ost) != nullptr;
  if (has(oss::Mark::kOwed)) return "is owed";
  if (!isMember && has(oss::Mark::kObject) && isBeyondRepair(object)) return "";
  if (has(oss::Mark::kOpen)) return "is open";
  if (exists && !isMember) return "is stray";
  if (has(oss::Mark::kDamaged) && !has(oss::Mark::kObject)) return "is gone, but marked as damaged";
  if (has(oss::Mark::kObject) != exists) return exists ? "is not listed" : "is listed but missing";
  if (node.disk.records.contains(object.id) != exists) return "does not match its record";
  if (!node.disk.isDurable(object.id)) return "is not durable";
  return "";
}

void Schedule::traceState() {
  for (const ChainRow& row : mdt_.rows()) world_.lines.push_back("at the end: " + describe(row));
  for (const Object& object : cluster_.objects) {
    std::string line = text("at the end: object %u:", object.number);
    for (const Node& node : cluster_.nodes) {
      const auto has = [&](oss::Mark mark) { return node.disk.has(mark, object.chain, object.id); };
      line += text(" OST %u %s%s%s;", node.ost, describeFile(node.disk.find(object.id)).c_str(),
                   has(oss::Mark::kOpen) ? " open" : "", has(oss::Mark::kOwed) ? " owed" : "");
    }
    world_.lines.push_back(line);
  }
}

}  // namespace trainfs::chain_sim
