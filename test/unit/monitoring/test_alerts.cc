#include <catch2/catch_test_macros.hpp>
#include <nlohmann/json.hpp>

#include "manager/monitor/alert_delivery.h"
#include "manager/monitor/alert_filter.h"
#include "manager/monitor/alert_policy.h"
#include "manager/monitor/web_access.h"

namespace trainfs::alerts_test {

using namespace trainfs::manager;
using namespace std::chrono_literals;

const Alert::Findings kNoticeOnly = {{tfs::Severity::kNotice, "auth_off", "fs"}};
const Alert::Findings kOstDown = {{tfs::Severity::kDegraded, "ost_down", "<!channel>", "for 5 s"},
                                  kNoticeOnly[0]};
const AlertPolicy::Clock::time_point kStart(100h);

const Alert::Findings kNoQuorum = {{tfs::Severity::kUnavailable, "no_quorum", "fs-MDT0000"}};
const AlertPolicy::Options kGeneric{.interval = 60s, .recordsNotices = false};
const AlertPolicy::Options kPaging{.interval = 60s, .keepsIncidents = true};
using Kind = AlertReceiver::Kind;

// "ACTION INCIDENT " for each event that PagerDuty would get.
std::string eventsOf(const Alert& alert) {
  std::string events;
  for (const auto& body : alertBodies({Kind::kPagerDuty}, {"fs", "m"}, alert)) {
    const auto event = nlohmann::json::parse(body);
    events += event["event_action"].get<std::string>() + " " +
              event["dedup_key"].get<std::string>().substr(std::size("trainfs/fs")) + " ";
  }
  return events;
}

bool sendIfDue(AlertPolicy& policy, AlertPolicy::Clock::time_point now) {
  const bool isDue = policy.due() && *policy.due() <= now;
  if (isDue) policy.delivered(policy.next(), now);
  return isDue;
}

TEST_CASE("a start without problems and a cause that changes are no alerts") {
  AlertPolicy policy(kGeneric);
  policy.observe(kNoticeOnly, false, AlertRecord(), kStart);
  CHECK(!policy.due());
  policy.observe(kOstDown, false, AlertRecord(), kStart);
  CHECK(policy.next().added().size() == 1);
  CHECK(sendIfDue(policy, kStart));
  auto later = kOstDown;
  later[0].cause = "for 10 s";
  policy.observe(later, false, AlertRecord(), kStart);
  CHECK(!policy.due());
}

TEST_CASE("health that flaps for an hour sends a burst, then one alert a minute, and ends right") {
  AlertPolicy policy(kGeneric);
  int sent = 0;
  for (int second = 0; second < 3600; ++second) {
    policy.observe(second % 2 == 0 ? kOstDown : kNoticeOnly, false, AlertRecord(), kStart);
    sent += sendIfDue(policy, kStart + std::chrono::seconds(second)) ? 1 : 0;
    if (second == AlertPolicy::kBurst) CHECK(sent == AlertPolicy::kBurst);
  }
  CHECK(sent == AlertPolicy::kBurst + 59);
  CHECK(stateOf(policy.next().findings) == 0);
  CHECK(sendIfDue(policy, kStart + 3600s));
  CHECK(!policy.due());
}

TEST_CASE("a failed alert is retried at growing intervals, with the newest state") {
  AlertPolicy policy(kGeneric);
  policy.observe(kOstDown, false, AlertRecord(), kStart);
  auto now = kStart;
  for (const auto delay : {1s, 2s, 4s, 8s, 16s, 32s, 60s, 60s}) {
    policy.failed(policy.next(), 0s, now);
    CHECK(policy.due() == (now += delay));
  }
  policy.observe(kNoticeOnly, false, AlertRecord(), kStart);
  CHECK(policy.next().changes == 2);
}

TEST_CASE("a refusal waits for the next change, and Retry-After is obeyed within a limit") {
  AlertPolicy policy(kGeneric);
  policy.observe(kOstDown, false, AlertRecord(), kStart);
  policy.failed(policy.next(), 100h, kStart);
  CHECK(policy.due() == kStart + AlertPolicy::kRetryAfterMax);
  policy.refused(policy.next(), kStart);
  policy.observe(kOstDown, false, policy.record(), kStart);
  CHECK(!policy.due());
  policy.observe({kOstDown[0]}, false, policy.record(), kStart);
  CHECK((policy.due() && policy.next().added().size() == 1));
}

TEST_CASE("a standby is silent, ends its own alarm, and reports a problem when it takes over") {
  AlertPolicy policy(kGeneric);
  policy.observe(kOstDown, true, AlertRecord(), kStart);
  CHECK(!policy.due());
  policy.observe(kNoQuorum, false, std::nullopt, kStart);
  CHECK(sendIfDue(policy, kStart));
  policy.observe(kOstDown, true, AlertRecord(), kStart);
  CHECK(sendIfDue(policy, kStart));
  policy.observe(kNoticeOnly, true, AlertRecord(), kStart);
  policy.observe(kOstDown, true, AlertRecord(), kStart);
  CHECK(!policy.due());
  policy.observe(kOstDown, false, AlertRecord(), kStart);
  CHECK(sendIfDue(policy, kStart));
}

TEST_CASE("the next manager continues from the record") {
  const Alert::Findings down = {kOstDown[0]};
  AlertPolicy first(kPaging), next(kPaging);
  first.observe(down, false, AlertRecord(), kStart);
  const std::string outage = "resolve unavailable.no_leader ";
  const auto eventsAfter = [&](const Alert::Findings& findings) {
    next.observe(findings, true, first.record(), kStart);
    next.observe(findings, false, first.record(), kStart);
    return eventsOf(next.next());
  };
  CHECK(eventsAfter(down) == "trigger degraded.ost_down " + outage);
  CHECK(eventsAfter({}) == "resolve degraded.ost_down " + outage);
  REQUIRE(sendIfDue(first, kStart));
  CHECK(eventsAfter(down) == outage);
  auto other = down;
  other[0].target = "another";
  CHECK(eventsAfter(other) == "trigger degraded.ost_down " + outage);
  CHECK(eventsAfter({}) == "resolve degraded.ost_down " + outage);
  REQUIRE(sendIfDue(next, kStart));
  CHECK((next.record().empty() && !next.due()));
}

TEST_CASE("a standby that starts resolves an outage that only it may have seen") {
  AlertPolicy policy(kPaging);
  policy.observe({kOstDown[0]}, true, AlertRecord(), kStart);
  CHECK(eventsOf(policy.next()) == "resolve unavailable.no_leader ");
  CHECK(sendIfDue(policy, kStart));
  policy.observe({kOstDown[0]}, true, AlertRecord(), kStart);
  CHECK(!policy.due());
}

TEST_CASE("a trigger that may have arrived is resolved") {
  AlertPolicy policy(kPaging);
  policy.observe({}, false, AlertRecord(), kStart);
  REQUIRE(sendIfDue(policy, kStart));
  policy.observe({kOstDown[0]}, false, AlertRecord(), kStart);
  policy.failed(policy.next(), 0s, kStart);
  policy.observe({}, false, policy.record(), kStart);
  CHECK(policy.record().size() == 1);
  CHECK(eventsOf(policy.next()) == "resolve degraded.ost_down ");
}

TEST_CASE("Alertmanager gets alerts again, and resolved ones for a while") {
  AlertPolicy policy({.resendEvery = 30s});
  policy.observe(kOstDown, false, AlertRecord(), kStart);
  REQUIRE(sendIfDue(policy, kStart));
  CHECK(policy.due() == kStart + 30s);
  policy.observe({}, false, AlertRecord(), kStart);
  CHECK((sendIfDue(policy, kStart) && sendIfDue(policy, kStart + 30s)));
  CHECK(policy.next().ended.size() == 2);
  policy.observe({}, false, AlertRecord(), kStart + 6min);
  CHECK(!policy.due());
}

TEST_CASE("short changes do not pass the filter, and an outage ends nothing") {
  AlertFilter filter(15s);
  const auto passing = [&](const Alert::Findings& findings, std::chrono::seconds at) {
    return filter.update(findings, std::nullopt, kStart + at).size();
  };
  CHECK(passing(kOstDown, 0s) == 0);
  CHECK(passing({}, 1s) == 0);
  CHECK(passing({}, 16s) == 0);
  CHECK(passing(kOstDown, 20s) == 0);
  // A server that keeps crashing.
  CHECK(passing({}, 25s) == 0);
  CHECK(passing(kOstDown, 35s) == 2);
  CHECK(passing({}, 40s) == 2);
  CHECK(passing(kOstDown, 50s) == 2);
  CHECK(filter.updateInOutage(kNoQuorum, kStart + 60s).size() == 2);
  const auto inOutage = filter.updateInOutage(kNoQuorum, kStart + 600s);
  CHECK((inOutage.size() == 3 && incidentOf(inOutage[0]) == kOutageIncident));
  CHECK(passing({}, 610s) == 3);
  CHECK(passing({}, 625s) == 0);
  CHECK(filter.update(kOstDown, Incidents{"degraded.ost_down"}, kStart + 630s).size() == 1);
}

TEST_CASE("a response is judged by its status, and shown without secrets") {
  const AlertReceiver receiver{Kind::kSlack, "", "https://me:hunter2@host/T123/s3cret?k=abcd"};
  const auto outcomeOf = [&](const std::string& status) {
    return judgeResponse(receiver, "HTTP/1.1 100 Continue\r\n\r\nHTTP/2 " + status).outcome;
  };
  CHECK(outcomeOf("202") == Delivery::Outcome::kDelivered);
  for (const char* status : {"302", "400", "403", "404", "410"})
    CHECK(outcomeOf(status) == Delivery::Outcome::kRefused);
  for (const char* status : {"408", "429", "500", "503", "x"})
    CHECK(outcomeOf(status) == Delivery::Outcome::kFailed);
  const auto busy = judgeResponse(
      receiver, "HTTP/1.1 429 x\r\nRETRY-AFTER: 7\r\n\r\nhost /T123/s3cret?k=abcd\nhunter2\x1b");
  CHECK(busy.retryAfter == 7s);
  CHECK(busy.reply == "HTTP status 429: host /****/******?k=**** *******\\x1b");
}

TEST_CASE("an alert is bounded, and names stay text for a chat service") {
  Alert alert{kOstDown, {}, 1};
  for (int i = 0; i < 1000; ++i)
    alert.findings.push_back(
        {tfs::Severity::kDegraded, "ost_down", std::to_string(i), std::string(5000, '"')});
  const auto text = alertBodies({Kind::kWebhook}, {"fs", "m"}, alert).at(0);
  CHECK(text.size() < 40'000);
  CHECK(nlohmann::json::parse(text)["text"] ==
        "fs is degraded: &lt;!channel&gt;: for 5 s (and 1001 more)");
  const std::string slack =
      nlohmann::json::parse(alertBodies({Kind::kSlack}, {"fs", "m"}, alert).at(0))["text"];
  CHECK((slack.size() <= 4000 && slack.find('<') == std::string::npos));
  CHECK(slack.ends_with(" more; run tfs health"));
  size_t alerts = 0;
  for (const auto& body : alertBodies({Kind::kAlertmanager}, {"fs", "m"}, alert)) {
    CHECK(body.size() < 45'000);
    alerts += nlohmann::json::parse(body).size();
  }
  CHECK(alerts == alert.findings.size());
  for (const auto& body : alertBodies({Kind::kPagerDuty}, {"fs", "m"}, alert))
    CHECK(nlohmann::json::parse(body)["payload"]["summary"].get<std::string>().size() <= 1024);
}

TEST_CASE("the web page needs the token, or else a loopback name") {
  for (const char* host : {"localhost", "LOCALHOST:80", "127.0.0.9:7170", "[::1]:7170", "[0::0:1]",
                           "[::ffff:127.0.0.1]:80", "ip6-localhost"})
    CHECK(checkWebAccess("", host, "") == WebAccess::kAllowed);
  for (const char* host : {"", "localhost.example", "127.0.0.1.example", "[::1", "[fd00::1]:7170",
                           "example:127.0.0.1"})
    CHECK(checkWebAccess("", host, "") == WebAccess::kWrongHost);
  for (const char* header : {"Bearer ab", "bearer  ab", "Basic eDphYg=="})
    CHECK(checkWebAccess("ab", "any", header) == WebAccess::kAllowed);
  for (const char* header : {"", "ab", "Bearer", "Bearer a", "Bearer abab", "Basic YWI6"})
    CHECK(checkWebAccess("ab", "localhost", header) == WebAccess::kNeedsToken);
}

}  // namespace trainfs::alerts_test
