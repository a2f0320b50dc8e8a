// One data worker that serves several OSTs for two MDTs, with a scripted MDS.
#pragma once

#include <array>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "lib/cpp/temp_dir.h"
#include "oss/data/data_worker.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::oss {

class SeveralOsts final : private SessionVerifier {
 public:
  static constexpr uint32_t kOsts = 3;
  static constexpr uint16_t kMdts = 2;

  explicit SeveralOsts(const WorkerConfig& config = {}, const std::string& uuid = "") {
    for (uint32_t index = 0; index < kOsts; ++index) {
      auto& ost = *osts_.emplace_back(std::make_unique<Ost>());
      ost.target.index = index;
      ost.target.uuid = uuid;
      ost.name = "test-OST000" + std::to_string(index);
      ost.directory = directories_[index].path();
      ost.index = std::make_unique<ObjectIndex>(ost.directory + "/index", ost.directory + "/note");
      ost.chainVersion = 1;
      for (uint16_t mdt = 0; mdt < kMdts; ++mdt) registerAgain(index, mdt);
    }
    Listener listener = listenOn("127.0.0.1", 0);
    port_ = listener.port;
    worker_ = std::make_unique<WorkerThread>(config, listener.socket, osts_, sessions_,
                                             static_cast<SessionVerifier&>(*this));
  }
  ~SeveralOsts() {
    resumeDisk();
    resumeMds();
  }

  static SessionId sessionOf(uint16_t mdt, uint64_t number = 1) {
    return {(uint64_t{mdt} << 48) | number};
  }
  uint16_t port() const { return port_; }
  const WorkerStatistics& statistics() const { return worker_->statistics(); }
  ClusterMap map(uint16_t mdt, FeatureLevel level) const {
    ClusterMap map{.mdt = mdt};
    map.featureLevel = level;
    for (uint32_t i = 0; i < kOsts; ++i)
      map.osts.push_back({.index = i, .host = "127.0.0.1", .ports = {port_}, .chainVersion = 1});
    return map;
  }

  void registerAgain(uint32_t ost, uint16_t mdt) {
    osts_[ost]->leases[mdt].begin(std::chrono::steady_clock::now() + std::chrono::hours(1));
  }
  void endLease(uint32_t ost, uint16_t mdt) { osts_[ost]->leases[mdt].extendTo({}); }

  // Until resumeDisk(), the OST's index commits nothing, so overwrites of synced data hang.
  void hangDisk(uint32_t ost) {
    auto hanging = std::make_shared<std::promise<void>>();
    disk_ = std::make_unique<std::promise<void>>();
    osts_[ost]->index->change({.object = {.inode = {999}}},
                              [hanging, resumed = disk_->get_future().share()](int) {
                                hanging->set_value();
                                resumed.wait();
                              });
    hanging->get_future().wait();
  }
  void resumeDisk() {
    if (auto disk = std::move(disk_)) disk->set_value();
  }

  // Until resumeMds(), the MDS of MDT 1 answers no session check.
  void hangMds() {
    std::lock_guard lock(mutex_);
    mdsHangs_ = true;
  }
  void resumeMds() {
    std::lock_guard lock(mutex_);
    mdsHangs_ = false;
    for (auto& done : std::exchange(checks_, {})) done({Verdict::kValid});
  }

  void fence(SessionId session, uint32_t epoch) {
    sessions_.fence(session, epoch);
    auto done = std::make_shared<std::promise<void>>();
    auto fenced = std::make_shared<const FencedEpochs>(FencedEpochs{{session.value, epoch}});
    worker_->post([=](DataWorker& worker) { worker.start(fenceOn(worker, fenced, done)); });
    done->get_future().wait();
  }

 private:
  static Task<> fenceOn(DataWorker& worker, std::shared_ptr<const FencedEpochs> fenced,
                        std::shared_ptr<std::promise<void>> done) {
    co_await worker.fence(std::move(fenced));
    done->set_value();
  }
  void check(uint32_t, SessionId session, uint32_t, bool,
             std::function<void(SessionCheck)> done) override {
    std::lock_guard lock(mutex_);
    if (mdsHangs_ && session.mdt() == 1)
      checks_.push_back(std::move(done));
    else
      done({Verdict::kValid});
  }

  std::array<test::TempDir, kOsts> directories_;
  std::vector<std::unique_ptr<Ost>> osts_;
  SessionTable sessions_;
  std::unique_ptr<std::promise<void>> disk_;
  std::mutex mutex_;
  bool mdsHangs_ = false;
  std::vector<std::function<void(SessionCheck)>> checks_;
  uint16_t port_ = 0;
  std::unique_ptr<WorkerThread> worker_;
};

}  // namespace trainfs::oss
