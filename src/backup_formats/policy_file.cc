// Reads a policy from TOML.
#include <spdlog/fmt/fmt.h>
#include <toml++/toml.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "backup_formats/manifest.h"
#include "backup_formats/policy.h"
#include "backup_formats/status.h"
#include "process/mount_source.h"
#include "trainfs/base/values.h"

namespace trainfs::backup {
namespace {

using Entries = std::vector<std::pair<std::string, const toml::node*>>;

[[noreturn]] void refuse(const toml::node& at, const std::string& what) {
  throw std::invalid_argument(fmt::format("line {}: {}", at.source().begin.line, what));
}

// In the order of the file.
Entries entriesOf(const toml::node& node, const std::string& what) {
  if (!node.is_table()) refuse(node, "expected a section [" + what + "]");
  Entries entries;
  for (const auto& [key, value] : *node.as_table()) entries.emplace_back(key.str(), &value);
  std::ranges::sort(entries, {}, [](const auto& entry) { return entry.second->source().begin; });
  return entries;
}

std::string keyOf(std::string typed) {
  std::ranges::replace(typed, '_', '-');
  return lowerCase(typed);
}

// The same with normalized keys.
Entries settingsOf(const toml::node& node, const std::string& what) {
  auto entries = entriesOf(node, what);
  for (auto entry = entries.begin(); entry != entries.end(); ++entry) {
    entry->first = keyOf(entry->first);
    if (std::any_of(entries.begin(), entry,
                    [&](auto& other) { return other.first == entry->first; }))
      refuse(*entry->second, entry->first + " is given twice");
  }
  return entries;
}

std::string textOf(const toml::node& node, const std::string& key) {
  const auto text = node.value_exact<std::string>();
  if (!text || text->empty() || text->find('\0') != std::string::npos)
    refuse(node, key + " must be a text in quotes");
  return *text;
}

std::string pathOf(const toml::node& node, const std::string& key) {
  auto path = textOf(node, key);
  if (path[0] != '/') refuse(node, key + " must be an absolute path");
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

std::vector<std::string> listOf(const toml::node& node, const std::string& key) {
  if (!node.is_array()) return {textOf(node, key)};
  if (node.as_array()->size() > kPatternsMax) refuse(node, key + " has more than 1024 entries");
  std::vector<std::string> texts;
  for (const auto& each : *node.as_array()) texts.push_back(textOf(each, "each entry of " + key));
  return texts;
}

std::vector<std::string> patternsOf(const toml::node& node, const std::string& key) {
  auto patterns = listOf(node, key);
  for (auto& pattern : patterns) {
    const std::string typed = pattern;
    if (pattern.starts_with("./")) pattern.erase(0, 1);
    const bool isAtAnyDepth = pattern.starts_with("**/");
    if (isAtAnyDepth) pattern.erase(0, 3);
    if (pattern.ends_with("/**")) pattern.resize(pattern.size() - 3);
    if (pattern.ends_with('/')) pattern.pop_back();
    if (pattern.find("**") != std::string::npos ||
        !isPlainRelativePath(pattern.substr(pattern.starts_with('/') ? 1 : 0)) ||
        (isAtAnyDepth && pattern.find('/') != std::string::npos))
      refuse(node, "invalid pattern '" + typed +
                       "'; give a name, which matches at any depth, or a path from the source");
  }
  return patterns;
}

uint64_t secondsOf(const toml::node& node, const std::string& key) {
  constexpr uint64_t kHour = 3600, kSecondsMax = kHour * 24 * 36500;
  const auto text = lowerCase(node.value_exact<std::string>().value_or(""));
  if (text == "hourly") return kHour;
  if (text == "daily") return 24 * kHour;
  if (text == "weekly") return kHour * 24 * 7;
  const uint64_t seconds = parseMicroseconds(text).value_or(0) / 1'000'000;
  if (seconds == 0 || seconds > kSecondsMax)
    refuse(node, key + R"( must be a time with a unit, such as "90min", "12h" or "30d")");
  return seconds;
}

uint64_t deltasOf(const toml::node& node) {
  constexpr int64_t kDeltasDefault = 23, kDeltasMax = 1000;
  if (const auto wanted = node.value_exact<bool>()) return *wanted ? kDeltasDefault : 0;
  const int64_t count = node.value_exact<int64_t>().value_or(-1);
  if (count < 0 || count > kDeltasMax)
    refuse(node, "deltas must be true, false, or the number between two full backups, up to 1000");
  return count;
}

uint64_t rateOf(const toml::node& node) {
  auto text = node.value_exact<std::string>().value_or("");
  if (text.ends_with("/s")) text.resize(text.size() - 2);
  const auto rate = text.ends_with('b') ? std::nullopt : parseSize(text);  // "Mb" could mean bits
  if (!rate || *rate < kKiB)
    refuse(node, R"(rate must be bytes per second with a unit, such as "200M", and at least 1K)");
  return *rate;
}

std::string s3RepositoryOf(const toml::node& node) {
  auto url = textOf(node, "url");
  if (url.starts_with("s3://")) return "s3:s3.amazonaws.com/" + url.substr(5);
  if (url.starts_with("s3:")) url.erase(0, 3);
  if ((!url.starts_with("https://") && !url.starts_with("http://")) ||
      url.find('/', 8) == std::string::npos || url.find('@') != std::string::npos)
    refuse(node, "url must be https://HOST/BUCKET[/PREFIX] or s3://BUCKET[/PREFIX]");
  return "s3:" + url;
}

void requireName(const toml::node& node, const std::string& name) {
  if (!isValidName(name))
    refuse(node, "the name '" + name + "' must be 1 to 24 letters, digits, '-' and '_'");
}

Destination destinationOf(const std::string& name, const toml::node& section) {
  requireName(section, name);
  Destination to{.name = name};
  for (const auto& [key, value] : settingsOf(section, "destination.NAME")) {
    if (key == "path" || key == "url") {
      if (!to.repository.empty()) refuse(*value, "a destination has a path or a url, not both");
      to.repository = key == "url" ? s3RepositoryOf(*value) : pathOf(*value, key);
    } else if (key == "password-file" || key == "credentials-file") {
      (key == "password-file" ? to.passwordFile : to.credentialsFile) = pathOf(*value, key);
    } else if (key == "region" || key == "storage-class") {
      (key == "region" ? to.region : to.storageClass) = textOf(*value, key);
    } else if (key == "rate") {
      to.bytesPerSecond = rateOf(*value);
    } else if (key == "timeout") {
      to.timeoutSeconds = secondsOf(*value, key);
    } else {
      refuse(*value, "unknown key '" + key +
                         "'; a destination has path, url, password-file, credentials-file, region, "
                         "storage-class, rate and timeout");
    }
  }
  if (to.repository.empty()) refuse(section, "the destination " + name + " needs a path or a url");
  if (!to.isS3() && !(to.credentialsFile + to.region + to.storageClass).empty())
    refuse(section, "credentials-file, region and storage-class are only for a url");
  return to;
}

void readClass(const Policy& policy, const toml::node& section, BackupClass& into) {
  const bool takesPatterns = into.name != kCheckpointClass && into.name != "normal";
  for (const auto& [key, value] : settingsOf(section, "class.NAME")) {
    if (key == "patterns" && takesPatterns) {
      into.patterns = patternsOf(*value, key);
    } else if (key == "every" || key == "keep") {
      (key == "every" ? into.everySeconds : into.keepSeconds) = secondsOf(*value, key);
    } else if (key == "to") {
      into.destinations = listOf(*value, key);
      for (const auto& name : into.destinations) {
        if (policy.findDestination(name) == nullptr)
          refuse(*value, "there is no [destination." + name + "]");
        if (std::ranges::count(into.destinations, name) > 1)
          refuse(*value, name + " is given twice");
      }
    } else {
      refuse(*value, fmt::format("unknown key '{}'; the class {} has {}every, keep and to", key,
                                 into.name, takesPatterns ? "patterns, " : ""));
    }
  }
}

// The file's own classes match before the default ones.
void readClasses(const toml::node& sections, Policy& policy) {
  size_t added = 0;
  for (const auto& [name, section] : entriesOf(sections, "class.NAME")) {
    requireName(*section, name);
    const auto known = std::ranges::find(policy.classes, lowerCase(name), &BackupClass::name);
    if (lowerCase(name) == kCheckpointClass || known != policy.classes.end()) {
      readClass(policy, *section, known != policy.classes.end() ? *known : policy.checkpoint);
      continue;
    }
    BackupClass own{.name = name, .destinations = {policy.destinations.front().name}};
    readClass(policy, *section, own);
    if (own.patterns.empty() || own.everySeconds == 0 || own.keepSeconds == 0)
      refuse(*section, "the class " + name + " needs patterns, every and keep");
    if (policy.classes.size() == kClassesMax) refuse(*section, "there are more than 14 classes");
    policy.classes.insert(policy.classes.begin() + added++, std::move(own));
  }
}

Policy policyOf(const toml::table& file) {
  Policy policy = defaultPolicy();
  const toml::node* classes = nullptr;
  for (const auto& [key, value] : settingsOf(file, "")) {
    if (key == "source") {
      const std::string text = textOf(*value, key);
      if (MountSource parsed; text[0] != '/' && parseMountSource(text, parsed).empty())
        refuse(*value, "source must be an absolute path; give HOST:/FSNAME as mount-source");
      policy.source = pathOf(*value, key);
    } else if (key == "mount-source") {
      policy.mountSource = textOf(*value, key);
      while (policy.mountSource.ends_with('/')) policy.mountSource.pop_back();
      if (MountSource parsed; policy.mountSource.find("//") != std::string::npos ||
                              !parseMountSource(policy.mountSource, parsed).empty())
        refuse(*value, "mount-source must have the form HOST[,HOST...]:/FSNAME[/PATH]");
    } else if (key == "exclude") {
      policy.exclude = patternsOf(*value, key);
    } else if (key == "deltas") {
      policy.deltas = deltasOf(*value);
    } else if (key == "destination") {
      for (const auto& [name, section] : entriesOf(*value, "destination.NAME"))
        policy.destinations.push_back(destinationOf(name, *section));
      if (policy.destinations.size() > kDestinationsMax)
        refuse(*value, "there are more than 8 destinations");
    } else if (key == "prove-every") {
      const bool isNever = lowerCase(value->value_exact<std::string>().value_or("")) == "never";
      policy.proveEverySeconds = isNever ? 0 : secondsOf(*value, key);
    } else if (key == "class") {
      classes = value;
    } else {
      refuse(*value, "unknown key '" + key +
                         "'; expected source, mount-source, exclude, deltas, prove-every, "
                         "[destination.NAME] or [class.NAME]");
    }
  }
  if (policy.source.empty())
    throw std::invalid_argument(R"(add source = "/mnt/trainfs" at the top)");
  if (policy.destinations.empty())
    throw std::invalid_argument("add a section [destination.NAME] with a path or a url");
  for (auto& each : policy.classes) each.destinations = {policy.destinations.front().name};
  for (const auto& destination : policy.destinations)
    policy.checkpoint.destinations.push_back(destination.name);
  policy.classes.front().destinations = policy.checkpoint.destinations;
  if (classes != nullptr) readClasses(*classes, policy);
  return policy;
}

}  // namespace

ParsedPolicy parsePolicy(std::string_view text) {
  if (text.size() > kPolicyBytesMax) return {.error = "the policy is larger than 1 MiB"};
  try {
    return {.policy = policyOf(toml::parse(text))};
  } catch (const toml::parse_error& error) {
    return {.error = fmt::format("line {}: {}", error.source().begin.line, error.description())};
  } catch (const std::invalid_argument& error) {
    return {.error = error.what()};
  }
}

}  // namespace trainfs::backup
