// The manager's options for alerts, and the receivers that they name.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace trainfs {
class ProgramOptions;
}

namespace trainfs::manager {

struct AlertReceiver {
  enum class Kind : uint8_t { kWebhook, kCommand, kAlertmanager, kSlack, kPagerDuty };

  Kind kind = Kind::kWebhook;
  std::string label = {};  // for logs, metrics and the record, such as "slack 1"
  // These two are secret.
  std::string destination = {};  // a URL, or a line for sh(1)
  std::string routingKey = {};

  // It gets each change at once, in trainfs's own JSON.
  bool isGeneric() const { return kind == Kind::kWebhook || kind == Kind::kCommand; }
};

struct AlertConfig {
  std::vector<std::string> webhooks, webhookFiles, alertmanagers, alertmanagerFiles;
  std::vector<std::string> slackFiles, pagerDutyFiles;
  std::string pagerDutyUrl = "https://events.pagerduty.com/v2/enqueue";
  std::string command, name;
  uint32_t intervalSeconds = 60, delaySeconds = 15;
  bool isTest = false;

  void declare(ProgramOptions& options);
  // Reads the files. Throws std::runtime_error, whose text has no secret, if an option is wrong.
  std::vector<AlertReceiver> receivers() const;
};

}  // namespace trainfs::manager
