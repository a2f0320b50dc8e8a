// What one rank has measured, and the JSON in which ranks exchange tasks and results. A figure of 0
// was not measured. Rates are per second. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "tfs/bench/plan.h"

namespace trainfs::tfs::bench {

// Bytes or files.
struct Amount {
  double count = 0, seconds = 0;
  double rate() const { return seconds > 0 ? count / seconds : 0; }
};

struct DiskResult {
  uint32_t ost = 0;
  double readRate = 0, writeRate = 0;
  std::string whyNot = {};  // a figure is missing
};

struct LinkResult {
  uint32_t ost = 0;
  bool isLocal = false;
  double rate = 0, roundTripUs = 0;
};

struct StreamResult {
  Amount bytes = {};
  std::map<uint32_t, uint64_t> bytesByChain = {};
  std::string whyWarm = {};  // a read may have come from the servers' memory
  // Of the rank's node and mount.
  double cpuBusy = 0;
  std::string saturatedLink = {};
  double serverShare = 0;  // of the latency of requests to OSTs: what was not on the wire
};

struct Problem {
  int code = 0;  // an errno; 0: only a note
  std::string text = {};
};

struct RankResult {
  std::string node = {};
  std::vector<DiskResult> disks = {};
  std::vector<LinkResult> links = {};  // also, without figures, the servers of `network`
  Amount network = {};
  StreamResult write = {}, read = {};
  Amount create = {}, stat = {}, readSmall = {};
  std::vector<Problem> problems = {};
};

// The decoders throw nlohmann::json::exception.
nlohmann::json encodeResult(const RankResult& result);
RankResult decodeResult(const nlohmann::json& json);
nlohmann::json encodeTasks(const Tasks& tasks);
Tasks decodeTasks(const nlohmann::json& json);

}  // namespace trainfs::tfs::bench
