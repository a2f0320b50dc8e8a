// One attempt to deliver an alert, with curl or with the receiver's command. Any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "manager/monitor/alert_bodies.h"

namespace trainfs::manager {

struct Delivery {
  enum class Outcome : uint8_t {
    kDelivered,
    kFailed,   // it may succeed later
    kRefused,  // it would be refused again
  };
  Outcome outcome = Outcome::kDelivered;
  // One short line, or empty if there was nothing to send. Only the output of a command, which
  // follows a colon, can have a secret.
  std::string reply = {};
  std::chrono::seconds retryAfter{0};
};

// For each request.
inline constexpr std::chrono::seconds kDeliveryTimeout{30};

// Throws std::runtime_error if the receiver needs curl, and that is missing.
void requireProgramFor(const AlertReceiver& receiver);

Delivery deliverAlert(const AlertReceiver& receiver, const AlertOrigin& origin, const Alert& alert,
                      const std::function<bool()>& isCancelled);

// `response` is the output of curl --include. Pure.
Delivery judgeResponse(const AlertReceiver& receiver, std::string_view response);

}  // namespace trainfs::manager
