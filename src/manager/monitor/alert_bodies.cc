#include "manager/monitor/alert_bodies.h"

#include <spdlog/fmt/fmt.h>

#include <array>
#include <nlohmann/json.hpp>

#include "admin/health/health_report.h"
#include "admin/output/json_text.h"
#include "admin/output/table.h"
#include "base/escape.h"

namespace trainfs::manager {
namespace {

// curl takes lines of up to 100 KiB in its configuration, where escapes can double a body.
constexpr size_t kAlertFindingsMax = 10, kAlertTextCharactersMax = 400;
constexpr size_t kAlertmanagerBatchBytes = 32 << 10;
// Slack splits or cuts a text of more than 4,000 characters.
constexpr size_t kSlackBytesMax = 3900;
constexpr const char* kTestKind = "test";

// By tfs::Severity. The rules for Prometheus use the same ones.
constexpr std::array<const char*, 3> kPagingSeverities = {"info", "warning", "critical"};

const char* pagingSeverityOf(const tfs::HealthFinding& finding) {
  return kPagingSeverities.at(static_cast<size_t>(finding.severity));
}

bool isTestAlert(const Alert& alert) {
  return alert.findings.size() == 1 && alert.findings.front().kind == kTestKind;
}

std::string alertText(const std::string& text) {
  return tfs::cutToWidth(escapeText(text), kAlertTextCharactersMax);
}

std::string alertTime(const AlertOrigin& origin) {
  return tfs::jsonTime({std::chrono::system_clock::to_time_t(origin.now), 0});
}

// Chat services read these characters as markup.
std::string chatText(const std::string& text) {
  std::string escaped;
  for (const char byte : text) {
    if (byte == '&')
      escaped += "&amp;";
    else if (byte == '<' || byte == '>')
      escaped += byte == '<' ? "&lt;" : "&gt;";
    else
      escaped += byte;
  }
  return escaped;
}

std::string subjectOf(const tfs::HealthFinding& finding) {
  return finding.target.empty() ? finding.kind : finding.kind + " of " + finding.target;
}

nlohmann::json someFindingsJson(Alert::Findings findings) {
  if (findings.size() > kAlertFindingsMax) findings.resize(kAlertFindingsMax);
  for (auto& finding : findings)
    for (auto* text : {&finding.target, &finding.cause, &finding.remedy}) *text = alertText(*text);
  return tfs::findingsJson(findings);
}

std::string genericBody(const AlertOrigin& origin, const Alert& alert) {
  const std::string summary = summaryOf(origin.name, alert);
  return tfs::jsonLine({{"fsname", origin.name},
                        {"manager", origin.manager},
                        {"time", alertTime(origin)},
                        {"state", tfs::kStateNames.at(stateOf(alert.findings))},
                        {"previous_state", tfs::kStateNames.at(stateOf(alert.previous))},
                        {"changes", alert.changes},
                        {"summary", summary},
                        {"text", chatText(summary)},
                        {"finding_count", alert.findings.size()},
                        {"findings", someFindingsJson(alert.findings)},
                        {"new", someFindingsJson(alert.added())},
                        {"resolved", someFindingsJson(alert.resolved())}});
}

std::string slackBody(const AlertOrigin& origin, const Alert& alert) {
  std::vector<std::string> entries;
  for (const auto& finding : alert.added())
    entries.push_back(
        fmt::format("{}: {}{}", tfs::kSeverityNames.at(static_cast<size_t>(finding.severity)),
                    alertText(finding.target + ": " + finding.cause),
                    finding.remedy.empty() ? "" : "\n    remedy: " + alertText(finding.remedy)));
  for (const auto& finding : alert.resolved())
    entries.push_back("resolved: " + alertText(subjectOf(finding)));
  std::string text =
      chatText(entries.empty() || isTestAlert(alert)
                   ? summaryOf(origin.name, alert)
                   : origin.name + " is " + tfs::kStateNames.at(stateOf(alert.findings)));
  for (size_t i = 0; i < entries.size() && !isTestAlert(alert); ++i) {
    const std::string entry = "\n" + chatText(entries[i]);
    if (text.size() + entry.size() > kSlackBytesMax) {
      text += fmt::format("\nand {} more; run tfs health", entries.size() - i);
      break;
    }
    text += entry;
  }
  return tfs::jsonLine(
      {{"text", text}, {"mrkdwn", false}, {"unfurl_links", false}, {"unfurl_media", false}});
}

// No label names the manager, so that all managers send the same alerts. A firing alert has no
// times, so that only the clock of Alertmanager decides when it expires.
std::vector<std::string> alertmanagerBodies(const AlertOrigin& origin, const Alert& alert) {
  std::vector<std::string> bodies;
  const auto add = [&](const tfs::HealthFinding& finding, bool hasEnded) {
    nlohmann::json one = {
        {"labels",
         {{"alertname", isTestAlert(alert) ? "TrainfsTest" : "TrainfsHealth"},
          {"fs", origin.name},
          {"severity", pagingSeverityOf(finding)},
          {"kind", finding.kind},
          {"target", alertText(finding.target)}}},
        {"annotations",
         {{"summary", alertText(origin.name + ": " + finding.target + ": " + finding.cause)},
          {"description", alertText(finding.effect)},
          {"remedy", alertText(finding.remedy)},
          {"manager", origin.manager}}}};
    if (hasEnded) one["endsAt"] = alertTime(origin);
    if (bodies.empty() || bodies.back().size() >= kAlertmanagerBatchBytes) bodies.emplace_back();
    bodies.back() += (bodies.back().empty() ? "[" : ",") + tfs::jsonLine(one);
  };
  for (const auto& finding : alert.findings) add(finding, false);
  for (const auto& finding : alert.ended) add(finding, true);
  if (bodies.empty()) bodies.emplace_back("[");  // which shows whether the receiver is back
  for (auto& body : bodies) body += "]";
  return bodies;
}

// PagerDuty adds a trigger to the open alert with the same key, and ignores a resolve without one.
std::vector<std::string> pagerDutyBodies(const std::string& routingKey, const AlertOrigin& origin,
                                         const Alert& alert) {
  const auto present = byIncident(alert.findings);
  Incidents changed = alert.changedIncidents();
  changed.insert(alert.unsure.begin(), alert.unsure.end());
  std::vector<std::string> triggers, resolves;
  for (const auto& incident : changed) {
    const auto key = isTestAlert(alert) ? "test." + alertTime(origin) : incident;
    nlohmann::json event = {{"routing_key", routingKey},
                            {"dedup_key", "trainfs/" + origin.name + "/" + key},
                            {"event_action", "resolve"}};
    const auto found = present.find(incident);
    if (found == present.end()) {
      resolves.push_back(tfs::jsonLine(event));
      continue;
    }
    const Alert::Findings& findings = found->second;
    event["event_action"] = "trigger";
    event["client"] = "trainfs-manager " + origin.manager;
    event["payload"] = {
        {"summary", summaryOf(origin.name, {.findings = findings})},
        {"source", origin.name},
        {"severity", pagingSeverityOf(findings.front())},
        {"component", alertText(findings.front().target)},
        {"class", findings.front().kind},
        {"custom_details",
         {{"finding_count", findings.size()}, {"findings", someFindingsJson(findings)}}}};
    // The names of the severities happen to sort with the worst last.
    triggers.insert(triggers.begin(), tfs::jsonLine(event));
  }
  triggers.insert(triggers.end(), resolves.begin(), resolves.end());
  return triggers;
}

}  // namespace

std::string summaryOf(const std::string& name, const Alert& alert) {
  if (isTestAlert(alert)) return alertText(name + ": " + alert.findings.front().cause);
  std::string text = name + " is " + tfs::kStateNames.at(stateOf(alert.findings));
  const auto added = alert.added(), resolved = alert.resolved();
  if (!added.empty())
    text += fmt::format(": {}: {}", added.front().target, added.front().cause);
  else if (!resolved.empty())
    text += "; resolved: " + subjectOf(resolved.front());
  else
    text += fmt::format(", after {} changes that have cancelled out", alert.changes);
  const size_t listed = added.empty() ? resolved.size() : added.size();
  return alertText(text) + (listed > 1 ? fmt::format(" (and {} more)", listed - 1) : "");
}

std::vector<std::string> alertBodies(const AlertReceiver& receiver, const AlertOrigin& origin,
                                     const Alert& alert) {
  switch (receiver.kind) {
    case AlertReceiver::Kind::kAlertmanager:
      return alertmanagerBodies(origin, alert);
    case AlertReceiver::Kind::kSlack:
      return {slackBody(origin, alert)};
    case AlertReceiver::Kind::kPagerDuty:
      return pagerDutyBodies(receiver.routingKey, origin, alert);
    default:
      return {genericBody(origin, alert)};
  }
}

Alert testAlert(const AlertOrigin& origin) {
  return {.findings = {{tfs::Severity::kNotice, kTestKind, origin.manager,
                        "this is a test alert from the manager " + origin.manager, "none", ""}},
          .changes = 1};
}

}  // namespace trainfs::manager
