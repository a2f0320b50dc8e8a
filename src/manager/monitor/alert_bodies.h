// What each kind of receiver gets for an alert. Pure.
#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "manager/monitor/alert.h"
#include "manager/monitor/alert_receiver.h"

namespace trainfs::manager {

struct AlertOrigin {
  std::string name, manager;  // of the file system, and of this manager
  std::chrono::system_clock::time_point now = {};
};

// One line, of a bounded length.
std::string summaryOf(const std::string& name, const Alert& alert);

// The bodies of the requests, in JSON. There may be none. Sending them again does no harm, except
// where there is only one.
std::vector<std::string> alertBodies(const AlertReceiver& receiver, const AlertOrigin& origin,
                                     const Alert& alert);

// Reports no problem, and touches no incident of the file system.
Alert testAlert(const AlertOrigin& origin);

}  // namespace trainfs::manager
