#include "client/activity/job_lookup.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "base/escape.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::client {
namespace {

constexpr size_t kEnvironmentBytesMax = 1 << 20, kOtherFileBytesMax = 4096;

std::string readProcessFile(int thread, const char* name, size_t bytesMax) {
  const std::string path = "/proc/" + std::to_string(thread) + "/" + name;
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::string text;
  std::array<char, 16384> part;
  while (file && text.size() < bytesMax) {
    const ssize_t bytes = read(*file, part.data(), std::min(part.size(), bytesMax - text.size()));
    if (bytes > 0) text.append(part.data(), bytes);
    if (bytes < static_cast<ssize_t>(part.size())) break;
  }
  return text;
}

std::string_view valueOfVariable(std::string_view environment, std::string_view name) {
  while (!environment.empty()) {
    const std::string_view entry = environment.substr(0, environment.find('\0'));
    if (entry.size() > name.size() && entry[name.size()] == '=' && entry.starts_with(name))
      return entry.substr(name.size() + 1);
    environment.remove_prefix(std::min(environment.size(), entry.size() + 1));
  }
  return {};
}

// The characters of `allowed` that follow the first `marker`.
std::string_view wordAfter(std::string_view text, std::string_view marker, const char* allowed) {
  const size_t at = text.find(marker);
  if (at == std::string_view::npos) return {};
  text.remove_prefix(at + marker.size());
  return text.substr(0, text.find_first_not_of(allowed));
}

// For processes that have cleared or overwritten their environment.
std::string jobOfControlGroup(std::string_view groups) {
  if (const size_t at = groups.find("slurm"); at != std::string_view::npos)
    if (const auto id = wordAfter(groups.substr(at), "/job_", "0123456789"); !id.empty())
      return std::string(id);
  const size_t at = groups.find("kubepods");
  if (at == std::string_view::npos) return {};
  for (const char* marker : {"/pod", "-pod"}) {
    std::string id(wordAfter(groups.substr(at), marker, "0123456789abcdef-_"));
    std::ranges::replace(id, '_', '-');  // systemd's spelling
    if (!id.empty()) return "pod-" + id;
  }
  return {};
}

// Threads and forked workers rename themselves, but keep the command line.
std::string programOf(const ProcessFiles& files) {
  std::string name = files.read("cmdline");
  name.resize(std::min(name.size(), name.find('\0')));
  if (!name.starts_with('/')) name.resize(std::min(name.size(), name.find_first_of(": ")));
  name.erase(0, name.rfind('/') + 1);
  if (name.starts_with('-')) name.erase(0, 1);  // a login shell
  return name;
}

std::string cutName(std::string_view name, size_t bytesMax) {
  if (name.size() <= bytesMax) return std::string(name);
  name = name.substr(0, bytesMax);
  return std::string(name.substr(0, name.size() - incompleteSuffixBytes(name)));
}

std::string jobNameOf(const ProcessFiles& files, uint32_t uid,
                      const std::vector<std::string>& variables) {
  const auto value = [&](std::string_view name) {
    return valueOfVariable(files.environment, name);
  };
  for (const auto& name : variables)
    if (const auto job = value(name); !job.empty()) return std::string(job);
  if (const auto job = value("SLURM_JOB_ID"); !job.empty()) return std::string(job);
  if (!value("KUBERNETES_SERVICE_HOST").empty())
    for (const char* name : {"POD_NAME", "HOSTNAME"})
      if (const auto pod = value(name); !pod.empty()) return std::string(pod);
  if (auto job = jobOfControlGroup(files.read("cgroup")); !job.empty()) return job;
  const std::string program = programOf(files), suffix = "." + std::to_string(uid);
  if (program.empty()) return {};
  return cutName(program, activity::kJobNameBytesMax - suffix.size()) + suffix;
}

}  // namespace

std::optional<activity::JobKey> jobOfProcess(const ProcessFiles& files, uint32_t uid,
                                             const std::vector<std::string>& variables) {
  const std::string name = jobNameOf(files, uid, variables);
  if (name.empty()) return std::nullopt;
  activity::JobKey key{cutName(name, activity::kJobNameBytesMax), uid};
  const auto profile = valueOfVariable(files.environment, activity::kProfileVariable);
  std::from_chars(profile.data(), profile.data() + profile.size(), key.profile, 16);
  return key;
}

std::optional<activity::JobKey> lookUpJob(int thread, uint32_t uid,
                                          const std::vector<std::string>& variables) {
  const auto read = [thread](const char* name) {
    return readProcessFile(thread, name, kOtherFileBytesMax);
  };
  const auto environment = [thread] {
    return readProcessFile(thread, "environ", kEnvironmentBytesMax);
  };
  ProcessFiles files{environment(), read};
  if (files.environment.empty()) {
    // A process has neither while it exits, and for a moment during execve(2).
    if (read("cmdline").empty()) return std::nullopt;
    files.environment = environment();
  }
  return jobOfProcess(files, uid, variables);
}

}  // namespace trainfs::client
