// Decides when an OSS leaves an MDS that does not reply. Leaving makes all OSTs of the OSS register
// again, which a slow MDS can least afford. So calls have no timeouts of their own, and the OSS
// stays until another replica says that it leads, or the silence has lasted very long.
// Belongs to the control thread.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "mds.capnp.h"
#include "trainfs/base/growing_timeout.h"

namespace trainfs::oss {

class LeaderWatch {
 public:
  using Hello = rpc::Mds::HelloResults::Reader;
  struct Replicas {
    std::function<std::vector<std::string>()> nodes;  // HOST:PORT
    std::function<kj::Promise<kj::Own<kj::AsyncIoStream>>(std::string node)> connect;
    std::function<bool(Hello)> isReplica;  // of this MDT and file system
  };
  LeaderWatch(kj::Timer& timer, Replicas replicas)
      : timer_(timer), replicas_(std::move(replicas)), silenceLimit_(timer, kSilenceFactorMax) {}

  // Keep the result for as long as a call awaits its reply.
  [[nodiscard]] auto awaitReply() {
    ++awaited_;
    return kj::defer([this] { noteReply(); });
  }
  // From the reply to `hello`.
  void setTerm(uint64_t term) { term_ = term; }

  // Runs beside one connection, and throws when the OSS has to leave it.
  kj::Promise<void> run(std::string node);
  // The replica that made run() throw.
  std::optional<std::string> takeLeader() { return std::exchange(leader_, std::nullopt); }
  bool knowsLeader() const { return leader_.has_value(); }

 private:
  // Silence is counted in ticks, so that an OSS that was paused itself does not blame the MDS.
  static constexpr kj::Duration kTick = 500 * kj::MILLISECONDS;
  static constexpr uint32_t kTicksBeforeAsking = 4;
  static constexpr kj::Duration kSilenceBase = 10 * kj::SECONDS;
  static constexpr int64_t kSilenceFactorMax = 8;

  void noteReply();
  kj::Promise<void> throwIfLeader(std::string node);
  kj::Promise<void> askUntilLeader(std::string node);

  kj::Timer& timer_;
  const Replicas replicas_;
  GrowingTimeout silenceLimit_;
  uint64_t term_ = 0;
  uint32_t awaited_ = 0, silentTicks_ = 0;
  kj::Own<kj::PromiseFulfiller<void>> replied_;
  std::optional<std::string> leader_;
};

}  // namespace trainfs::oss
