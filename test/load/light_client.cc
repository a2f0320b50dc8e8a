#include "load/light_client.h"

#include <sys/stat.h>

#include <string_view>
#include <utility>

#include "client/base/realtime.h"
#include "client/oss/replica_table.h"
#include "striping/layout.h"
#include "striping/layout_text.h"

namespace trainfs::load {

namespace {

// As in src/client/ops/directory_reader.cc.
constexpr uint32_t kFirstListedEntries = 64;
constexpr uint32_t kListedNames = 4096;
constexpr std::chrono::seconds kAccessTimesInterval{5};  // as in src/client/client.cc

}  // namespace

LightClient::LightClient(Simulation& simulation, MockStorage& storage, uint32_t rank,
                         const Role& role)
    : simulation_(simulation),
      storage_(storage),
      rank_(rank),
      session_(simulation, role),
      bulk_(simulation, session_),
      activity_(simulation, session_) {}

kj::Promise<void> LightClient::mount() {
  co_await session_.start();
  activity_.start();
  co_await attributes(kRootInode);
}

kj::Promise<void> LightClient::restart(client::RecordFile& records) {
  activity_.stop();
  bulk_.disconnect();
  dropCaches();
  co_await session_.restart(records);
  activity_.start();
}

kj::Promise<void> LightClient::unmount() {
  activity_.stop();
  bulk_.disconnect();
  return session_.end();
}

void LightClient::dropCaches() {
  session_.dropCache();
  prefetches_ = std::make_unique<client::EntryPrefetchRule>();
}

// ---- path resolution ----

FileInfo* LightClient::cachedInode(InodeId inode) {
  auto* cache = session_.cache();
  return cache == nullptr ? nullptr : cache->findInode(inode);
}

kj::Promise<FileInfo> LightClient::attributes(InodeId inode) {
  if (const auto* cached = cachedInode(inode)) co_return FileInfo(*cached);
  co_return FileInfo::of(valueOrFail(co_await session_.getattr(inode), "stat"));
}

// Returns current attributes too. The kernel needs those of each directory to check permissions.
kj::Promise<std::optional<FileInfo>> LightClient::lookup(Place place) {
  auto* cache = session_.cache();
  auto cached = cache == nullptr ? std::nullopt : cache->findEntry(place.directory, place.name);
  if (cached == kNoInode) co_return std::nullopt;
  if (cached) {
    if (cache->usePrefetched(place.directory, place.name)) prefetches_->hit(place.directory);
    co_return co_await attributes(*cached);
  }
  auto found = valueOrFail(co_await session_.lookup(place.directory, place.name), "lookup");
  if (!found.node) co_return std::nullopt;
  if (found.keepName)
    if (const auto request = prefetches_->missed(place.directory, place.parent))
      simulation_.inBackground(prefetch(place.directory, *request));
  co_return FileInfo::of(*found.node);
}

kj::Promise<void> LightClient::prefetch(InodeId directory,
                                        client::EntryPrefetchRule::Request request) {
  const auto page = valueOrFail(co_await session_.prefetch(directory, request), "prefetch");
  prefetches_->fetched(directory, page);
}

kj::Promise<LightClient::Place> LightClient::findParent(std::string path) {
  if (cachedInode(kRootInode) == nullptr) co_await attributes(kRootInode);
  Place place{kRootInode, {}};
  for (size_t start = 0;;) {
    const size_t slash = path.find('/', start);
    place.name = path.substr(start, slash - start);
    if (slash == std::string::npos) co_return kj::mv(place);
    auto directory = co_await lookup(place);
    if (!directory) failJob("directory " + path.substr(0, slash) + " is missing");
    place.parent = std::exchange(place.directory, directory->inode);
    start = slash + 1;
  }
}

// ---- namespace ----

kj::Promise<std::optional<FileInfo>> LightClient::stat(std::string path) {
  const auto start = Clock::now();
  KJ_DEFER(activity_.countMetadata(start));
  Place place = co_await findParent(std::move(path));
  co_return co_await lookup(std::move(place));
}

// The kernel asks for attributes with the first page only.
kj::Promise<std::vector<std::string>> LightClient::list(std::string path) {
  auto directory = co_await stat(path);
  if (!directory) failJob("directory " + path + " is missing");
  noteAccess(directory->inode);
  std::vector<std::string> names;
  for (uint64_t cookie = 0;;) {
    const bool first = cookie == 0;
    if (!first) prefetches_->listedNames(directory->inode, cookie);
    auto page = valueOrFail(co_await session_.readdir(directory->inode, cookie,
                                                      first ? kFirstListedEntries : kListedNames,
                                                      first ? Listed::kNodes : Listed::kNames),
                            "readdir");
    for (auto& entry : page.entries) {
      names.push_back(std::move(entry.name));
      cookie = entry.cookie;
    }
    for (std::string_view packed = page.names; auto name = unpack(packed);) {
      names.emplace_back(name->name);
      cookie = name->cookie;
    }
    if (page.end) co_return kj::mv(names);
  }
}

kj::Promise<void> LightClient::makeDirectories(std::string path) {
  for (size_t end = 0; end != std::string::npos;) {
    end = path.find('/', end + 1);
    const Place place = co_await findParent(path.substr(0, end));
    if (co_await lookup(place)) continue;
    client::CreateOp op{
        .parent = place.directory, .name = place.name, .mode = S_IFDIR | 0777, .umask = 022};
    auto outcome = co_await session_.execute(std::move(op));
    if (outcome.errnoOrZero() != EEXIST)
      valueOrFail(std::move(outcome), "mkdir");
    else if (!co_await lookup(place))
      failJob("mkdir failed with EEXIST, but the directory is missing");
  }
}

kj::Promise<void> LightClient::rename(std::string from, std::string to) {
  const Place source = co_await findParent(std::move(from));
  const Place target = co_await findParent(std::move(to));
  if (!co_await lookup(source)) failJob("rename: the file is missing");
  co_await lookup(target);
  client::RenameOp op{.parent = source.directory,
                      .name = source.name,
                      .newParent = target.directory,
                      .newName = target.name};
  valueOrFail(co_await session_.execute(std::move(op)), "rename");
}

// ---- files ----

kj::Promise<FileInfo> LightClient::openForReading(std::string path) {
  auto file = co_await stat(std::move(path));
  if (!file) failJob("open: the file is missing");
  ++simulation_.results.filesOpened;
  auto& state = session_.opens()[file->inode];
  ++state.handles;
  // Under a delegation the MDS learns of the open only from the reply to a recall.
  if (cachedInode(file->inode) != nullptr) co_return kj::mv(*file);
  state.knownToMds = true;
  co_return FileInfo::of(valueOrFail(co_await session_.openForReading(file->inode), "open"));
}

kj::Promise<FileInfo> LightClient::create(std::string path, std::string layout) {
  const Place place = co_await findParent(std::move(path));
  if (co_await lookup(place)) failJob("create: the file exists already");
  client::CreateOp op{.parent = place.directory,
                      .name = place.name,
                      .mode = S_IFREG | 0666,
                      .umask = 022,
                      .opening = client::Opening::kWriting};
  auto outcome = valueOrFail(co_await session_.execute(std::move(op)), "create");
  if (outcome.node && !layout.empty()) {
    SetXattrOp set{outcome.node->attributes.inode, striping::kLayoutXattr, std::move(layout)};
    outcome = valueOrFail(co_await session_.execute(std::move(set)), "setstripe");
  }
  if (!outcome.node) failJob("create: the reply has no inode");
  co_return FileInfo::of(*outcome.node);
}

kj::Promise<void> LightClient::read(FileInfo file, FileRange range) {
  const auto start = Clock::now();
  const auto plan = striping::split(file.inode, *file.layout, range);
  if (range.endBytes() > file.sizeBytes || !plan.holes.empty())
    failJob("read: the file has less data than was written");
  for (const auto& extent : plan.extents) co_await transfer(BulkOp::kRead, extent);
  activity_.countData(file, /*isWrite=*/false, range.lengthBytes, start);
  noteAccess(file.inode);
}

kj::Promise<void> LightClient::writeAndSync(FileInfo file, uint64_t sizeBytes) {
  const auto start = Clock::now();
  auto plan = striping::split(file.inode, *file.layout, {0, sizeBytes});
  while (plan.firstUninstantiated) {
    auto node = co_await session_.instantiate(file.inode, *plan.firstUninstantiated);
    plan = striping::split(file.inode, *valueOrFail(node, "write").layout, {0, sizeBytes});
  }
  ReportOp report{.inode = file.inode,
                  .sizeBytes = sizeBytes,
                  .usedBytes = roundUpToAllocation(sizeBytes),
                  .mtime = client::realtime(),
                  .stillWriting = true,
                  .settings = file.settings};
  for (const auto& extent : plan.extents) {
    co_await transfer(BulkOp::kWrite, extent);
    report.exists.emplace_back(extent.object.component, extent.object.stripe);
  }
  session_.opens().at(file.inode).unreported = std::move(report);
  for (const auto& extent : plan.extents) co_await transfer(BulkOp::kSync, extent);
  co_await session_.report(file.inode);
  activity_.countData(file, /*isWrite=*/true, sizeBytes, start);
}

// A change goes to the head, and a read to any member. Nothing: the map has no such OST.
std::optional<MockStorage::Request> LightClient::route(BulkOp op, const ObjectExtent& extent,
                                                       uint32_t attempt) {
  MockStorage::Request request{.op = op,
                               .extent = extent,
                               .ost = extent.chain.value,
                               .session = session_.id(),
                               .sessionEpoch = session_.epoch()};
  if (isReplicated(extent.chain)) {
    const auto* chain = session_.routes().find(extent.chain);
    if (chain == nullptr || chain->serving == 0) return std::nullopt;
    request.ost = chain->osts.at(op == BulkOp::kRead ? (rank_ + attempt) % chain->serving : 0);
    request.chainEpoch = chain->epoch;
  }
  if (!session_.isActive(request.ost)) return std::nullopt;
  return request;
}

kj::Promise<void> LightClient::transfer(BulkOp op, ObjectExtent extent) {
  if (!isReplicated(extent.chain) && extent.chain.value >= simulation_.settings.mockOsts)
    co_return co_await bulk_.transfer(op, extent);
  const auto start = Clock::now();
  for (uint32_t attempt = 0;; ++attempt) {
    const auto request = route(op, extent, attempt);
    if (!request) co_await session_.requireChain(extent.chain);
    if (request && co_await storage_.serve(*request)) {
      if (op != BulkOp::kSync)
        activity_.countOstRequest(request->ost, op == BulkOp::kWrite, extent.lengthBytes, start);
      co_return;
    }
    co_await simulation_.nodeTimer.afterDelay(client::retryDelay(attempt).count() *
                                              kj::MILLISECONDS);
  }
}

kj::Promise<void> LightClient::close(FileInfo file) {
  auto& opens = session_.opens();
  auto& state = opens.at(file.inode);
  if (--state.handles != 0) return kj::READY_NOW;
  const bool knownToMds = state.knownToMds;
  opens.erase(file.inode);
  return knownToMds ? session_.release(file.inode) : kj::READY_NOW;
}

// ---- access times ----

void LightClient::noteAccess(InodeId inode) {
  auto* cached = cachedInode(inode);
  if (cached == nullptr || accessed_.size() == kAccessedMax) return;
  if (!std::exchange(cached->atimeIsDue, false)) return;
  if (accessed_.empty()) firstAccessedAt_ = Clock::now();
  accessed_.push_back({inode, client::realtime(), cached->settings});
}

bool LightClient::areAccessTimesDue() const {
  return accessed_.size() == kAccessedMax ||
         (!accessed_.empty() && Clock::now() - firstAccessedAt_ >= kAccessTimesInterval);
}

kj::Promise<void> LightClient::reportAccessTimes() {
  if (accessed_.empty()) co_return;
  AccessedOp op{std::exchange(accessed_, {})};
  valueOrFail(co_await session_.execute(std::move(op)), "update of access times");
}

}  // namespace trainfs::load
