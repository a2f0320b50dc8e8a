// What a daemon tells Prometheus: an HTTP endpoint, /metrics, whose page is filled when it is asked
// for. A thread of its own; whoever fills the page may not wait for anything.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "trainfs/base/timer.h"

namespace trainfs {

// Names follow Prometheus: trainfs_..., units as a suffix, _total behind what only grows.
class MetricsPage {
 public:
  MetricsPage();
  ~MetricsPage();

  using Labels = std::map<std::string, std::string>;
  void counter(const std::string& name, const std::string& help, const Labels& labels,
               uint64_t value);
  void counter(const std::string& name, const std::string& help, const Labels& labels,
               std::chrono::duration<double> seconds);
  void gauge(const std::string& name, const std::string& help, const Labels& labels, double value);
  // The histogram NAME_seconds, and the counters NAME_errors_total and NAME_part_seconds_total; of
  // the last, with the label `part`, those that there are.
  void timer(const std::string& name, const std::string& help, const Labels& labels,
             const Timer& timer);

 private:
  friend class MetricsEndpoint;
  struct Families;
  std::unique_ptr<Families> families_;
};

class MetricsEndpoint {
 public:
  // `at`: HOST:PORT. Throws std::runtime_error if it cannot listen there. `fill` runs on threads of
  // this, until the destructor returns.
  MetricsEndpoint(const std::string& at, std::function<void(MetricsPage&)> fill);
  ~MetricsEndpoint();

  uint16_t port() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

// What a daemon does with its option: nothing if it is empty.
std::unique_ptr<MetricsEndpoint> serveMetrics(const std::string& at,
                                              std::function<void(MetricsPage&)> fill);

// For options: what is wrong with an address, or an empty string. Empty: no endpoint.
std::string checkMetricsAddress(const std::string& at);

}  // namespace trainfs
