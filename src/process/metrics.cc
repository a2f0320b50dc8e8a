#include "trainfs/process/metrics.h"

#include <prometheus/counter.h>
#include <prometheus/metric_family.h>
#include <prometheus/registry.h>
#include <prometheus/summary.h>
#include <prometheus/text_serializer.h>
#include <zlib.h>

#include <algorithm>
#include <array>
#include <limits>
#include <optional>
#include <utility>

#include "base/escape.h"
#include "process/http_listener.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/logging.h"

namespace trainfs {

namespace {

using prometheus::MetricType;

// Of a timer's buckets, those whose ends are told: 16 us, 64 us, ... 4.2 s.
constexpr std::array<size_t, 10> kBoundsTold = {4, 6, 8, 10, 12, 14, 16, 18, 20, 22};

double seconds(const Timer::Number& nanoseconds) {
  return static_cast<double>(nanoseconds.load(std::memory_order_relaxed)) / 1e9;
}

std::optional<std::string> gzipped(std::string& text) {
  constexpr int kGzipWindowBits = 15 + 16, kMemoryLevel = 8;
  z_stream stream{};
  if (deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, kGzipWindowBits, kMemoryLevel,
                   Z_DEFAULT_STRATEGY) != Z_OK)
    return std::nullopt;
  std::string packed(deflateBound(&stream, text.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(text.data());
  stream.avail_in = text.size();
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = packed.size();
  const bool isComplete = deflate(&stream, Z_FINISH) == Z_STREAM_END;
  packed.resize(stream.total_out);
  deflateEnd(&stream);
  return isComplete ? std::optional(std::move(packed)) : std::nullopt;
}

}  // namespace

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
  Impl(const std::string& at, std::function<void(MetricsPage&)> fill)
      : fill(std::move(fill)),
        listener(at, "metrics", [this](const auto& request) { return answer(request); }) {}

  HttpListener::Reply answer(const HttpListener::Request& request) {
    if (request.path != "/metrics" && !request.path.starts_with("/metrics/"))
      return {404, "There is only /metrics.\n"};
    if (request.method != "GET" && request.method != "HEAD")
      return {405, "", {{"Allow", "GET, HEAD"}}};
    const auto begun = std::chrono::steady_clock::now();
    MetricsPage page;
    fill(page);
    auto families = own.Collect();
    for (auto& [name, family] : page.families_->byName) families.push_back(std::move(family));
    HttpListener::Reply reply{200,
                              prometheus::TextSerializer().Serialize(families),
                              {{"Content-Type", "text/plain; version=0.0.4; charset=utf-8"}}};
    if (request.header("Accept-Encoding").find("gzip") != std::string::npos)
      if (auto packed = gzipped(reply.body)) {
        reply.body = std::move(*packed);
        reply.headers["Content-Encoding"] = "gzip";
      }
    scrapes.Increment();
    sentBytes.Increment(static_cast<double>(reply.body.size()));
    const auto taken = std::chrono::steady_clock::now() - begun;
    latencies.Observe(std::chrono::duration<double, std::micro>(taken).count());
    return reply;
  }

  const std::function<void(MetricsPage&)> fill;
  // The metrics of the endpoint itself, under the names that prometheus-cpp's server gives them.
  prometheus::Registry own;
  prometheus::Counter& sentBytes = prometheus::BuildCounter()
                                       .Name("exposer_transferred_bytes_total")
                                       .Help("Bytes that scrapes have received.")
                                       .Register(own)
                                       .Add({});
  prometheus::Counter& scrapes = prometheus::BuildCounter()
                                     .Name("exposer_scrapes_total")
                                     .Help("Number of scrapes.")
                                     .Register(own)
                                     .Add({});
  prometheus::Summary& latencies =
      prometheus::BuildSummary()
          .Name("exposer_request_latencies")
          .Help("Time to make the page, in microseconds.")
          .Register(own)
          .Add({}, prometheus::Summary::Quantiles{{0.5, 0.05}, {0.9, 0.01}, {0.99, 0.001}});
  HttpListener listener;  // last, because its thread uses the other members
};

MetricsEndpoint::MetricsEndpoint(const std::string& at, std::function<void(MetricsPage&)> fill)
    : impl_(std::make_unique<Impl>(at, std::move(fill))) {}

MetricsEndpoint::~MetricsEndpoint() = default;

uint16_t MetricsEndpoint::port() const {
  return impl_->listener.port();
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
