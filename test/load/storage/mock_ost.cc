#include "load/storage/mock_ost.h"

#include <kj/debug.h>
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>
#include <string>

#include "process/start_number.h"
#include "protocol/map_update.h"
#include "trainfs/base/space.h"

namespace trainfs::load {

namespace {

// Before a report is repeated, as in src/oss/control/chain_agent.cc.
constexpr kj::Duration kChainReportPause = 250 * kj::MILLISECONDS;
constexpr kj::Duration kChainReportPauseMax = 2 * kj::SECONDS;
constexpr std::chrono::milliseconds kMockResyncTime{200};

constexpr Space kMockSpace{.totalBytes = 16'384 * kGiB,
                           .freeBytes = 8'192 * kGiB,
                           .availableBytes = 8'192 * kGiB,
                           .files = 1'000'000'000,
                           .freeFiles = 500'000'000};

bool runsResync(const oss::ChainEpoch& epoch) {
  return epoch.isHead() && epoch.hasSyncing() && !epoch.ended;
}

}  // namespace

// ---- registration ----

void MockOst::boot() {
  if (start_ == acceptedStart_) start_ = nextStartNumber(acceptedStart_, simulation_.random());
  verifier_ = simulation_.random();
  epochs_.clear();
  board_ = std::make_unique<oss::ChainBoard>();
  board_->onReport = [this] { reported_.notify(); };
}

void MockOst::describe(rpc::OstRegistration::Builder registration) const {
  registration.setIndex(index_);
  registration.setUuid(fmt::format("00000000-0000-4000-8000-{:012x}", index_).c_str());
  registration.setStart(start_);
  registration.setAcceptedStart(acceptedStart_);
  registration.setVerifier(verifier_);
  auto chains = registration.initChains(rows_.size());
  for (uint32_t i = 0; i < chains.size(); ++i) chains.set(i, rows_[i].id.value);
  encodeChains(rows_, registration.initKnownRows(rows_.size()));
  fillStats(registration.initStats());
}

void MockOst::fillStats(rpc::OstStats::Builder stats) const {
  encodeSpace(kMockSpace, stats);
  const auto count =
      std::ranges::count_if(epochs_, [](const auto& each) { return runsResync(*each.second); });
  auto resyncs = stats.initResyncs(count);
  uint32_t next = 0;
  for (const auto& [chain, epoch] : epochs_) {
    if (!runsResync(*epoch)) continue;
    auto progress = resyncs[next++];
    progress.setChain(chain.value);
    progress.setEpoch(epoch->row.epoch);
    progress.setObjectsTotal(1);
  }
}

void MockOst::noteRegistered(rpc::ChainUpdate::Reader update) {
  acceptedStart_ = start_;
  apply(update);
}

// ---- chains ----

void MockOst::apply(rpc::ChainUpdate::Reader update) {
  version_ = update.getVersion();
  rows_ = decodeChains(update.getRows());
  board_->apply(index_, rows_, {});
  for (auto& epoch : board_->epochs()) epochs_[epoch->row.id] = epoch;
}

kj::Promise<void> MockOst::follow(rpc::OstLease::Client client) {
  if (version_ == 0) return kj::NEVER_DONE;
  return watch(client).exclusiveJoin(sendReports(client));
}

kj::Promise<void> MockOst::watch(rpc::OstLease::Client client) {
  for (;;) {
    auto request = client.watchChainsRequest();
    request.setVersion(version_);
    const auto reply = co_await request.send();
    ++simulation_.results.chainUpdates;
    apply(reply.getUpdate());
  }
}

// Returns whether a resync is still running.
bool MockOst::finishResyncs() {
  bool isRunning = false;
  for (const auto& [chain, epoch] : epochs_) {
    if (!runsResync(*epoch) || epoch->workersResynced != 0) continue;
    if (Clock::now() - epoch->begun < kMockResyncTime) {
      isRunning = true;
      continue;
    }
    ++epoch->workersResynced;
    ++simulation_.results.resyncs;
    board_->report(*epoch, ChainReport::Kind::kResynced);
  }
  return isRunning;
}

kj::Promise<void> MockOst::sendReports(rpc::OstLease::Client client) {
  auto& timer = simulation_.nodeTimer;
  std::set<ChainReport> sent;
  auto pause = kChainReportPause;
  for (auto repeatAt = timer.now();;) {
    const bool isResyncing = finishResyncs();
    auto woken = reported_.wait();
    const auto reports = board_->reports();
    const bool hasNews =
        std::ranges::any_of(reports, [&](const ChainReport& each) { return !sent.contains(each); });
    if (hasNews || (!reports.empty() && timer.now() >= repeatAt)) {
      auto request = client.reportChainsRequest();
      auto list = request.initReports(reports.size());
      for (uint32_t i = 0; i < list.size(); ++i) {
        list[i].setChain(reports[i].chain.value);
        list[i].setEpoch(reports[i].epoch);
        list[i].setKind(static_cast<rpc::ChainReport::Kind>(reports[i].kind));
        list[i].setSuspect(reports[i].suspect);
      }
      co_await request.send();
      sent = std::set<ChainReport>(reports.begin(), reports.end());
      pause = hasNews ? kChainReportPause : std::min(2 * pause, kChainReportPauseMax);
      repeatAt = timer.now() + pause;
    }
    if (isResyncing) woken = woken.exclusiveJoin(timer.afterDelay(kChainReportPause));
    if (!reports.empty()) woken = woken.exclusiveJoin(timer.atTime(repeatAt));
    co_await woken;
  }
}

oss::ChainEpochPtr MockOst::epochOf(ChainId chain) const {
  const auto found = epochs_.find(chain);
  return found == epochs_.end() ? nullptr : found->second;
}

void MockOst::requireHead(uint32_t chain, uint32_t epoch) const {
  if (chain == 0) return;
  const auto known = epochOf({chain});
  const bool isHead = known && known->isHead() && !known->ended && known->row.epoch == epoch;
  KJ_REQUIRE(isHead, "this OST is not the head in that epoch");
}

bool MockOst::areChainsWhole() const {
  return std::ranges::all_of(rows_, [this](const ChainRow& row) {
    if (row.find(index_) == nullptr) return true;
    const auto epoch = epochOf(row.id);
    return epoch != nullptr && !epoch->ended && row.allServe();
  });
}

}  // namespace trainfs::load
