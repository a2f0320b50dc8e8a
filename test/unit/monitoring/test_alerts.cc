#include <catch2/catch_test_macros.hpp>
#include <nlohmann/json.hpp>

#include "manager/monitor/alert_channel.h"
#include "manager/monitor/web_access.h"

namespace trainfs::alerts_test {

using namespace trainfs::manager;
using namespace std::chrono_literals;

const Alert::Findings kNoticeOnly = {{tfs::Severity::kNotice, "auth_off", "fs"}};
const Alert::Findings kOstDown = {{tfs::Severity::kDegraded, "ost_down", "<!channel>", "for 5 s"},
                                  kNoticeOnly[0]};
const AlertPolicy::Clock::time_point kStart(100h);

bool sendIfDue(AlertPolicy& policy, AlertPolicy::Clock::time_point now) {
  const bool isDue = policy.due() && *policy.due() <= now;
  if (isDue) policy.delivered(policy.next(), now);
  return isDue;
}

TEST_CASE("a start without problems and a cause that changes are no alerts") {
  AlertPolicy policy(60s);
  policy.observe(kNoticeOnly, false);
  CHECK(!policy.due());
  policy.observe(kOstDown, false);
  CHECK(policy.next().added().size() == 1);
  CHECK(sendIfDue(policy, kStart));
  auto later = kOstDown;
  later[0].cause = "for 10 s";
  policy.observe(later, false);
  CHECK(!policy.due());
}

TEST_CASE("health that flaps for an hour sends a burst, then one alert a minute, and ends right") {
  AlertPolicy policy(60s);
  int sent = 0;
  for (int second = 0; second < 3600; ++second) {
    policy.observe(second % 2 == 0 ? kOstDown : kNoticeOnly, false);
    sent += sendIfDue(policy, kStart + std::chrono::seconds(second)) ? 1 : 0;
    if (second == AlertPolicy::kBurst) CHECK(sent == AlertPolicy::kBurst);
  }
  CHECK(sent == AlertPolicy::kBurst + 59);
  CHECK(stateOf(policy.next().findings) == 0);
  CHECK(sendIfDue(policy, kStart + 3600s));
  CHECK(!policy.due());
}

TEST_CASE("a failed alert is retried at growing intervals, with the newest state") {
  AlertPolicy policy(60s);
  policy.observe(kOstDown, false);
  auto now = kStart;
  for (const auto delay : {1s, 2s, 4s, 8s, 16s, 32s, 60s, 60s}) {
    policy.failed(now);
    CHECK(policy.due() == (now += delay));
  }
  policy.observe(kNoticeOnly, false);
  CHECK(policy.next().changes == 2);
}

TEST_CASE("a standby is silent, reports a problem when it takes over, and ends its own alarm") {
  AlertPolicy policy(60s);
  policy.observe(kOstDown, true);
  CHECK(!policy.due());
  policy.observe(kOstDown, false);
  CHECK(sendIfDue(policy, kStart));
  policy.observe(kNoticeOnly, true);
  CHECK(sendIfDue(policy, kStart));
  policy.observe(kOstDown, true);
  CHECK(!policy.due());
}

TEST_CASE("an alert is bounded, and names stay text for a chat service") {
  Alert alert{kOstDown, {}, 1};
  for (int i = 0; i < 1000; ++i)
    alert.findings.push_back(
        {tfs::Severity::kDegraded, "ost_down", std::to_string(i), std::string(5000, '"')});
  const auto text = alertJson("fs", "m", alert, {});
  CHECK(text.size() < 40'000);
  CHECK(nlohmann::json::parse(text)["text"] ==
        "fs is degraded: &lt;!channel&gt;: for 5 s (and 1001 more)");
}

TEST_CASE("the web page needs the token, or else a loopback name") {
  for (const char* host : {"localhost", "LOCALHOST:80", "127.0.0.9:7170", "[::1]:7170"})
    CHECK(checkWebAccess("", host, "") == WebAccess::kAllowed);
  for (const char* host :
       {"", "localhost.example", "127.0.0.1.example", "[::1", "example:127.0.0.1"})
    CHECK(checkWebAccess("", host, "") == WebAccess::kWrongHost);
  for (const char* header : {"Bearer ab", "bearer  ab", "Basic eDphYg=="})
    CHECK(checkWebAccess("ab", "any", header) == WebAccess::kAllowed);
  for (const char* header : {"", "ab", "Bearer", "Bearer a", "Bearer abab", "Basic YWI6"})
    CHECK(checkWebAccess("ab", "localhost", header) == WebAccess::kNeedsToken);
}

}  // namespace trainfs::alerts_test
