// The log format for a sink that adds its own prefix, such as syslog. Defined in logging.cc.
#pragma once

#include <spdlog/common.h>
#include <spdlog/formatter.h>

#include <memory>

namespace trainfs {

// Only the message, escaped as in every log line, and no line end.
std::unique_ptr<spdlog::formatter> bareMessageFormat();

// Sends the log of startLogging() to `sink`, in that format. Other threads may log meanwhile, which
// spdlog::set_default_logger() does not allow.
void redirectLog(spdlog::sink_ptr sink);

}  // namespace trainfs
