#include "mds/cluster/services/lost_osts.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "mds/cluster/map/ost_figures.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/trash/kept_scan.h"
#include "striping/layout.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::mds {
namespace {

constexpr size_t kRecreatedPerPage = 1024;  // objects
// Together these stay below the OSS's timeout for a registration.
constexpr kj::Duration kScanTimePerCall = 1 * kj::SECONDS;
constexpr kj::Duration kRecreateTimeout = 8 * kj::SECONDS;
constexpr kj::Duration kLeasePoll = 100 * kj::MILLISECONDS;

using SizedObjects = std::vector<std::pair<ObjectId, uint64_t>>;  // with their sizes in bytes

// Adds the objects of the file that the OST had or may have had. The `exists` flags alone are not
// enough while the file is open for writing, because a writer reports them late.
void addObjectsOn(uint32_t index, const View& view, const InodeRecord& record,
                  const KeptInode* kept, SizedObjects& objects) {
  const InodeId inode = record.attributes.inode;
  const auto layout = decodeLayoutOf(record);
  for (const auto& [object, chain, exists] : striping::objectsOf(inode, layout, false)) {
    if (chain.value != index) continue;
    const uint64_t sizeBytes =
        striping::objectSize(layout, object.component, object.stripe, record.attributes.sizeBytes);
    if (kept != nullptr ? kept->needsSize : !sessionsOf(view, Relation::kWriter, inode).empty())
      objects.emplace_back(object, kFileBytesMax);
    else if (exists)
      objects.emplace_back(object, sizeBytes);
  }
}

SizedObjects nextObjectsOn(uint32_t index, const View& view, FileCursor& files) {
  SizedObjects objects;
  const ScanPage::Rules rules{.workMax = kRecreatedPerPage, .skipsCorrupt = true};
  advanceWithKept(view, files, rules, [&](const InodeRecord& record, const KeptInode* kept) {
    const size_t before = objects.size();
    addObjectsOn(index, view, record, kept, objects);
    return objects.size() - before;
  });
  return objects;
}

kj::Promise<void> recreate(rpc::OssControl::Client control, const SizedObjects& objects) {
  if (objects.empty()) return kj::evalLast([] {});
  auto request = control.recreateRequest();
  auto list = request.initObjects(objects.size());
  for (size_t i = 0; i < objects.size(); ++i) {
    const auto id = encodeObjectId(objects[i].first);
    list[i].setObject(kj::arrayPtr(id.data(), id.size()));
    list[i].setSizeBytes(objects[i].second);
  }
  return request.send().ignoreResult();
}

}  // namespace

LostOsts::LostOsts(const Parts& parts) : parts_(parts), mdt_(mdtIndex(*parts.store.snapshot())) {}

// ---- the operator's commands ----

Refusal LostOsts::checkRequest(uint32_t index) const {
  if (mdt_ != 0)
    return {EINVAL, "this server does not serve MDT0000; give the mount source of the file system"};
  if (parts_.osts.find(index) == nullptr || parts_.osts.config().isRemoved(index))
    return {ENOENT, fmt::format("there is no {}; 'tfs osts' lists the OSTs", nameOf(index))};
  return {};
}

Refusal LostOsts::checkLevel() const {
  const FeatureLevel level = parts_.osts.map().featureLevel;
  if (level >= kLevelLostOsts) return {};
  return {EOPNOTSUPP,
          fmt::format("giving up an OST requires feature level {}, but the file system is at level "
                      "{}; run 'tfs upgrade --allow-down-osts' first",
                      kLevelLostOsts, level)};
}

bool LostOsts::mayBeServing(uint32_t index) const {
  const Ost& ost = *parts_.osts.find(index);
  return ost.active || ost.leaseUntil > parts_.timer.now();
}

// An OST whose node has just died is active until its lease expires.
kj::Promise<bool> LostOsts::responds(uint32_t index) {
  auto request = figuresOf(parts_.osts, parts_.timer, std::vector<uint32_t>(1, index));
  const auto replies = co_await request;
  co_return replies.front().error == 0;
}

kj::Promise<Refusal> LostOsts::addToConfig(uint32_t index) {
  const LostTarget target{index, parts_.osts.find(index)->record.uuid};
  return parts_.config.change([target](ClusterConfig& config) -> Refusal {
    if (config.isLost(target.index, target.uuid)) return {};
    if (config.lostTargets.size() >= kLostTargetsMax) return {E2BIG, "too many lost targets"};
    config.lostTargets.push_back(target);
    return {};
  });
}

kj::Promise<Refusal> LostOsts::declareLost(uint32_t index) {
  if (auto refusal = checkRequest(index); refusal.error != 0) co_return refusal;
  if (auto refusal = checkLevel(); refusal.error != 0) co_return refusal;
  const auto deadline =
      parts_.timer.now() + 2 * parts_.options.ostTerm + parts_.osts.find(index)->grace;
  while (!parts_.osts.isLost(index) && mayBeServing(index)) {
    // Its OSS may have other OSTs, so it need not be stopped. A replacement waits for the lease.
    if (!parts_.osts.find(index)->diskFault.empty()) break;
    const bool serving = co_await responds(index);
    if (serving || parts_.timer.now() >= deadline) {
      const auto& record = parts_.osts.find(index)->record;
      co_return Refusal{EBUSY,
                        fmt::format("{} is serving on {}; check the index, or stop that OSS first",
                                    nameOf(index), nodeOf(record))};
    }
    co_await parts_.timer.afterDelay(kLeasePoll);
  }
  co_return co_await addToConfig(index);
}

kj::Promise<Refusal> LostOsts::declareFound(uint32_t index) {
  if (auto refusal = checkRequest(index); refusal.error != 0) co_return refusal;
  const auto& lostTargets = parts_.osts.config().lostTargets;
  if (std::ranges::find(lostTargets, index, &LostTarget::index) == lostTargets.end())
    co_return Refusal{};
  const Refusal replaced{
      EEXIST, fmt::format("{} has been replaced; its former disk cannot return", nameOf(index))};
  if (!parts_.osts.isLost(index)) co_return Refusal(replaced);
  scans_.erase(index);
  const LostTarget target{index, parts_.osts.find(index)->record.uuid};
  auto change = parts_.config.change([target](ClusterConfig& config) {
    std::erase(config.lostTargets, target);
    return Refusal{};
  });
  const auto refusal = co_await change;
  co_return Refusal(refusal.error == EEXIST ? replaced : refusal);
}

// ---- replacements ----

kj::Promise<Refusal> LostOsts::prepareReplacement(Candidate candidate,
                                                  rpc::OssControl::Client control) {
  const uint32_t index = candidate.index;
  if (parts_.osts.isLost(index)) {
    if (!parts_.osts.find(index)->diskFault.empty() && mayBeServing(index))
      co_return Refusal{EBUSY, "waiting for the lease of the former target to expire"};
    co_return co_await continueScan(std::move(candidate), kj::mv(control));
  }
  if (mdt_ != 0) co_return Refusal{EBUSY, "waiting for the cluster configuration from MDT0000"};
  const bool serving = co_await responds(index);
  if (serving)
    co_return Refusal{
        EADDRINUSE,
        fmt::format("{} was serving when this replacement started; check --index, or stop the old "
                    "target and run 'tfs ost lost {}'",
                    nameOf(index), index)};
  co_return Refusal{
      EADDRINUSE,
      fmt::format("{} is down, but has not been declared lost; check --index or, if its disk is "
                  "gone for good, run 'tfs ost lost {}'",
                  nameOf(index), index)};
}

// The OST stays lost during the scan, so no file gets new data on it.
kj::Promise<Refusal> LostOsts::continueScan(Candidate candidate, rpc::OssControl::Client control) {
  const auto start = parts_.timer.now();
  if (auto& scan = scans_[candidate.index]; scan.uuid != candidate.uuid) {
    if (!scan.uuid.empty() && start - scan.lastCall < parts_.options.ostTerm)
      co_return Refusal{EBUSY, "another target is taking over this index"};
    spdlog::info("{}: target {} is taking over; marking the lost objects on it",
                 nameOf(candidate.index), candidate.uuid);
    scan = {.uuid = candidate.uuid};
  }
  for (FileCursor files = scans_[candidate.index].files; !files.isAtEnd();) {
    if (parts_.timer.now() - start >= kScanTimePerCall)
      co_return Refusal{EBUSY, "marking the objects of the former target as lost"};
    scans_[candidate.index].lastCall = parts_.timer.now();
    auto scanPage = [index = candidate.index, files](const View& view) {
      FileCursor next = files;
      auto found = nextObjectsOn(index, view, next);
      return std::pair(std::move(found), next);
    };
    const auto page = co_await parts_.readers.scan(scanPage);
    const SizedObjects& objects = page.first;
    files = page.second;
    try {
      co_await parts_.timer.timeoutAfter(kRecreateTimeout, recreate(control, objects));
    } catch (const kj::Exception& exception) {
      co_return Refusal{EAGAIN, "cannot mark the lost objects: " + words(exception)};
    }
    const auto scan = scans_.find(candidate.index);
    if (scan == scans_.end() || scan->second.uuid != candidate.uuid)
      co_return Refusal{EBUSY, "the state of the OST has changed"};
    scan->second.files = files;
  }
  co_return Refusal{};
}

}  // namespace trainfs::mds
