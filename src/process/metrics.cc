#include "trainfs/process/metrics.h"

#include <prometheus/collectable.h>
#include <prometheus/exposer.h>
#include <prometheus/metric_family.h>

#include <algorithm>
#include <array>
#include <limits>
#include <stdexcept>
#include <utility>

#include "base/escape.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/name_resolver.h"

namespace trainfs {

namespace {

using prometheus::MetricType;

// A connection occupies a thread until its request is there, and those that wait are taken in their
// order. So a scrape waits for the connections before it, and those are bounded: 129 of them hold
// 16 threads for 8 s if all of them are silent, and Prometheus waits for 10. (The kernel makes
// further ones try again.)
const std::vector<std::string> kCivetwebLimits = {
    "num_threads",        "16",    //
    "connection_queue",   "16",    // accepted ones; further ones wait in the backlog
    "listen_backlog",     "96",    //
    "request_timeout_ms", "1000",  // for all of a request, and for each standstill of the reply
    "enable_keep_alive",  "no",    // one request for each connection
};

// Of a timer's buckets, those whose ends are told: 16 us, 64 us, ... 4.2 s.
constexpr std::array<size_t, 10> kBoundsTold = {4, 6, 8, 10, 12, 14, 16, 18, 20, 22};

double seconds(const Timer::Number& nanoseconds) {
  return static_cast<double>(nanoseconds.load(std::memory_order_relaxed)) / 1e9;
}

class Page final : public prometheus::Collectable {
 public:
  explicit Page(std::function<std::vector<prometheus::MetricFamily>()> collect)
      : collect_(std::move(collect)) {}
  std::vector<prometheus::MetricFamily> Collect() const override { return collect_(); }

 private:
  std::function<std::vector<prometheus::MetricFamily>()> collect_;
};

// As civetweb has it, which does not know "*".
std::string listenText(const std::string& at) {
  HostPort place;
  parseListenAddress(at, 0, place);
  if (place.host == "*") return "+" + std::to_string(place.port);
  // civetweb would resolve a name itself, preferring IPv4, and no signal could end the wait.
  auto addresses = resolveAtStartup(place.host);
  auto v4 = std::ranges::find(addresses, AF_INET, [](auto& one) { return one.storage.ss_family; });
  place.host = (v4 != addresses.end() ? *v4 : addresses[0]).host();
  return hostPortText(place);
}

}  // namespace

std::vector<std::string> civetwebOptions(const std::string& at) {
  std::vector<std::string> options = {"listening_ports", listenText(at)};
  options.insert(options.end(), kCivetwebLimits.begin(), kCivetwebLimits.end());
  return options;
}

struct MetricsPage::Families {
  std::map<std::string, prometheus::MetricFamily> byName;

  prometheus::ClientMetric& add(const std::string& name, const std::string& help, MetricType type,
                                const Labels& labels) {
    auto& family = byName[name];
    if (family.metric.empty()) family = {name, help, type, {}};
    auto& metric = family.metric.emplace_back();
    for (auto& [label, value] : labels) metric.label.push_back({label, escapeText(value)});
    return metric;
  }
};

MetricsPage::MetricsPage() : families_(std::make_unique<Families>()) {}
MetricsPage::~MetricsPage() = default;

void MetricsPage::counter(const std::string& name, const std::string& help, const Labels& labels,
                          uint64_t value) {
  families_->add(name, help, MetricType::Counter, labels).counter.value =
      static_cast<double>(value);
}

void MetricsPage::counter(const std::string& name, const std::string& help, const Labels& labels,
                          std::chrono::duration<double> seconds) {
  families_->add(name, help, MetricType::Counter, labels).counter.value = seconds.count();
}

void MetricsPage::gauge(const std::string& name, const std::string& help, const Labels& labels,
                        double value) {
  families_->add(name, help, MetricType::Gauge, labels).gauge.value = value;
}

void MetricsPage::timer(const std::string& name, const std::string& help, const Labels& labels,
                        const Timer& timer) {
  auto& histogram =
      families_->add(name + "_seconds", help, MetricType::Histogram, labels).histogram;
  for (size_t i = 0; i < Timer::kBuckets; ++i) {
    histogram.sample_count += timer.buckets[i].load(std::memory_order_relaxed);
    if (std::ranges::find(kBoundsTold, i) != kBoundsTold.end())
      histogram.bucket.push_back({.cumulative_count = histogram.sample_count,
                                  .upper_bound = static_cast<double>(uint64_t{1} << i) / 1e6});
  }
  histogram.bucket.push_back({.cumulative_count = histogram.sample_count,
                              .upper_bound = std::numeric_limits<double>::infinity()});
  histogram.sample_sum = seconds(timer.nanoseconds);
  counter(name + "_errors_total", "Number of operations that failed.", labels,
          timer.errors.load(std::memory_order_relaxed));
  auto part = [&](const char* which, const Timer::Number& nanoseconds) {
    if (nanoseconds.load(std::memory_order_relaxed) == 0) return;
    auto& metric = families_->add(name + "_part_seconds_total",
                                  "Time spent in the operations, by part, where it is known.",
                                  MetricType::Counter, labels);
    metric.label.push_back({"part", which});
    metric.counter.value = seconds(nanoseconds);
  };
  part("queue", timer.queue);
  part("wire", timer.wire);
  part("server", timer.server);
  part("disk", timer.disk);
}

struct MetricsEndpoint::Impl {
  std::shared_ptr<Page> page;
  prometheus::Exposer exposer;
};

MetricsEndpoint::MetricsEndpoint(const std::string& at, std::function<void(MetricsPage&)> fill) {
  auto collect = [fill = std::move(fill)] {
    MetricsPage page;
    fill(page);
    std::vector<prometheus::MetricFamily> families;
    for (auto& [name, family] : page.families_->byName) families.push_back(std::move(family));
    return families;
  };
  try {
    impl_.reset(new Impl{std::make_shared<Page>(std::move(collect)),
                         prometheus::Exposer(civetwebOptions(at))});
  } catch (const StopRequested&) {
    throw;
  } catch (const std::exception& error) {
    throw std::runtime_error("metrics: cannot listen on " + at + ": " + error.what());
  }
  impl_->exposer.RegisterCollectable(impl_->page);
}

MetricsEndpoint::~MetricsEndpoint() = default;

uint16_t MetricsEndpoint::port() const {
  return static_cast<uint16_t>(impl_->exposer.GetListeningPorts().front());
}

std::unique_ptr<MetricsEndpoint> serveMetrics(const std::string& at,
                                              std::function<void(MetricsPage&)> fill) {
  if (at.empty()) return nullptr;
  auto endpoint = std::make_unique<MetricsEndpoint>(at, std::move(fill));
  spdlog::info("serving metrics on port {}", endpoint->port());
  return endpoint;
}

std::string checkMetricsAddress(const std::string& at) {
  return at.empty() || isListenAddressWithPort(at) ? "" : "must be HOST:PORT or :PORT";
}

}  // namespace trainfs
