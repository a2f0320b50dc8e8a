#include "mds/cluster/replication/ost_progress.h"

#include <kj/exception.h>

#include <algorithm>

#include "mds/replica/net/wire.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "trainfs/protocol/cluster_config.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {

namespace {

constexpr size_t kCorruptObjectsListedMax = 16, kListedObjectIdBytes = 16;

// The OST reports an object until its next scrub, so also after the trash has purged it. False if a
// corrupt record hides the answer.
bool isScrubbedObjectRemoved(Store& store, const std::string& id, bool isTrashOn) {
  const ObjectId object = decodeObjectId(bytes(id).begin());
  bool isRemoved = false;
  (void)kj::runCatchingExceptions([&] {
    const auto view = store.snapshot();
    // A scrub can also meet a fragment whose object the other members have just destroyed.
    isRemoved = isTrashOn || fragmentOf(object)
                    ? object.inode.birthMdt() == mdtIndex(*view) && !fileOfObject(*view, object)
                    : isOnlyInTrash(*view, object);
  });
  return isRemoved;
}

// The head of a chain, or each syncing member of a parity group.
bool reportsResync(const ChainRow& row, uint32_t ost) {
  const ChainMember* member = row.find(ost);
  if (member == nullptr) return false;
  return row.isGroup() ? member->state == MemberState::kSyncing : member == row.head();
}

}  // namespace

OstProgress::Resync OstProgress::sumOf(const std::map<uint32_t, Resync>& members) {
  Resync sum;
  for (const auto& [ost, each] : members) {
    sum.chain = each.chain;
    sum.epoch = each.epoch;
    sum.objectsDone += each.objectsDone;
    sum.objectsTotal += each.objectsTotal;
    sum.bytesSent += each.bytesSent;
    sum.seconds = std::max(sum.seconds, each.seconds);
    sum.objectsStuck += each.objectsStuck;
  }
  return sum;
}

void OstProgress::take(uint32_t ost, rpc::OstStats::Reader stats) {
  for (const auto in : stats.getResyncs()) {
    const ChainRow* row = osts_.chain({in.getChain()});
    if (row == nullptr || row->epoch != in.getEpoch() || !reportsResync(*row, ost)) continue;
    Resync resync{.chain = in.getChain(),
                  .epoch = in.getEpoch(),
                  .objectsDone = in.getObjectsDone(),
                  .objectsTotal = in.getObjectsTotal(),
                  .bytesSent = in.getBytesSent(),
                  .seconds = in.getSeconds(),
                  .objectsStuck = in.getObjectsStuck()};
    if (row->isGroup()) {
      auto& members = rebuilds_[resync.chain];
      std::erase_if(members, [&](const auto& entry) { return entry.second.epoch != row->epoch; });
      members[ost] = resync;
      resync = sumOf(members);
    }
    resyncs_[resync.chain] = resync;
  }
  if (!stats.hasScrub()) return;
  const auto in = stats.getScrub();
  Scrub& scrub = scrubs_[ost];
  scrub = {.running = in.getRunning(),
           .startedSeconds = in.getStartedSeconds(),
           .finishedSeconds = in.getFinishedSeconds(),
           .objectsDone = in.getObjectsDone(),
           .objectsTotal = in.getObjectsTotal(),
           .bytesDone = in.getBytesDone(),
           .repaired = in.getRepaired(),
           .corrupt = in.getCorrupt()};
  for (const auto id : in.getCorruptObjects()) {
    if (scrub.corruptObjects.size() == kCorruptObjectsListedMax) break;
    if (id.size() == kListedObjectIdBytes) scrub.corruptObjects.emplace_back(text(id));
  }
}

std::vector<OstProgress::Resync> OstProgress::resyncs() const {
  std::vector<Resync> current;
  for (const auto& [id, resync] : resyncs_)
    if (osts_.chain({id})->epoch == resync.epoch) current.push_back(resync);
  return current;
}

void OstProgress::encodeResyncs(ChainId first, ChainId last,
                                rpc::ReplicationStatus::Builder out) const {
  std::vector<Resync> current;
  const auto end = resyncs_.upper_bound(last.value);
  for (auto at = resyncs_.lower_bound(first.value); at != end; ++at)
    if (osts_.chain({at->first})->epoch == at->second.epoch) current.push_back(at->second);
  auto list = out.initResyncs(current.size());
  for (size_t i = 0; i < current.size(); ++i) {
    list[i].setChain(current[i].chain);
    list[i].setEpoch(current[i].epoch);
    list[i].setObjectsDone(current[i].objectsDone);
    list[i].setObjectsTotal(current[i].objectsTotal);
    list[i].setBytesSent(current[i].bytesSent);
    list[i].setSeconds(current[i].seconds);
    list[i].setObjectsStuck(current[i].objectsStuck);
  }
}

void OstProgress::encodeScrub(uint32_t ost, rpc::OstReplication::Builder out) const {
  const auto found = scrubs_.find(ost);
  if (found == scrubs_.end()) return;
  Scrub scrub = found->second;
  const bool isTrashOn = osts_.config().valueOf(kTrash, 0) != 0;
  const uint64_t removed = std::erase_if(scrub.corruptObjects, [&](const auto& id) {
    return isScrubbedObjectRemoved(store_, id, isTrashOn);
  });
  scrub.corrupt -= std::min(scrub.corrupt, removed);
  auto status = out.initScrub();
  status.setRunning(scrub.running);
  status.setStartedSeconds(scrub.startedSeconds);
  status.setFinishedSeconds(scrub.finishedSeconds);
  status.setObjectsDone(scrub.objectsDone);
  status.setObjectsTotal(scrub.objectsTotal);
  status.setBytesDone(scrub.bytesDone);
  status.setRepaired(scrub.repaired);
  status.setCorrupt(scrub.corrupt);
  auto ids = status.initCorruptObjects(scrub.corruptObjects.size());
  for (size_t i = 0; i < scrub.corruptObjects.size(); ++i)
    ids.set(i, bytes(scrub.corruptObjects[i]));
}

}  // namespace trainfs::mds
