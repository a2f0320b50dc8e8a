#include "mds/cluster/replication/chain_service.h"

#include <kj/debug.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <utility>

#include "mds/base/data_tag.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "process/start_number.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

constexpr kj::Duration kSupervisorStepEvery = 100 * kj::MILLISECONDS;
// With more OSTs than this, changes of the map do not cause further steps.
constexpr size_t kEagerSupervisionOstsMax = 32;
// Then a step looks at thousands of chains if many OSTs are down. It gets a tenth of the time.
constexpr int64_t kSupervisorPausePerStepTime = 10;
constexpr kj::Duration kSupervisorPauseMax = 2 * kj::SECONDS;
constexpr size_t kLoggedRowsPerBatchMax = 64;

chains::Instant instantOf(kj::TimePoint time) {
  return chains::Instant((time - kj::origin<kj::TimePoint>()) / kj::NANOSECONDS);
}

// The ID of a corrupt row is never used again: OSTs and layouts still refer to it.
chains::ChainTable storedChainTable(const View& view) {
  chains::ChainTable table;
  view.forEach(kChainsPrefix, [&](std::string_view key, std::string_view value) {
    const ChainId id = chainOfKey(key);
    auto row = decodeChainRow(value);
    if (row && row->id == id) {
      table.load(std::move(*row));
    } else {
      spdlog::error("the record of chain {} is corrupt; its files cannot be read", chainName(id));
      table.reserve(id);
    }
  });
  return table;
}

std::string describeMembers(const ChainRow& row) {
  std::string text;
  for (const auto& member : row.members)
    text +=
        fmt::format("{}OST {} {}{}{}{}", text.empty() ? "" : ", ", member.ost, nameOf(member.state),
                    member.isNew ? " (new)" : "", member.leaving ? " (leaving)" : "",
                    member.mustResign ? " (asked to resign)" : "");
  return text;
}

void logChainChanges(const std::vector<ChainRow>& rows, const OstTable& osts) {
  size_t created = 0;
  size_t changed = 0;
  for (const auto& row : rows) {
    const ChainRow* before = osts.chain(row.id);
    if (before == nullptr)
      ++created;
    else if (before->members != publicRow(row).members && ++changed <= kLoggedRowsPerBatchMax)
      spdlog::log(row.margin() < 0 ? spdlog::level::warn : spdlog::level::info,
                  "chain {} is in epoch {}: {}", chainName(row.id), row.epoch,
                  describeMembers(row));
  }
  if (changed > kLoggedRowsPerBatchMax)
    spdlog::info("{} more chains have changed", changed - kLoggedRowsPerBatchMax);
  if (created > 0) spdlog::info("created {} chains", created);
}

}  // namespace

ChainService::ChainService(const Parts& parts)
    : parts_(parts),
      isMdt0_(mdtIndex(*parts.store.snapshot()) == 0),
      supervisor_(storedChainTable(*parts.store.snapshot()),
                  chains::Duration(parts.options.ostTerm / kj::NANOSECONDS), parts.options.random,
                  now()),
      adoption_(supervisor_.table(), chains::Duration(parts.options.ostTerm / kj::NANOSECONDS),
                now()),
      updates_(parts.osts),
      progress_(parts.osts, parts.store) {
  for (const auto& [index, ost] : parts_.osts.all()) locate(ost);
  takeConfig();
  std::vector<ChainRow> rows;
  for (const auto& [id, row] : supervisor_.table().rows()) rows.push_back(row);
  publish(std::move(rows));
}

chains::Instant ChainService::now() const {
  return instantOf(parts_.timer.now());
}

// ---- supervision ----

kj::Promise<void> ChainService::run() {
  if (!isMdt0_) return kj::READY_NOW;
  return supervise().exclusiveJoin(storeChanges());
}

kj::Promise<void> ChainService::supervise() {
  auto& osts = parts_.osts;
  for (;;) {
    const auto began = std::chrono::steady_clock::now();
    step();
    const std::chrono::nanoseconds took = std::chrono::steady_clock::now() - began;
    auto pause = kSupervisorStepEvery;
    if (osts.all().size() > kEagerSupervisionOstsMax)
      pause = std::clamp(took.count() * kSupervisorPausePerStepTime * kj::NANOSECONDS,
                         kSupervisorStepEvery, kSupervisorPauseMax);
    auto next = osts.wantedChainsChanged();
    const bool inUse = !supervisor_.table().rows().empty() || !osts.wantedChains().empty();
    if (inUse) next = next.exclusiveJoin(parts_.timer.afterDelay(pause));
    if (!inUse || osts.all().size() <= kEagerSupervisionOstsMax)
      next = next.exclusiveJoin(osts.changed());
    co_await next;
  }
}

void ChainService::step() {
  const auto& osts = parts_.osts;
  takeConfig();
  if (osts.map().featureLevel < kLevelReplication) return;
  if (supervisor_.table().rows().empty() && osts.wantedChains().empty()) return;
  for (const auto& [pool, kind] : osts.wantedChains()) supervisor_.want(pool, kind);
  for (const auto& [index, ost] : osts.all())
    observe(ost, osts.isExpected(ost) || arriving_.contains(index));
  for (auto& row : adoption_.takeDue(supervisor_.table(), now()))
    supervisor_.adopt(std::move(row), now());
  supervisor_.step(now(), osts.settling() || adoption_.isBusy(now()));
  decided_.notify();
  if (loggedHeldBack_.empty() && !supervisor_.heldBack().empty())
    spdlog::warn("a rebuild is held back: {}", supervisor_.heldBack());
  loggedHeldBack_ = supervisor_.heldBack();
}

void ChainService::takeConfig() {
  const auto& config = parts_.osts.config();
  if (std::exchange(configVersion_, config.version) == config.version) return;
  supervisor_.setConfig(config);
  updates_.setConfig(config);
}

void ChainService::locate(const Ost& ost) {
  supervisor_.locate(ost.record.index, nodeOf(ost.record), ost.record.rack);
}

void ChainService::observe(const Ost& ost, bool isComing) {
  supervisor_.observe(ost.record.index,
                      {.registered = ost.active,
                       .leaseUntil = isComing ? chains::Instant::max() : instantOf(ost.leaseUntil),
                       .lost = ost.lost,
                       .totalBytes = ost.space.totalBytes,
                       .availableBytes = ost.space.availableBytes,
                       .diskFailed = !ost.diskFault.empty()},
                      now());
}

// ---- storing ----

// What is decided while one batch is in the log goes into the next.
kj::Promise<void> ChainService::storeChanges() {
  for (;;) {
    while (!supervisor_.table().hasChanges()) co_await decided_.wait();
    auto rows = supervisor_.takeChanges();
    ++batchesBegun_;
    for (size_t next = 0; next < rows.size();) {
      StoreChainsOp op;
      while (next < rows.size() && op.rows.size() < kChainRowsPerCommandMax)
        op.rows.push_back(encodeChainRow(rows[next++]));
      const auto outcome = co_await parts_.commands.run(std::move(op));
      KJ_REQUIRE(outcome.error == 0, "cannot store the chain table", outcome.error);
    }
    logChainChanges(rows, parts_.osts);
    parts_.statistics.chainTransitions.add(rows.size());
    publish(std::move(rows));
    ++batchesStored_;
    stored_.notify();
  }
}

void ChainService::publish(std::vector<ChainRow> rows) {
  updates_.setRows(rows);
  for (auto& row : rows) row.verifier = dataTagOf(row.verifier);
  parts_.osts.setChains(std::move(rows));
}

kj::Promise<void> ChainService::flush() {
  const uint64_t batch = batchesBegun_ + (supervisor_.table().hasChanges() ? 1 : 0);
  decided_.notify();
  while (batchesStored_ < batch) co_await stored_.wait();
}

// ---- OSTs ----

// After --force-new-cluster the MDT may not know the OST's latest starts.
bool ChainService::lacksData(const RegisterOstOp& op, bool hasLostChanges) const {
  if (op.start == 0 || op.ports.empty()) return false;  // it will be refused
  const auto view = parts_.store.snapshot();
  const auto stored = view->get(ostKey(op.index));
  if (!stored) return false;
  const auto known = decodeOst(*stored);
  if (known.uuid != op.uuid) return parts_.osts.config().isLost(known.index, known.uuid);
  if (known.start == op.start || known.start == op.acceptedStart) return hasLostChanges;
  if (!op.olderCopy) return false;  // it will be refused
  return hasLostChanges || !isLowerBoundOfStart(known.start) ||
         isBeforeStart(known.start, op.acceptedStart, op.start);
}

std::optional<OstRecord> ChainService::findRepeated(const RegisterOstOp& op) const {
  if (arriving_.count(op.index) > 1 || op.start == 0) return std::nullopt;
  const auto view = parts_.store.snapshot();
  const auto stored = view->get(ostKey(op.index));
  if (!stored) return std::nullopt;
  auto known = decodeOst(*stored);
  if (known.uuid != op.uuid || known.start != op.start || known.host != op.host ||
      known.ports != op.ports || known.node != op.node || known.rack != op.rack ||
      clusterConfig(*view).isLost(op.index, op.uuid))
    return std::nullopt;
  return known;
}

kj::Promise<Refusal> ChainService::prepare(RegisterOstOp op, bool hasLostChanges) {
  if (supervisor_.table().chainsOf(op.index).empty()) co_return Refusal{};
  // Another registration could change what lacksData() has read.
  if (arriving_.count(op.index) > 1)
    co_return Refusal{EBUSY, "another registration of this OST is in progress"};
  if (!lacksData(op, hasLostChanges)) co_return Refusal{};
  observe(*parts_.osts.find(op.index));
  if (!supervisor_.wipe(op.index, now()))
    co_return Refusal{EBUSY, "waiting for the lease of the former target to expire"};
  spdlog::warn("{} registers without its latest data; its replicas will be copied again",
               nameOf(op.index));
  co_await flush();
  co_return Refusal{};
}

// A restarted OSS can offer its former start number again, so `server` identifies the process.
void ChainService::registered(rpc::OstRegistration::Reader request) {
  const uint32_t index = request.getIndex();
  locate(*parts_.osts.find(index));
  observe(*parts_.osts.find(index));
  supervisor_.registered(
      {.ost = index,
       .ostVerifier = request.getVerifier(),
       .incarnation = request.getServer() != 0 ? request.getServer() : request.getStart()},
      now());
  std::vector<ChainRow> known;
  for (const auto bytes : request.getKnownRows())
    if (auto row = decodeChainRow({bytes.asChars().begin(), bytes.size()}))
      known.push_back(*std::move(row));
  adoption_.report(index, known, supervisor_.table(), now());
  updates_.registered(index, request.getChains());
  progress_.take(index, request.getStats());
}

void ChainService::report(uint32_t ost, capnp::List<rpc::ChainReport>::Reader reports) {
  for (const auto in : reports) {
    if (in.getKind() > rpc::ChainReport::Kind::INTERRUPTED) continue;  // of a newer program
    supervisor_.report(ost,
                       {.chain = {in.getChain()},
                        .epoch = in.getEpoch(),
                        .kind = static_cast<ChainReport::Kind>(in.getKind()),
                        .suspect = in.getSuspect()},
                       now());
  }
  decided_.notify();
}

kj::Promise<void> ChainService::resignAll(uint32_t ost) {
  supervisor_.resignedAll(ost, now());
  return flush();
}

// ---- operators ----

kj::Promise<Refusal> ChainService::force(ChainId chain, uint32_t ost) {
  const auto name = chainName(chain);
  switch (supervisor_.force(chain, ost, now())) {
    case chains::ForceResult::kNoChain:
      co_return Refusal{ENOENT, "there is no chain " + name};
    case chains::ForceResult::kNoMember:
      co_return Refusal{ENOENT, fmt::format("{} is not a member of chain {}", nameOf(ost), name)};
    case chains::ForceResult::kHasHead:
      co_return Refusal{EEXIST, fmt::format("chain {} has a serving member; only a chain without "
                                            "one can be forced",
                                            name)};
    case chains::ForceResult::kIsGroup:
      co_return Refusal{EINVAL, fmt::format("{} is a parity group, and no single member has its "
                                            "data; start or replace the OSTs that are down",
                                            name)};
    case chains::ForceResult::kDown:
      co_return Refusal{EHOSTDOWN, nameOf(ost) + " is down; start its OSS first"};
    case chains::ForceResult::kDone:
      break;
  }
  spdlog::warn("an administrator forces chain {} to continue from {}", name, nameOf(ost));
  co_await flush();
  co_return Refusal{};
}

kj::Promise<Refusal> ChainService::moveMember(ChainId chain, uint32_t from, uint32_t to) {
  const auto name = chainName(chain);
  takeConfig();
  switch (supervisor_.moveMember(chain, from, to, now())) {
    case chains::MoveResult::kNoChain:
      co_return Refusal{ENOENT, "there is no chain " + name};
    case chains::MoveResult::kNoMember:
      co_return Refusal{ENOENT, fmt::format("{} is not a member of chain {}", nameOf(from), name)};
    case chains::MoveResult::kBusy:
      co_return Refusal{EBUSY, fmt::format("chain {} is degraded or changing, or {} is busy with "
                                           "other member moves",
                                           name, nameOf(to))};
    case chains::MoveResult::kBadTarget:
      co_return Refusal{EINVAL, fmt::format("{} cannot join chain {}: it is a member already, not "
                                            "in its pool, down, full, draining or in maintenance",
                                            nameOf(to), name)};
    case chains::MoveResult::kTooClose:
      co_return Refusal{EINVAL, fmt::format("{} shares a node or rack with another member of "
                                            "chain {}",
                                            nameOf(to), name)};
    case chains::MoveResult::kStarted:
      break;
  }
  co_await flush();
  co_return Refusal{};
}

void ChainService::encodeHeldBack(rpc::ReplicationStatus::Builder out) const {
  out.setHeldBack(supervisor_.heldBack());
}

void ChainService::encodeOstStatus(const std::vector<uint32_t>& indexes,
                                   rpc::ReplicationStatus::Builder out) const {
  auto list = out.initOsts(indexes.size());
  uint32_t next = 0;
  for (const uint32_t index : indexes) {
    const Ost& ost = parts_.osts.all().at(index);
    auto entry = list[next++];
    entry.setIndex(index);
    progress_.encodeScrub(index, entry);
    if (!ost.diskFault.empty()) entry.setDiskFault(ost.diskFault.c_str());
    if (ost.isWritable()) continue;
    // Without chains the supervisor is not told when an OST goes down.
    const auto since =
        supervisor_.downSince(index).value_or(instantOf(ost.leaseUntil - parts_.options.ostTerm));
    entry.setDownSeconds(std::max<int64_t>((now() - since) / std::chrono::seconds(1), 1));
  }
}

ChainCounts ChainService::counts() const {
  ChainCounts counts;
  if (!isMdt0_) return counts;
  for (const auto& row : parts_.osts.map().chains) {
    const bool syncs =
        std::ranges::count(row.members, MemberState::kSyncing, &ChainMember::state) != 0;
    if (row.margin() < 0)
      ++counts.unavailable;
    else if (!row.isGroup() && !row.isWritable())
      ++counts.readOnly;
    else if (row.isRedundant())
      ++counts.redundant;
    else
      ++(syncs ? counts.rebuilding : counts.degraded);
    // The old member of a move may be gone already, if it held nothing.
    for (const auto& member : row.members)
      if (member.isNew && !member.serves() && !member.leaving &&
          (member.getsChanges() || row.members.size() > membersOf(row.id)))
        ++counts.moves;
  }
  for (const auto& resync : progress_.resyncs()) {
    counts.objectsDone += resync.objectsDone;
    counts.objectsTotal += resync.objectsTotal;
  }
  return counts;
}

}  // namespace trainfs::mds
