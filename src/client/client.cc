#include "client/client.h"

#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <future>
#include <iterator>

#include "auth/keyring.h"
#include "client/activity/activity_meter.h"
#include "client/cache/attribute_view.h"
#include "client/cache/handle_view.h"
#include "client/cache/loss_view.h"
#include "client/cache/open_view.h"
#include "client/cache/report_view.h"
#include "client/dirops/async_dirops.h"
#include "client/disk_cache/disk_cache.h"
#include "client/file/idle_opens.h"
#include "client/heat/read_heat.h"
#include "client/invariants.h"
#include "client/mds/snapshot_pin.h"
#include "client/mds/use_chains.h"

namespace trainfs::client {

namespace {

constexpr std::chrono::seconds kReportEvery{5};

template <typename Options>
Options connectedTo(Options options, Statistics& statistics, const Inodes& inodes,
                    const std::shared_ptr<auth::Keyring>& keyring) {
  options.statistics = &statistics;
  options.grants = inodes.grants();
  options.keyring = keyring;
  return options;
}

DataClientOptions withDemand(DataClientOptions options, ChainDemand* demand) {
  options.demand = demand;
  return options;
}

// `mds` may be set later.
std::unique_ptr<ChainDemand> makeChainDemand(const std::unique_ptr<MdsClient>* mds) {
  return std::make_unique<ChainDemand>(
      [mds](uint16_t mdt, std::vector<uint32_t> chains, std::function<void()> done) {
        useChains(**mds, mdt, std::move(chains), std::move(done));
      });
}

// The names of `path` after those of `directory`. None if it ends before them, and nothing if it
// leads elsewhere.
std::optional<std::vector<std::string>> namesBelow(std::string_view directory,
                                                   const std::vector<std::string>& path) {
  auto name = path.begin();
  for (; name != path.end() && !directory.empty(); ++name) {
    const size_t end = std::min(directory.find('/', 1), directory.size());
    if (directory.substr(1, end - 1) != *name) return std::nullopt;
    directory.remove_prefix(end);
  }
  return std::vector(name, path.end());
}

}  // namespace

Client::Client(const MdsClientOptions& mds, const DataClientOptions& data)
    : keyring_(mds.keyring),
      writesBack_(mds.writesBack),
      rootQuota_(mds.rootQuota),
      records_(mds.records),
      softTimeout_(mds.soft ? std::optional(mds.softTimeout) : std::nullopt),
      demand_(mds.takesPartialMap ? makeChainDemand(&mds_) : nullptr),
      data_(DataClient::create(
          connectedTo(withDemand(data, demand_.get()), statistics_, inodes_, keyring_))),
      mds_(MdsClient::create(connectedTo(mds, statistics_, inodes_, keyring_), *this)),
      accessTimes_(*mds_),
      heat_(std::make_unique<ReadHeat>(*mds_, alarms_)),
      activity_(std::make_unique<ActivityMeter>(*mds_, inodes_, statistics_, mds.node)),
      appendTurns_(
          *mds_, coherence_, [this](InodeId inode) { return inodes_.isKept(inode); }, records_),
      files_(*mds_, *data_, inodes_, coherence_, appendTurns_, recalls_, alarms_,
             [this](InodeId inode, std::function<void()> done) {
               upper_->invalidateAttributes(inode, std::move(done));
             }),
      locks_(*mds_, heldLocks_, statistics_, [this](InodeId inode, std::function<void()> next) {
        afterAbandoned(inode, std::move(next));
      }) {
  inodes_.onUnkept([this](InodeId inode) { upper_->invalidatePagesLater(inode); });
  files_.earlyReads().setDropPages([this](InodeId inode, std::function<void()> done) {
    upperCache().invalidatePages(inode, std::move(done));
  });
  if (softTimeout_) files_.restores().setTimeout(*softTimeout_);
  activity_->losses().watch(lostChanges_);
  data_->onStaleSession([this] { mds_->checkSession(); });
}

Client::~Client() {
  stop();
}

void Client::serveSnapshot() {
  snapshot_ = std::make_unique<SnapshotPin>(*mds_, alarms_, records_);
}

void Client::start(UpperCache& upper, std::function<void()> onTick) {
  upper_ = &upper;
  onTick_ = std::move(onTick);
  mds_->start();
  reporter_.stepWithin(kReportEvery);
  isRunning_ = true;
}

void Client::stop() {
  if (!std::exchange(isRunning_, false)) return;
  reporter_.stop();
  activity_->stop();
  files_.restores().stop();
  alarms_.stop();
  if (diskCache_) diskCache_->stop();
  // What one of them still answers may ask the other, so both objects stay until both have stopped.
  mds_->stop();
  data_.reset();
}

std::string Client::waitForUuid() {
  const auto answer = std::make_shared<std::promise<std::string>>();
  auto uuid = answer->get_future();
  mds_->uuid([answer](Result<std::string> known) { answer->set_value(known ? *known : ""); });
  return uuid.get();
}

std::string Client::openDiskCache(disk::CacheOptions options, const std::string& fsname) {
  options.fileSystem = disk::fileSystemHash(fsname, waitForUuid());
  diskCache_ =
      std::make_unique<DiskCache>(files_, coherence_, dataTags_, alarms_, std::move(options));
  readAhead_.setSource(*diskCache_);
  activity_->setDiskCache(diskCache_.get());
  return diskCache_->start();
}

Status Client::chooseRoot(const std::vector<std::string>& path, std::chrono::seconds timeout,
                          const std::function<void()>& whileWaiting, std::string& message,
                          const OnDirectory& onDirectory) {
  timeout += kEvictionWait;
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  InodeId directory = key().root();
  std::string so, notice;
  std::vector<std::string> names = path;
  if (directory != kRootInode) {
    const auto limited = key().get();
    so = limited->path;
    auto below = namesBelow(so, path);
    if (!below) {
      message = fmt::format("key '{}' is limited to {}; mount that directory or one below it",
                            limited->name, so);
      return Errno(ENOENT);
    }
    names = *std::move(below);
    if (path.size() < static_cast<size_t>(std::ranges::count(so, '/')))
      notice = fmt::format("key '{}' is limited to {}; mounting that directory", limited->name, so);
    names.insert(names.begin(), "");  // the directory itself may have been removed
  }
  const auto fail = [&](int code) {
    message = so + ": " + std::strerror(code);
    return Errno(code);
  };
  const auto timeOut = [&](std::chrono::seconds after, std::string_view option) {
    message = fmt::format(
        "{}: the lookup timed out after {} seconds, because an MDS is down or is waiting for "
        "another client; see 'tfs health', or raise {}",
        so, after.count(), option);
    return Errno(ETIMEDOUT);
  };
  for (auto& name : names) {
    const auto askedAt = std::chrono::steady_clock::now();
    auto answer = std::make_shared<std::promise<Result<LookedUp>>>();
    auto answered = answer->get_future();
    if (name.empty()) {
      mds_->getattr(directory, [answer](Result<Node> node) {
        if (!node && !isGone(node.errnoOrZero())) return answer->set_value(node.error());
        answer->set_value(node ? LookedUp{.node = *node} : LookedUp{});
      });
    } else {
      so += "/" + name;
      mds_->lookup(directory, name, [answer](Result<LookedUp> found) { answer->set_value(found); });
    }
    while (answered.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready) {
      whileWaiting();
      if (std::chrono::steady_clock::now() >= deadline) return timeOut(timeout, "connect_timeout");
    }
    auto found = answered.get();
    // A soft mount reports its timeout as EIO, on which `bg` and `retry` would give up.
    const auto waited =
        std::chrono::round<std::chrono::seconds>(std::chrono::steady_clock::now() - askedAt);
    if (found.errnoOrZero() == EIO && timesOutAfter(waited)) return timeOut(waited, "soft_timeout");
    if (!found) return fail(found.error().code());
    if (!found->node) return fail(ENOENT);
    if (!S_ISDIR(found->node->attributes.mode)) return fail(ENOTDIR);
    directory = found->node->attributes.inode;
    if (onDirectory) onDirectory(so, found->node->attributes);
  }
  if (!notice.empty()) spdlog::info("{}", notice);
  inodes_.setRoot(directory);
  return Done{};
}

bool Client::admitsAttributes(Inode& inode, const Inodes::Taken& taken,
                              const Coherence::Answering& answering) {
  if (!taken.current || !answering.mayCache()) return false;
  return AttributeView(inode).isUnchangedSince(taken.changedAt);
}

// ---- what the MDS says ----

void Client::mapChanged(ClusterMap map) {
  const auto credential = keyring_ ? keyring_->credential() : nullptr;
  heat_->mapChanged(map, credential && credential->key.readOnly);
  activity_->mapChanged(map);
  for (const auto& mdt : map.mdts)
    if (mdt.index < kMdtsMax) knownMdts_[mdt.index] = true;
  const auto rolledBack = dataTags_.update(map);
  data_->setMap(std::move(map));
  auto files = inodes_.filesOn(rolledBack);
  if (files.empty()) return;
  spdlog::info("OSTs may have lost data; dropping the cached data of {} files", files.size());
  for (auto id : files) inodes_.forgetState(id);
  upper_->invalidate({.data = std::move(files)}, [] {});
}

void Client::sessionOpened(SessionId session, uint32_t epoch, bool fresh,
                           std::vector<InodeId> removed) {
  if (!removed.empty())
    spdlog::error(
        "{} open files were removed by other clients while this client had no MDS session",
        removed.size());
  auto mdt = session.mdt();
  if (snapshot_) snapshot_->sessionOpened(mdt, fresh);
  if (adoptKey() && !hadSession_.empty()) {  // it may not see what is cached
    forgetLateMutation();
    upper_->rightsChanged();
  }
  inodes_.renewGrants(mdt);
  if (fresh && hadSession_.contains(mdt)) coherence_.forbid();
  if (fresh) {
    data_->setRemoved(mdt, std::move(removed));
    if (hadSession_.contains(mdt)) files_.layouts().doubtLayouts(mdt);
    appendTurns_.lose(mdt);
    if (auto* dirops = mds_->asyncDirops()) dirops->lose(mdt);
  }
  if (auto* dirops = mds_->asyncDirops()) dirops->queue().noteSession(session);
  files_.writeBack().noteSession(session);
  data_->setSession(session, epoch);
  lostChanges_.announceSoon();
  bool lapsed = lapsed_.erase(mdt) != 0;
  if (hadSession_.insert(mdt).second) {
    if (mdt == 0) coherence_.allow(coherence_.version());
    return;
  }
  if (fresh) {
    inodes_.recall({{Kept::kEverything, kNoInode}});  // the kernel: allowCaching()
    loseLocks(mdt);
    files_.reports().loseUnreported(mdt);
  }
  if (fresh || lapsed) allowCaching();
}

void Client::sessionInherited(uint16_t mdt, BootClock::time_point until) {
  hadSession_.insert(mdt);
  trusted_[mdt] = until;
}

bool Client::adoptKey() {
  const auto credential = keyring_ ? keyring_->credential() : nullptr;
  return inodes_.setKey(credential ? auth::PeerKey(credential, &credential->key) : nullptr);
}

// As after an eviction, but without waiting for the next session, which may never come.
void Client::denied(uint16_t mdt) {
  if (!hadSession_.contains(mdt)) return;
  if (!lapsed_.contains(mdt)) lapsed(mdt);
  if (snapshot_) snapshot_->denied(mdt);
  upper_->rightsChanged();
  files_.writeBack().lose(mdt);
  if (auto* dirops = mds_->asyncDirops()) dirops->lose(mdt);
  files_.reports().loseUnreported(mdt);
}

void Client::forgetLateMutation() {
  inodes_.forgetAll();
  upper_->invalidateAll([] {});
}

void Client::pauseWrites(InodeId id, bool sync, std::function<void(bool)> done) {
  mds_->hurry();  // the last report of a closed file may be waiting
  const auto inode = inodes_.find(id);
  if (!inode) return done(false);
  files_.syncs().pauseWrites(inode, sync, std::move(done));
}

void Client::holdRecalled(InodeId directory) {
  if (auto* dirops = mds_->asyncDirops()) dirops->recalled(directory);
}

void Client::batchDiverged(const std::vector<BatchedChange>& changes, int error) {
  std::set<InodeId> affected;
  size_t count = 0;
  for (const auto& change : changes) {
    if (!change.isMutation()) continue;
    ++count;
    affected.insert(change.directory);
    if (!change.removesInode()) affected.insert(change.inode);
    if (change.kind == BatchedChange::Kind::kRename) affected.insert(change.otherDirectory);
  }
  if (count == 0) return;
  if (error == 0) {
    for (auto id : affected) {
      inodes_.forgetState(id);
      upper_->invalidateAttributes(id, [] {});
    }
    return;
  }
  spdlog::error(
      "{} asynchronous creates and unlinks may have been lost: {}; the next fsync, change or "
      "rename that depends on them returns EIO",
      count, std::strerror(error));
  lostChanges_.addBatch(changes);
  for (auto id : affected) {
    {
      const auto inode = inodes_.obtain(id);
      LossView(*inode).addForHandles();
    }
    inodes_.dropIfUnused(id);
  }
  forgetLateMutation();
}

// Others may have had them since, and have read or written what they protected: nobody who had one
// gets another before he has let go of it, and his next fsync or close says that something is
// wrong.
void Client::loseLocks(uint16_t mdt) {
  constexpr size_t kLinesMax = 16;
  size_t lost = 0;
  for (auto id : heldLocks_.lose(mdt)) {
    if (auto inode = inodes_.find(id)) LossView(*inode).addForHandles();
    if (++lost <= kLinesMax)
      spdlog::error("the file locks on inode {} were lost when the MDS session ended", id.value);
  }
  if (lost > kLinesMax)
    spdlog::error("the file locks on {} more inodes were lost", lost - kLinesMax);
}

void Client::afterAbandoned(InodeId id, std::function<void()> next) {
  const Subjects needed{{Subject::Part::kAnyMetadata}, {Subject::Part::kData, id}};
  abandonedChanges_.after(needed, [this, id, next = std::move(next)] {
    if (auto inode = inodes_.find(id))
      inode->access->shared([next](OrderedAccess::Pass) { next(); });
    else
      next();
  });
}

void Client::recalled(uint16_t mdt, const std::vector<Recall>& recalls, Forgotten done) {
  mds_->hurry();  // what was closed is in nobody's way
  recalls_.add();
  ++statistics_.recalls;
  auto stale = std::make_shared<Inodes::Stale>(inodes_.recall(recalls));
  coherence_.settle();
  auto forgotten = [this, stale, done = std::move(done)] {
    inheritedCaches_.afterAll([this, stale, done] {
      auto inodes = std::move(stale->data);
      std::ranges::copy(stale->attributes, std::back_inserter(inodes));
      done(std::move(inodes));
      recalls_.settled();
    });
  };
  // The reply must not wait for another MDT, which may be down.
  appendTurns_.tell(mdt, [this, mdt, stale, forgotten = std::move(forgotten)] {
    std::vector<InodePtr> written;
    for (auto* ids : {&stale->attributes, &stale->data})
      for (auto id : *ids)
        if (auto inode = inodes_.find(id);
            inode && id.birthMdt() == mdt && inodes_.isUnreported(*inode))
          written.push_back(std::move(inode));
    files_.reports().reportAll(std::move(written), FileReports::Reason::kRecall,
                               [this, stale, forgotten] { upper_->invalidate(*stale, forgotten); });
  });
}

void Client::grown(InodeId id, uint64_t sizeBytes, std::function<void(bool)> done) {
  auto inode = inodes_.find(id);
  if (!inode || sizeBytes > kFileBytesMax) return done(false);
  if (!HandleView(*inode).isMappable()) return done(false);
  upper_->extend(id, sizeBytes, [done = std::move(done)] { done(true); });
}

OpenFile Client::uses(InodeId id) {
  auto inode = inodes_.find(id);
  if (!inode) return {id};
  return OpenView(*inode).reportUse();
}

// The client that asks may be opening the file.
ReportOp Client::written(InodeId id) {
  auto inode = inodes_.find(id);
  if (!inode) return {.inode = id};
  inodes_.tellGrowth(*inode);
  return ReportView(*inode).current();
}

void Client::writeBack(InodeId id, std::function<void()> done) {
  auto inode = inodes_.find(id);
  if (!inode) return done();
  files_.writeBack().flush(inode, std::move(done));
}

bool Client::isWriteBackStuck(InodeId id) {
  auto inode = inodes_.find(id);
  return inode && files_.writeBack().isStuck(*inode);
}

std::vector<FileLock> Client::heldLocks(uint16_t mdt) {
  auto locks = heldLocks_.all();
  std::ranges::copy(appendTurns_.claims(), std::back_inserter(locks));
  std::erase_if(locks, [&](auto& lock) { return lock.inode.birthMdt() != mdt; });
  return locks;
}

// Others may change now what this client keeps. If they have, it was evicted, as the next answer
// says.
void Client::lapsed(uint16_t mdt) {
  lapsed_.insert(mdt);
  spdlog::warn("MDS lease{} not renewed; caching is disabled until the MDS responds",
               mdt == 0 ? "" : fmt::format(" of MDT{:04x}", mdt));
  coherence_.forbid();
  inodes_.forgetAll();
  upper_->invalidateAll([] {});
  idleGate_.open(mdt);
}

std::optional<std::vector<OpenFile>> Client::beginIdle(uint16_t mdt,
                                                       BootClock::duration unusedFor) {
  if (lapsed_.contains(mdt) || !idleGate_.close(mdt, unusedFor)) return std::nullopt;
  auto opens = heldLocks(mdt).empty() ? announceIdleOpens(inodes_, mdt) : std::nullopt;
  if (!opens) idleGate_.open(mdt);
  return opens;
}

// trusted() allows caching again.
void Client::delegationsLost(uint16_t mdt) {
  lapsed_.insert(mdt);
  coherence_.forbid();
  inodes_.recall({{Kept::kEverything, kNoInode}});
}

// What is kept may be any MDT's, so all have to be heard of.
void Client::trusted(uint16_t mdt, BootClock::time_point until) {
  if (snapshot_) snapshot_->trusted(mdt, until);
  trusted_[mdt] = until;
  coherence_.trustUntil(
      std::ranges::min_element(trusted_, {}, &decltype(trusted_)::value_type::second)->second);
  if (lapsed_.erase(mdt) != 0) allowCaching();
}

// Meanwhile cached handles of old may have filled the page cache again: begin anew.
void Client::allowCaching() {
  if (!lapsed_.empty()) return;
  auto version = coherence_.version();
  inodes_.forgetAll();
  upper_->invalidateAll([this, version] { coherence_.allow(version); });
}

// ---- reports ----

void Client::tick() {
  noteBrokenInvariant(*this, brokenInvariant(*this));
  for (auto& inode : inodes_.unreported()) {
    noteBrokenInvariant(*this, brokenInvariant(*inode));
    files_.reports().reportInPassing(inode);
  }
  accessTimes_.tell();
  inodes_.entries().tick();
  if (snapshot_) snapshot_->renew();
  if (onTick_) onTick_();
  namesAhead_.dropIdle();
  walkAhead_.dropIdle();
  openAhead_.dropIdle();
  readAhead_.dropOld();
  importAhead_.tick();
  lostChanges_.tick();
  activity_->losses().tick();
  inodes_.dropIdle();
  files_.writeBack().buffers().trim();
  if (records_ != nullptr) records_->trim();
  reporter_.stepWithin(kReportEvery);
}

}  // namespace trainfs::client
