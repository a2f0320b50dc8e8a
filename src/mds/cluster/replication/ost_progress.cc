#include "mds/cluster/replication/ost_progress.h"

#include <kj/exception.h>

#include <algorithm>

#include "mds/replica/net/wire.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {

namespace {

constexpr size_t kCorruptObjectsListedMax = 16, kListedObjectIdBytes = 16;

// False if a corrupt record hides the answer.
bool isScrubbedObjectInTrash(Store& store, const std::string& id) {
  bool isKept = false;
  (void)kj::runCatchingExceptions(
      [&] { isKept = isOnlyInTrash(*store.snapshot(), decodeObjectId(bytes(id).begin())); });
  return isKept;
}

}  // namespace

void OstProgress::take(uint32_t ost, rpc::OstStats::Reader stats) {
  for (const auto in : stats.getResyncs()) {
    const ChainRow* row = osts_.chain({in.getChain()});
    if (row == nullptr || row->epoch != in.getEpoch() || row->head() == nullptr ||
        row->head()->ost != ost)
      continue;
    resyncs_[in.getChain()] = {.chain = in.getChain(),
                               .epoch = in.getEpoch(),
                               .objectsDone = in.getObjectsDone(),
                               .objectsTotal = in.getObjectsTotal(),
                               .bytesSent = in.getBytesSent(),
                               .seconds = in.getSeconds(),
                               .objectsStuck = in.getObjectsStuck()};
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
  const uint64_t kept = std::erase_if(
      scrub.corruptObjects, [this](const auto& id) { return isScrubbedObjectInTrash(store_, id); });
  scrub.corrupt -= std::min(scrub.corrupt, kept);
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
