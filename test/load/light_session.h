// The MDS session of one simulated client. The real client's MdsSession connects, renews, resumes,
// reclaims and resends. This class adds promises for the requests, and answers the MDS's calls from
// a MetadataCache and a list of open files. Owned by a LightClient.
#pragma once

#include <kj/async.h>

#include <cstring>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "activity/records.h"
#include "client/mds/mds_client.h"
#include "client/mds/mds_session.h"
#include "client/prefetch/entry_prefetch_rule.h"
#include "load/base/chain_routes.h"
#include "load/base/dialer.h"
#include "load/base/simulation.h"
#include "load/metadata_cache.h"

namespace trainfs::load {

// What a simulated client stands for.
struct Role {
  std::string name;
  uint32_t node = 0;       // from Simulation::newNode(); several clients may share one
  bool isLibrary = false;  // a process that uses the library, and not a mount
};

class LightSession final : private client::MdsEvents {
 public:
  LightSession(Simulation& simulation, const Role& role);
  ~LightSession() noexcept override = default;

  kj::Promise<void> start();
  // As the client process that follows a crashed one: resumes the session with empty caches.
  // `records` must be those of a successor.
  kj::Promise<void> restart(client::RecordFile& records);
  kj::Promise<void> end();
  bool isOpen() const { return session_.get() != nullptr; }
  // Renews the session now. If it has ended, that counts as an eviction.
  kj::Promise<void> verify();

  // Each sends one request and caches what the reply allows.
  kj::Promise<Result<client::LookedUp>> lookup(InodeId directory, std::string name);
  kj::Promise<Result<client::Node>> getattr(InodeId inode);
  kj::Promise<Result<client::Node>> openForReading(InodeId inode);
  kj::Promise<Result<client::Node>> instantiate(InodeId inode, uint8_t component);
  kj::Promise<Result<client::DirPage>> readdir(InodeId directory, uint64_t cookie,
                                               uint32_t entriesMax, Listed listed);
  kj::Promise<Result<client::EntryPrefetchRule::Page>> prefetch(
      InodeId directory, client::EntryPrefetchRule::Request wanted);
  kj::Promise<Result<client::Outcome>> execute(client::Operation op, bool urgent = false);
  kj::Promise<void> release(InodeId inode);
  // Has the MDS add the chain to the map, if that is partial.
  kj::Promise<void> requireChain(ChainId chain);
  kj::Promise<Result<activity::Reply>> reportActivity(activity::Report report);
  // For parts of the real client that make their own calls.
  void submit(std::unique_ptr<client::MdsCall> call) { session_->submit(std::move(call)); }
  client::MdsEvents& events() { return *this; }
  // Reports what was written to an open file since the last report, if anything.
  kj::Promise<void> report(InodeId inode, bool urgent = false);

  struct OpenState {
    uint32_t handles = 0;
    bool writing = false;
    bool knownToMds = false;
    std::optional<ReportOp> unreported;
  };
  std::map<InodeId, OpenState>& opens() { return opens_; }
  // Null while the lease is not valid.
  MetadataCache* cache();
  void dropCache() { cache_.recall({}); }

  Dialer& dialer() { return dialer_; }
  SessionId id() const { return id_; }
  uint32_t epoch() const { return epoch_; }
  FeatureLevel featureLevel() const { return featureLevel_; }
  bool hasPartialMap() const { return hasPartialMap_; }
  bool isActive(uint32_t ost) const { return ost < activeOsts_.size() && activeOsts_[ost]; }
  const OstAddress& realOst(uint32_t ost) const { return realOsts_.at(ost); }
  const ChainRoutes& routes() const { return routes_; }
  // Resolves when this client's cluster map shows the OST in that state.
  kj::Promise<void> untilOstIs(uint32_t ost, bool active);

 private:
  template <typename T, typename Send, typename Decode>
  kj::Promise<Result<T>> ask(client::MdsCallKind kind, Send send, Decode decode);
  template <typename Send>
  kj::Promise<Result<client::Node>> askForNode(client::MdsCallKind kind, Send send);
  void cacheOutcome(const client::Operation& op, const Result<client::Outcome>& outcome,
                    MetadataCache::Tick askedAt);
  void countEviction(SessionId session);
  void connect();

  void sessionOpened(SessionId session, uint32_t epoch, bool fresh,
                     std::vector<InodeId> removed) override;
  void mapChanged(ClusterMap map) override;
  void recalled(uint16_t /*mdt*/, const std::vector<Recall>& recalls, Forgotten done) override;
  void tellWrites(InodeId inode) override;
  ReportOp written(InodeId inode) override;
  void writeBack(InodeId, std::function<void()> done) override { done(); }
  void trusted(uint16_t, client::BootClock::time_point until) override { leaseEnd_ = until; }
  void lapsed(uint16_t) override { cache_.recall({}); }
  void batchDiverged(const std::vector<BatchedChange>& changes, int error) override;
  std::vector<client::OpenFile> openFiles(uint16_t mdt) override;
  std::vector<client::OpenFile> openAmong(const std::vector<InodeId>& inodes) override;
  std::vector<FileLock> heldLocks(uint16_t) override { return {}; }

  Simulation& simulation_;
  const bool isLibrary_;
  Dialer dialer_;
  client::MdsClientOptions options_;
  MetadataCache cache_;
  std::map<InodeId, OpenState> opens_;
  SessionId id_;
  SessionId lastEvicted_;
  uint32_t epoch_ = 0;
  uint64_t openings_ = 0;  // how often a session was opened or resumed
  client::BootClock::time_point leaseEnd_;
  FeatureLevel featureLevel_ = 0;
  bool hasPartialMap_ = false;
  std::vector<bool> activeOsts_;
  ChainRoutes routes_;
  std::map<uint32_t, OstAddress> realOsts_;  // the addresses of mock OSTs are not needed
  Condition changed_;                        // the session or the map
  kj::Own<client::MdsSession> session_;
};

// A callback of the client library, and the promise that it fulfills.
template <typename T>
std::pair<client::Answer<T>, kj::Promise<Result<T>>> promiseAnswer() {
  auto [promise, fulfiller] = kj::newPromiseAndFulfiller<Result<T>>();
  auto shared = std::make_shared<decltype(fulfiller)>(kj::mv(fulfiller));
  return {[shared](Result<T> result) { (*shared)->fulfill(std::move(result)); }, kj::mv(promise)};
}

// The value, or failJob() with the name of the system call and the error.
template <typename T>
T valueOrFail(Result<T> result, const char* call) {
  if (!result) failJob(std::string(call) + ": " + std::strerror(result.error().code()));
  return *std::move(result);
}

}  // namespace trainfs::load
