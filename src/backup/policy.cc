#include "backup/policy.h"

#include <fnmatch.h>

#include <algorithm>
#include <ranges>
#include <utility>

namespace trainfs::backup {
namespace {

constexpr uint64_t kHour = 3600, kDay = 24 * kHour;

// A pattern that matches a directory matches all below it.
bool matchesPath(const std::string& pattern, const std::string& path) {
  constexpr int kFlags = FNM_PATHNAME | FNM_LEADING_DIR;
  if (pattern.find('/') != std::string::npos)
    return fnmatch(pattern.c_str() + (pattern[0] == '/' ? 1 : 0), path.c_str(), kFlags) == 0;
  for (size_t name = 0;; ++name) {
    if (fnmatch(pattern.c_str(), path.c_str() + name, kFlags) == 0) return true;
    name = path.find('/', name);
    if (name == std::string::npos) return false;
  }
}

bool matchesAny(const std::vector<std::string>& patterns, const std::string& path) {
  return std::ranges::any_of(patterns, [&](const auto& each) { return matchesPath(each, path); });
}

}  // namespace

const Destination* Policy::findDestination(const std::string& name) const {
  const auto found = std::ranges::find(destinations, name, &Destination::name);
  return found == destinations.end() ? nullptr : &*found;
}

const BackupClass* Policy::findClass(const std::string& name) const {
  if (name == checkpoint.name) return &checkpoint;
  const auto found = std::ranges::find(classes, name, &BackupClass::name);
  return found == classes.end() ? nullptr : &*found;
}

const BackupClass* Policy::classOf(const std::string& path) const {
  if (matchesAny(exclude, path)) return nullptr;
  const auto found = std::ranges::find_if(
      classes, [&](const BackupClass& each) { return matchesAny(each.patterns, path); });
  return found == classes.end() ? &classes.back() : &*found;
}

Policy defaultPolicy() {
  Policy policy;
  policy.classes = {
      {"critical",
       {"checkpoint", "checkpoints", "checkpoint-*", "models", "config", "configs", "*.ckpt",
        "*.pt", "*.pth", "*.safetensors", "*.onnx", "*.gguf", "*.yaml", "*.yml", "*.toml",
        "config.json"},
       kHour,
       30 * kDay},
      {"important", {"dataset", "datasets", "logs", "*.log", "*.tfevents.*"}, kDay, 7 * kDay},
      {"normal", {}, 7 * kDay, 3 * kDay}};
  policy.checkpoint = {kCheckpointClass, {}, kHour, 7 * kDay};
  return policy;
}

int64_t countedGapSeconds(const BackupClass& of) {
  return static_cast<int64_t>(
      std::max<uint64_t>(2 * of.everySeconds, std::min<uint64_t>(kDay, of.keepSeconds / 4)));
}

std::vector<int64_t> withoutClockJumps(std::vector<int64_t> times, int64_t gapSecondsMax,
                                       int64_t now) {
  int64_t later = now;
  int64_t age = 0;
  for (int64_t& time : std::views::reverse(times)) {
    age += later - std::clamp(time, later - gapSecondsMax, later);
    later = std::exchange(time, now - age);
  }
  return times;
}

std::vector<size_t> expiredAmong(const std::vector<int64_t>& times, uint64_t keepSeconds,
                                 int64_t now) {
  std::vector<size_t> expired;
  size_t newest = 0;
  for (size_t i = 0; i < times.size(); ++i)
    if (times[i] >= times[newest]) newest = i;
  for (size_t i = 0; i < times.size(); ++i)
    if (i != newest && std::cmp_greater_equal(now - times[i], keepSeconds)) expired.push_back(i);
  return expired;
}

}  // namespace trainfs::backup
