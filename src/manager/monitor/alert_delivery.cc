#include "manager/monitor/alert_delivery.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <charconv>
#include <stdexcept>
#include <vector>

#include "admin/health/health_report.h"
#include "admin/output/table.h"
#include "base/escape.h"
#include "process/subprocess.h"
#include "trainfs/base/values.h"

namespace trainfs::manager {
namespace {

constexpr size_t kReplyCharactersMax = 200, kCommandOutputBytesMax = 500;
// Shorter parts of a URL are words such as "api", and would match anywhere.
constexpr size_t kSecretBytesMin = 4;

// Servers and proxies like to quote the request in their errors.
std::string shownReply(const AlertReceiver& receiver, std::string text) {
  std::vector<std::string> secrets = {receiver.routingKey};
  if (const size_t scheme = receiver.destination.find("://");
      receiver.kind != AlertReceiver::Kind::kCommand && scheme != std::string::npos) {
    std::string rest = receiver.destination.substr(scheme + 3);
    const size_t path = std::min(rest.find_first_of("/?#"), rest.size());
    const size_t host = rest.substr(0, path).rfind('@') + 1;
    rest.erase(host, path - host);
    secrets.emplace_back();
    for (const char byte : rest)
      if (std::string_view("/?#&=:@").find(byte) == std::string_view::npos)
        secrets.back() += byte;
      else
        secrets.emplace_back();
  }
  std::vector<bool> isSecret(text.size());
  for (const auto& secret : secrets) {
    if (secret.size() < kSecretBytesMin || secret == "alerts") continue;
    for (size_t at = text.find(secret); at != std::string::npos; at = text.find(secret, at + 1))
      std::fill_n(isSecret.begin() + at, secret.size(), true);
  }
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '\r' || text[i] == '\n') text[i] = ' ';
    if (isSecret[i]) text[i] = '*';
  }
  text.erase(text.find_last_not_of(' ') + 1);
  return tfs::cutToWidth(escapeText(text), kReplyCharactersMax);
}

// Removes the line from `text`.
std::string_view takeResponseLine(std::string_view& text) {
  auto line = text.substr(0, text.find('\n'));
  text.remove_prefix(std::min(line.size() + 1, text.size()));
  if (line.ends_with('\r')) line.remove_suffix(1);
  return line;
}

// 0 if there is none.
uint32_t numberAfter(std::string_view line, char separator) {
  uint32_t number = 0;
  const size_t begin = line.find_first_not_of(' ', line.find(separator) + 1);
  if (begin != std::string_view::npos)
    std::from_chars(line.data() + begin, line.data() + line.size(), number);
  return number;
}

std::string curlString(const std::string& text) {
  std::string quoted = "\"";
  for (const char byte : text) {
    if (byte == '\\' || byte == '"') quoted += '\\';
    quoted += byte;
  }
  return quoted + "\"";
}

Delivery timedOutDelivery() {
  return {Delivery::Outcome::kFailed,
          fmt::format("no result within {} s", kDeliveryTimeout.count())};
}

// The URL and the body go through standard input, where other users cannot see them. The rate
// limits the size of a response, which is held in memory.
Delivery postAlert(const AlertReceiver& receiver, const std::string& body,
                   const std::function<bool()>& isCancelled) {
  const std::string input =
      "silent\nshow-error\ngloboff\ninclude\nsuppress-connect-headers\nlimit-rate = 256k\n"
      "header = \"Content-Type: application/json\"\nheader = \"Expect:\"\nurl = " +
      curlString(receiver.destination) + "\ndata-raw = " + curlString(body) + "\n";
  const auto ended = Subprocess(findProgram("curl"), {"curl", "--disable", "--config", "-"},
                                {.input = input, .hasOwnGroup = true})
                         .finish(kDeliveryTimeout, isCancelled);
  if (!ended) return timedOutDelivery();
  if (ended->status == 0) return judgeResponse(receiver, ended->output);
  std::string_view error = ended->output;
  error.remove_prefix(std::min(error.rfind("curl: ("), error.size()));
  return {Delivery::Outcome::kFailed,
          fmt::format("exit status {}: {}", ended->status,
                      shownReply(receiver, std::string(takeResponseLine(error))))};
}

Delivery runAlertCommand(const AlertReceiver& receiver, const AlertOrigin& origin,
                         const Alert& alert, const std::string& body,
                         const std::function<bool()>& isCancelled) {
  const Subprocess::Options options{
      .input = body + "\n",
      .variables = {"TRAINFS_FSNAME=" + origin.name,
                    std::string("TRAINFS_STATE=") + tfs::kStateNames.at(stateOf(alert.findings)),
                    std::string("TRAINFS_PREVIOUS_STATE=") +
                        tfs::kStateNames.at(stateOf(alert.previous)),
                    "TRAINFS_SUMMARY=" + summaryOf(origin.name, alert)},
      .outputBytesMax = kCommandOutputBytesMax,
      .hasOwnGroup = true};
  const auto ended = Subprocess("/bin/sh", {"sh", "-c", receiver.destination}, options)
                         .finish(kDeliveryTimeout, isCancelled);
  if (!ended) return timedOutDelivery();
  return {ended->status == 0 ? Delivery::Outcome::kDelivered : Delivery::Outcome::kFailed,
          fmt::format("exit status {}{}{}", ended->status, ended->output.empty() ? "" : ": ",
                      shownReply(receiver, ended->output))};
}

}  // namespace

void requireProgramFor(const AlertReceiver& receiver) {
  if (receiver.kind != AlertReceiver::Kind::kCommand && findProgram("curl").empty())
    throw std::runtime_error("alerts to " + receiver.label + " need the program curl; install it");
}

Delivery judgeResponse(const AlertReceiver& receiver, std::string_view response) {
  constexpr uint32_t kRequestTimeout = 408, kTooEarly = 425, kTooManyRequests = 429;
  Delivery delivery{Delivery::Outcome::kFailed};
  uint32_t status = 0;
  while (status < 200 && response.starts_with("HTTP/")) {
    status = numberAfter(takeResponseLine(response), ' ');
    for (auto line = takeResponseLine(response); !line.empty(); line = takeResponseLine(response))
      if (lowerCase(line).starts_with("retry-after:"))
        delivery.retryAfter = std::chrono::seconds(numberAfter(line, ':'));
  }
  if (status / 100 == 2)
    delivery.outcome = Delivery::Outcome::kDelivered;
  else if (status >= 300 && status < 500 && status != kRequestTimeout && status != kTooEarly &&
           status != kTooManyRequests)
    delivery.outcome = Delivery::Outcome::kRefused;
  const auto body = shownReply(receiver, std::string(response));
  delivery.reply = fmt::format("HTTP status {}{}{}", status, body.empty() ? "" : ": ", body);
  return delivery;
}

// A refusal can concern only one of the bodies, so the others are still sent.
Delivery deliverAlert(const AlertReceiver& receiver, const AlertOrigin& origin, const Alert& alert,
                      const std::function<bool()>& isCancelled) try {
  Delivery result;
  for (const auto& body : alertBodies(receiver, origin, alert)) {
    auto delivery = receiver.kind == AlertReceiver::Kind::kCommand
                        ? runAlertCommand(receiver, origin, alert, body, isCancelled)
                        : postAlert(receiver, body, isCancelled);
    if (delivery.outcome == Delivery::Outcome::kFailed) return delivery;
    if (result.outcome == Delivery::Outcome::kDelivered) result = std::move(delivery);
  }
  return result;
} catch (const std::exception& error) {
  return {Delivery::Outcome::kFailed, error.what()};
}

}  // namespace trainfs::manager
