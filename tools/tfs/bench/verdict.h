// Turns the results of all ranks into totals, the parts that are slow, and the limit. Pure.
// tfs-bench(1) states the rules.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tfs/bench/results.h"

namespace trainfs::tfs::bench {

// A limit of `tfs qos` that applies to the whole run.
struct QosLimit {
  std::string subject;  // "user 1000"
  double bytesRate = 0, operationsRate = 0;
};

struct Measurements {
  ClusterStatus status = {};
  std::vector<uint32_t> osts = {};  // that the directory's files can use
  std::vector<RankResult> ranks = {};
  std::vector<QosLimit> limits = {};
  // A saturated interface of a server, if the caller may see their counters.
  std::string serverLinkInWrite = {}, serverLinkInRead = {};
};

struct SlowPart {
  std::string kind;    // ost, server or node
  std::string name;    // for programs
  std::string figure;  // read, write or link
  double rate = 0, usualRate = 0;
};

struct Verdict {
  std::string limit = "unknown";  // or disks, links, qos, cpu, mount
  std::string reason = {};
  // How much of their measured rate the mount has used. 0: unknown.
  double diskUse = 0, linkUse = 0;
};

struct NodeTotals {
  std::string name;
  double writeRate = 0, readRate = 0, networkRate = 0;
  uint32_t ranks = 0;
};

struct ServerLink {
  std::string server, node;  // from, and to
  double rate = 0, roundTripUs = 0;
};

// A total covers the ranks that have the figure.
struct Assessment {
  std::vector<DiskResult> disks;  // by index
  std::vector<ServerLink> links;
  size_t serverCount = 0;
  bool isAllLocal = false;
  double networkRate = 0;
  double writeRate = 0, readRate = 0, createRate = 0, statRate = 0, readSmallRate = 0;
  double copies = 0;  // on average, of the written bytes
  std::string whyWarm;
  std::vector<NodeTotals> nodes;  // the slowest first
  std::vector<SlowPart> slow;
  Verdict write, read;
};
Assessment assess(const Measurements& measured);

// The upper median of the values that are not 0, or else 0.
double medianRate(std::vector<double> values);

}  // namespace trainfs::tfs::bench
