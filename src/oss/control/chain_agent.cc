#include "oss/control/chain_agent.h"

#include <kj/debug.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <utility>
#include <vector>

#include "oss/chain/marks.h"
#include "protocol/map_update.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr kj::Duration kRepeatReportsAfter = 250 * kj::MILLISECONDS;
constexpr kj::Duration kRepeatReportsAfterMax = 2 * kj::SECONDS;
constexpr kj::Duration kResignTimeout = 2 * kj::SECONDS;

// A new member of a parity group serves only if too many fragments were lost for a rebuild.
bool mayHaveLostObjects(const ChainRow& row) {
  return row.isGroup() && std::ranges::any_of(row.members, [](const ChainMember& member) {
           return member.serves() && member.isNew;
         });
}

void encodeScrub(const ScrubStatus& in, rpc::ScrubStatus::Builder out) {
  out.setRunning(in.running);
  out.setStartedSeconds(in.startedSeconds);
  out.setFinishedSeconds(in.finishedSeconds);
  out.setObjectsDone(in.objectsDone);
  out.setObjectsTotal(in.objectsTotal);
  out.setBytesDone(in.bytesDone);
  out.setRepaired(in.repaired);
  out.setCorrupt(in.corrupt);
  auto objects = out.initCorruptObjects(in.corruptObjects.size());
  for (size_t i = 0; i < in.corruptObjects.size(); ++i) {
    const auto id = encodeObjectId(in.corruptObjects[i]);
    objects.set(i, kj::arrayPtr(id.data(), id.size()));
  }
}

void encodeResync(const ChainEpoch& in, rpc::ResyncProgress::Builder out) {
  out.setChain(in.row.id.value);
  out.setEpoch(in.row.epoch);
  out.setObjectsDone(in.objectsDone);
  out.setObjectsTotal(std::max(in.objectsTotal.load(), in.objectsDone.load()));
  out.setObjectsStuck(in.objectsStuck);
  out.setBytesSent(in.bytesSent);
  out.setSeconds((std::chrono::steady_clock::now() - in.begun) / std::chrono::seconds(1));
}

}  // namespace

ChainAgent::ChainAgent(kj::Timer& timer, Ost& ost, Workers workers)
    : timer_(timer), ost_(ost), scrubber_(ost, workers) {
  ost_.chainReported.add(this, [this] {
    const std::scoped_lock lock(mutex_);
    if (wake_.get() != nullptr) wake_->fulfill();
    wake_ = nullptr;
  });
}

ChainAgent::~ChainAgent() {
  ost_.chainReported.remove(this);
}

void ChainAgent::describe(rpc::OstRegistration::Builder registration) {
  registration.setVerifier(ost_.index->verifier());
  ObjectIndex::Reader reader(*ost_.index);
  const auto chains = ChainMarks::chains(reader);
  KJ_REQUIRE(chains.ok(), "cannot read the object index");
  auto list = registration.initChains(std::min<size_t>(chains->size(), rpc::CHAINS_PER_OST_MAX));
  for (uint32_t i = 0; i < list.size(); ++i) list.set(i, (*chains)[i].value);
  auto rows = registration.initKnownRows(knownRows_.rows().size());
  uint32_t next = 0;
  for (const auto& [id, row] : knownRows_.rows())
    rows.set(next++, kj::arrayPtr(row.data(), row.size()).asBytes());
}

void ChainAgent::fillStats(rpc::OstStats::Builder stats) {
  scrubber_.addCorrupt(ost_.chains.takeCorrupt());
  encodeScrub(scrubber_.status(), stats.initScrub());
  auto epochs = ost_.chains.epochs();
  std::erase_if(epochs, [](const auto& epoch) { return !epoch->resyncs(); });
  auto resyncs = stats.initResyncs(epochs.size());
  for (size_t i = 0; i < epochs.size(); ++i) encodeResync(*epochs[i], resyncs[i]);
}

// An MDS that knows no chains sends an empty update.
void ChainAgent::apply(rpc::ChainUpdate::Reader update, const std::string& mdsHost) {
  std::map<uint32_t, PeerAddress> peers;
  for (auto peer : update.getPeers()) {
    KJ_REQUIRE(peer.getPorts().size() <= kOstPortsMax, "the MDS sent an OST with too many ports");
    PeerAddress& address = peers[peer.getIndex()];
    address.host = isAnyHost(peer.getHost().cStr()) ? mdsHost : peer.getHost().cStr();
    for (const uint16_t port : peer.getPorts()) address.ports.push_back(port);
  }
  const auto rows = decodeChains(update.getRows());
  knownRows_.update(rows);
  ost_.chains.apply(ost_.target.index, rows, std::move(peers));
  version_ = update.getVersion();
  if (version_ == 0) return;
  ost_.chains.setRebuildRate(update.getRebuildBytesPerSecond());
  scrubber_.configure(update.getScrubIntervalSeconds(), update.getScrubBytesPerSecond());
  if (std::ranges::any_of(rows, mayHaveLostObjects)) scrubber_.start();  // it reports them
}

kj::Promise<void> ChainAgent::follow(rpc::OstLease::Client lease, std::string mdsHost) {
  if (version_ == 0) return kj::NEVER_DONE;
  return watch(lease, std::move(mdsHost)).exclusiveJoin(sendReports(lease));
}

kj::Promise<void> ChainAgent::watch(rpc::OstLease::Client lease, std::string mdsHost) {
  for (;;) {
    auto request = lease.watchChainsRequest();
    request.setVersion(version_);
    const auto response = co_await request.send();
    apply(response.getUpdate(), mdsHost);
  }
}

// A report that has had no effect yet is repeated less and less often, because a slow MDS is the
// usual reason.
kj::Promise<void> ChainAgent::sendReports(rpc::OstLease::Client lease) {
  std::vector<ChainReport> sent;
  auto pause = kRepeatReportsAfter;
  for (auto repeatAt = timer_.now();;) {
    auto woken = kj::newPromiseAndCrossThreadFulfiller<void>();
    {
      const std::scoped_lock lock(mutex_);
      wake_ = kj::mv(woken.fulfiller);
    }
    // A resignation is held back until then.
    const bool lent = ost_.chains.loansUntil() >= std::chrono::steady_clock::now();
    const auto reports = ost_.chains.reports();
    const bool hasNews = std::ranges::any_of(
        reports, [&](const ChainReport& each) { return !std::ranges::binary_search(sent, each); });
    if (hasNews || (!reports.empty() && timer_.now() >= repeatAt)) {
      auto request = lease.reportChainsRequest();
      auto list = request.initReports(std::min<size_t>(reports.size(), rpc::CHAINS_PER_OST_MAX));
      for (uint32_t i = 0; i < list.size(); ++i) {
        list[i].setChain(reports[i].chain.value);
        list[i].setEpoch(reports[i].epoch);
        list[i].setKind(static_cast<rpc::ChainReport::Kind>(reports[i].kind));
        list[i].setSuspect(reports[i].suspect);
      }
      co_await request.send();
      sent = reports;
      std::ranges::sort(sent);
      pause = hasNews ? kRepeatReportsAfter : std::min(2 * pause, kRepeatReportsAfterMax);
      repeatAt = timer_.now() + pause;
    }
    if (lent) woken.promise = woken.promise.exclusiveJoin(timer_.afterDelay(kRepeatReportsAfter));
    if (!reports.empty()) woken.promise = woken.promise.exclusiveJoin(timer_.atTime(repeatAt));
    co_await woken.promise;
  }
}

kj::Promise<void> ChainAgent::resignAll(kj::Maybe<rpc::OstLease::Client> lease) {
  ost_.chains.resignAll();
  return reportStopped(kj::mv(lease));
}

kj::Promise<void> ChainAgent::reportStopped(kj::Maybe<rpc::OstLease::Client> lease) {
  if (ost_.chains.epochs().empty()) co_return;
  auto client = KJ_UNWRAP_OR(lease, co_return);
  while (ost_.chains.loansUntil() >= std::chrono::steady_clock::now())
    co_await timer_.afterDelay(20 * kj::MILLISECONDS);
  try {
    co_await timer_.timeoutAfter(kResignTimeout, client.resignAllRequest().send());
  } catch (const kj::Exception& exception) {
    spdlog::warn("{}: cannot tell the MDS that it stops, so writes wait for its lease: {}",
                 ost_.name, words(exception));
  }
}

}  // namespace trainfs::oss
