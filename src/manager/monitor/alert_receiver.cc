#include "manager/monitor/alert_receiver.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cctype>
#include <stdexcept>

#include "base/small_file.h"
#include "trainfs/base/config.h"
#include "trainfs/base/values.h"

namespace trainfs::manager {
namespace {

constexpr size_t kReceiversOfAKindMax = 8, kUrlBytesMax = 4096, kRoutingKeyBytes = 32;
constexpr size_t kAlertNameBytesMax = 64;

std::string authorityOf(const std::string& url) {
  const size_t scheme = url.find("://");
  if (scheme == std::string::npos) return {};
  const std::string rest = url.substr(scheme + 3);
  return rest.substr(0, rest.find_first_of("/?#"));
}

// The caller names the place, because the URL is secret.
std::string requireUrl(const std::string& place, const std::string& url) {
  const std::string lower = lowerCase(url), authority = authorityOf(url);
  if (!(lower.starts_with("http://") || lower.starts_with("https://")) || authority.empty() ||
      url.size() > kUrlBytesMax ||
      std::ranges::any_of(url, [](unsigned char c) { return c <= ' ' || c == 0x7f; }))
    throw std::runtime_error(
        place + " must be an http:// or https:// URL of at most 4096 bytes, without spaces");
  const std::string host = authority.substr(authority.rfind('@') + 1);
  if (!host.starts_with('[') && std::ranges::count(host, ':') > 1)
    throw std::runtime_error(place + " needs brackets around its IPv6 address: http://[::1]:9093");
  return url;
}

std::string requireUrlWithoutPassword(const std::string& place, const std::string& url,
                                      const char* advice) {
  if (authorityOf(url).find('@') != std::string::npos)
    throw std::runtime_error(place + " must not have a user or password" + advice);
  return requireUrl(place, url);
}

std::string readSecret(const std::string& place, const std::string& path) {
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  std::string secret;
  if (const auto wrong = readSmallFile(path, 2 * kUrlBytesMax, secret); !wrong.empty()) {
    const bool mayBeSecret = path.find('/') == std::string::npos || !authorityOf(path).empty();
    throw std::runtime_error(place + (mayBeSecret ? " must name a readable file; put the URL or "
                                                    "key into that file"
                                                  : ": " + wrong));
  }
  if (secret.starts_with(kByteOrderMark)) secret.erase(0, kByteOrderMark.size());
  secret.erase(0, secret.find_first_not_of(" \t\r\n"));
  secret.erase(secret.find_last_not_of(" \t\r\n") + 1);
  return secret;
}

std::string readUrl(const std::string& place, const std::string& path) {
  return requireUrl(place + ": the content of " + path, readSecret(place, path));
}

std::string readRoutingKey(const std::string& place, const std::string& path) {
  auto key = readSecret(place, path);
  if (key.size() != kRoutingKeyBytes ||
      !std::ranges::all_of(key, [](unsigned char c) { return std::isalnum(c) != 0; }))
    throw std::runtime_error(place + ": " + path +
                             " must hold the integration key of a service with the Events API v2, "
                             "which has 32 letters and digits");
  return key;
}

std::string alertsEndpoint(const std::string& url) {
  const size_t query = std::min(url.find_first_of("?#"), url.size());
  std::string base = url.substr(0, query);
  while (base.ends_with('/')) base.pop_back();
  for (const std::string_view given : {"/api/v2/alerts", "/api/v2"})
    if (base.ends_with(given)) base.resize(base.size() - given.size());
  return base + "/api/v2/alerts" + url.substr(query);
}

std::string checkAlertName(const std::string& name) {
  const bool isPlain = std::ranges::all_of(name, [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
  });
  return isPlain && name.size() <= kAlertNameBytesMax
             ? ""
             : "must be at most 64 letters, digits, '-', '_' and '.'";
}

}  // namespace

// The options with secrets have no check of their own, because its error would quote the value.
void AlertConfig::declare(ProgramOptions& options) {
  options.add("alert-alertmanager", alertmanagers,
              "send alerts to the Alertmanager at this URL; may be repeated");
  options.add("alert-alertmanager-file", alertmanagerFiles,
              "the same with the URL in a file, for a URL with a password");
  options.add("alert-slack-file", slackFiles,
              "file with the URL of a Slack incoming webhook; may be repeated");
  options.add("alert-pagerduty-file", pagerDutyFiles,
              "file with a PagerDuty integration key; may be repeated");
  options.add("alert-pagerduty-url", pagerDutyUrl, "the endpoint of PagerDuty's Events API v2");
  options.add("alert-webhook", webhooks,
              "post each change of health to this URL as JSON; may be repeated");
  options.add("alert-webhook-file", webhookFiles, "the same with the URL in a file");
  options.add("alert-command", command,
              "run this shell command for each change of health, with JSON as its input");
  options.add("alert-name", name,
              "name of the file system in Alertmanager, Slack and PagerDuty (default: FSNAME)",
              checkAlertName);
  options.add("alert-delay", delaySeconds, "how long a change must last before those three get it",
              0, 120, ValueUnit::kSeconds);
  options.add("alert-interval", intervalSeconds,
              "after a burst of 4 alerts, the least time between two", 1, 86400,
              ValueUnit::kSeconds);
  options.add("test-alerts", isTest,
              "send a test alert to each receiver, print the replies, and exit");
}

std::vector<AlertReceiver> AlertConfig::receivers() const {
  using Kind = AlertReceiver::Kind;
  std::vector<AlertReceiver> all;
  const auto add = [&](Kind kind, const char* kindName, const char* option, const auto& values,
                       const auto& read) {
    for (size_t i = 0; i < values.size(); ++i) {
      const size_t number = std::ranges::count(all, kind, &AlertReceiver::kind) + 1;
      if (number > kReceiversOfAKindMax)
        throw std::runtime_error(fmt::format("{} takes at most 8 receivers", option));
      const auto place = values.size() == 1 ? option : fmt::format("{} number {}", option, i + 1);
      AlertReceiver receiver{kind, fmt::format("{} {}", kindName, number), read(place, values[i])};
      if (kind == Kind::kAlertmanager) receiver.destination = alertsEndpoint(receiver.destination);
      if (kind == Kind::kPagerDuty)
        receiver.routingKey = std::exchange(receiver.destination, pagerDutyUrl);
      all.push_back(std::move(receiver));
    }
  };
  requireUrlWithoutPassword("alert-pagerduty-url", pagerDutyUrl, "");
  add(Kind::kAlertmanager, "alertmanager", "alert-alertmanager", alertmanagers,
      [](const auto& place, const auto& url) {
        return requireUrlWithoutPassword(place, url, "; use alert-alertmanager-file");
      });
  add(Kind::kAlertmanager, "alertmanager", "alert-alertmanager-file", alertmanagerFiles, readUrl);
  add(Kind::kSlack, "slack", "alert-slack-file", slackFiles, readUrl);
  add(Kind::kPagerDuty, "pagerduty", "alert-pagerduty-file", pagerDutyFiles, readRoutingKey);
  add(Kind::kWebhook, "webhook", "alert-webhook", webhooks, requireUrl);
  add(Kind::kWebhook, "webhook", "alert-webhook-file", webhookFiles, readUrl);
  if (!command.empty()) all.push_back({Kind::kCommand, "command", command});
  if (isTest && all.empty())
    throw std::runtime_error("there is no receiver to test; give --config, or an alert option");
  return all;
}

}  // namespace trainfs::manager
