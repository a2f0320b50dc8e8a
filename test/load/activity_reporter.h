// The activity reports of one simulated client. They have the contents and the pace of those of
// the real ActivityMeter, which needs a thread and a whole client. Owned by a LightClient.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <vector>

#include "activity/records.h"
#include "client/base/ost_usage.h"
#include "load/base/simulation.h"
#include "load/light_session.h"
#include "load/metadata_cache.h"

namespace trainfs::load {

class ActivityReporter {
 public:
  ActivityReporter(Simulation& simulation, LightSession& session)
      : simulation_(simulation), session_(session) {}

  // While the client has a session.
  void start();
  void stop() { running_ = nullptr; }

  void countMetadata(Clock::time_point start);
  void countData(const FileInfo& file, bool isWrite, uint64_t bytes, Clock::time_point start);
  void countOstRequest(uint32_t ost, bool isWrite, uint64_t bytes, Clock::time_point start);
  // Sends what has been counted, if anything.
  kj::Promise<void> flush();

 private:
  kj::Promise<void> run();
  uint64_t countCall(activity::Counter calls, activity::Counter time, Clock::time_point start);
  activity::Report takeReport();

  Simulation& simulation_;
  LightSession& session_;
  bool isOn_ = false, hasCounted_ = false;
  activity::Usage usage_;
  std::vector<activity::FileUse> files_;
  client::OstUsage osts_;
  uint64_t lastNumber_ = 0;
  kj::Duration interval_ = 1 * kj::SECONDS;  // the MDS chooses it
  Condition counted_;
  kj::Promise<void> running_ = nullptr;
};

}  // namespace trainfs::load
