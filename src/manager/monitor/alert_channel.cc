#include "manager/monitor/alert_channel.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <stdexcept>

#include "admin/health/health_report.h"
#include "admin/output/json_text.h"
#include "admin/output/table.h"
#include "base/escape.h"
#include "process/subprocess.h"
#include "trainfs/base/values.h"

namespace trainfs::manager {
namespace {

// curl takes lines of up to 100 KiB in its configuration.
constexpr size_t kAlertFindingsMax = 10, kAlertTextCharactersMax = 400, kUrlBytesMax = 4096;

std::string alertText(const std::string& text) {
  return tfs::cutToWidth(escapeText(text), kAlertTextCharactersMax);
}

nlohmann::json someFindingsJson(Alert::Findings findings) {
  if (findings.size() > kAlertFindingsMax) findings.resize(kAlertFindingsMax);
  for (auto& finding : findings)
    for (auto* text : {&finding.target, &finding.cause, &finding.remedy}) *text = alertText(*text);
  return tfs::findingsJson(findings);
}

std::string summaryOf(const std::string& fsname, const Alert& alert) {
  std::string text = fsname + " is " + tfs::kStateNames.at(stateOf(alert.findings));
  const auto added = alert.added(), resolved = alert.resolved();
  if (!added.empty())
    text += fmt::format(": {}: {}", added.front().target, added.front().cause);
  else if (!resolved.empty())
    text += fmt::format("; resolved: {} of {}", resolved.front().kind, resolved.front().target);
  else
    text += fmt::format(", after {} changes that have cancelled out", alert.changes);
  const size_t listed = added.empty() ? resolved.size() : added.size();
  return alertText(text) + (listed > 1 ? fmt::format(" (and {} more)", listed - 1) : "");
}

std::string withEscapes(const std::string& text,
                        std::initializer_list<std::pair<char, const char*>> escapes) {
  std::string escaped;
  for (const char byte : text) {
    const auto* found = std::ranges::find(escapes, byte, &std::pair<char, const char*>::first);
    escaped += found == escapes.end() ? std::string(1, byte) : found->second;
  }
  return escaped;
}

// The URL goes through standard input, where other users cannot see it.
std::string curlConfiguration(const std::string& url, const std::string& body) {
  const auto quoted = [](const std::string& text) {
    return '"' + withEscapes(text, {{'\\', R"(\\)"}, {'"', R"(\")"}}) + '"';
  };
  return "url = " + quoted(url) + "\ndata-raw = " + quoted(body) + "\n";
}

}  // namespace

std::string checkWebhook(const std::string& url) {
  const std::string lower = lowerCase(url);
  const bool isPlain =
      std::ranges::all_of(url, [](unsigned char c) { return c > ' ' && c != 0x7f; });
  const bool isHttp = lower.starts_with("http://") || lower.starts_with("https://");
  return isHttp && isPlain && !url.ends_with("://") && url.size() <= kUrlBytesMax
             ? ""
             : "must be an http:// or https:// URL of at most 4096 bytes, without spaces";
}

std::string alertJson(const std::string& fsname, const std::string& manager, const Alert& alert,
                      std::chrono::system_clock::time_point now) {
  const std::string summary = summaryOf(fsname, alert);
  return tfs::jsonLine(
      {{"fsname", fsname},
       {"manager", manager},
       {"time", tfs::jsonTime({std::chrono::system_clock::to_time_t(now), 0})},
       {"state", tfs::kStateNames.at(stateOf(alert.findings))},
       {"previous_state", tfs::kStateNames.at(stateOf(alert.previous))},
       {"changes", alert.changes},
       {"summary", summary},
       // Chat services show this key, and read these characters as markup.
       {"text", withEscapes(summary, {{'&', "&amp;"}, {'<', "&lt;"}, {'>', "&gt;"}})},
       {"finding_count", alert.findings.size()},
       {"findings", someFindingsJson(alert.findings)},
       {"new", someFindingsJson(alert.added())},
       {"resolved", someFindingsJson(alert.resolved())}});
}

AlertChannel::AlertChannel(Options options)
    : options_(std::move(options)),
      program_(options_.kind == Kind::kWebhook ? findProgram("curl") : "/bin/sh"),
      policy_(options_.interval) {
  if (program_.empty())
    throw std::runtime_error("alert-webhook needs the program curl; install it");
  thread_ = std::thread([this] { run(); });
}

AlertChannel::~AlertChannel() {
  {
    const std::lock_guard lock(mutex_);
    isStopping_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

void AlertChannel::observe(const Alert::Findings& findings, bool isStandby) {
  const std::lock_guard lock(mutex_);
  policy_.observe(findings, isStandby);
  changed_.notify_all();
}

std::string AlertChannel::deliver(const Alert& alert) {
  const auto body =
      alertJson(options_.fsname, options_.manager, alert, std::chrono::system_clock::now());
  const bool isWebhook = options_.kind == Kind::kWebhook;
  std::vector<std::string> words = {"sh", "-c", options_.destination};
  Subprocess::Options how{.input = body + "\n", .outputBytesMax = 500, .hasOwnGroup = true};
  if (isWebhook) {
    words = {"curl",
             "--disable",
             "--silent",
             "--show-error",
             "--globoff",
             "--output",
             "/dev/null",
             "--write-out",
             "HTTP status %{http_code}",
             "--header",
             "Content-Type: application/json",
             "--header",
             "Expect:",
             "--config",
             "-"};
    how.input = curlConfiguration(options_.destination, body);
  } else {
    how.variables = {
        "TRAINFS_FSNAME=" + options_.fsname,
        std::string("TRAINFS_STATE=") + tfs::kStateNames.at(stateOf(alert.findings)),
        std::string("TRAINFS_PREVIOUS_STATE=") + tfs::kStateNames.at(stateOf(alert.previous)),
        "TRAINFS_SUMMARY=" + summaryOf(options_.fsname, alert)};
  }
  try {
    const auto ended =
        Subprocess(program_, words, how).finish(kTimeout, [this] { return isStopping_.load(); });
    if (!ended) return fmt::format("no result within {} s", kTimeout.count());
    if (isWebhook && ended->status == 0)
      return ended->output.starts_with("HTTP status 2") ? "" : ended->output;
    if (ended->status == 0) return {};
    const auto output =
        isWebhook ? ended->output.substr(0, ended->output.find('\n')) : ended->output;
    return fmt::format("exit status {}{}{}", ended->status, output.empty() ? "" : ": ", output);
  } catch (const std::exception& error) {
    return error.what();
  }
}

void AlertChannel::run() {
  std::string lastFailure;
  for (std::unique_lock lock(mutex_); !isStopping_;) {
    const auto due = policy_.due();
    if (!due) {
      changed_.wait(lock);
      continue;
    }
    if (AlertPolicy::Clock::now() < *due) {
      changed_.wait_until(lock, *due);
      continue;
    }
    const Alert alert = policy_.next();
    lock.unlock();
    const std::string failure = deliver(alert);
    if (isStopping_) return;
    if (failure.empty())
      spdlog::info("alert sent to {}: {}", label(), summaryOf(options_.fsname, alert));
    else if (failure.substr(0, 16) != lastFailure.substr(0, 16))
      spdlog::warn("cannot send an alert to {}; retrying: {}", label(), failure);
    lastFailure = failure;
    ++(failure.empty() ? sent_ : failures_);
    lock.lock();
    if (failure.empty())
      policy_.delivered(alert, AlertPolicy::Clock::now());
    else
      policy_.failed(AlertPolicy::Clock::now());
  }
}

}  // namespace trainfs::manager
