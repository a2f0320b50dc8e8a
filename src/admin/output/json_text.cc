#include "admin/output/json_text.h"

#include <spdlog/fmt/chrono.h>
#include <spdlog/fmt/fmt.h>

#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/output/plain_text.h"

namespace trainfs::tfs {
namespace {

constexpr auto kReplace = nlohmann::json::error_handler_t::replace;

// JSON leaves C1 and bidirectional controls as they are, unless it is limited to ASCII.
std::string dump(const nlohmann::json& json, int indent) {
  auto text = json.dump(indent, ' ', false, kReplace);
  return needsEscapingOnStdout(text) ? json.dump(indent, ' ', true, kReplace) : text;
}

}  // namespace

std::string jsonTime(Time time) {
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:09}Z",
                     fmt::gmtime(static_cast<std::time_t>(time.seconds)), time.nanoseconds);
}

nlohmann::json textOrNull(const std::string& text) {
  return text.empty() ? nlohmann::json() : nlohmann::json(text);
}

std::string jsonLine(const nlohmann::json& json) {
  return dump(json, -1);
}

std::string jsonBlock(const nlohmann::json& json) {
  return dump(json, 2);
}

void printJson(const nlohmann::json& json) {
  std::puts(jsonBlock(json).c_str());
}

void printJsonLine(const nlohmann::json& json) {
  std::puts(jsonLine(json).c_str());
}

}  // namespace trainfs::tfs
