// tfs features: what of the kernel and of libraries a mount uses, and why not the rest.
#include <sys/stat.h>
#include <sys/utsname.h>

#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>

#include "admin/cluster/mount_attributes.h"
#include "admin/cluster/mounts.h"
#include "admin/output/json_text.h"
#include "base/small_file.h"
#include "tfs/cli/command_line.h"
#include "tfs/status/level_names.h"
#include "trainfs/base/io_backend.h"

namespace trainfs::tfs {
namespace {

void printFeatures(const std::string& title, const std::vector<FeatureLine>& features) {
  std::printf("%s:\n", title.c_str());
  for (const FeatureLine& feature : features) {
    bool figure = feature.state == "-";
    std::printf("  %-24s %s%s%s\n", feature.name.c_str(), figure ? "" : feature.state.c_str(),
                figure || feature.detail.empty() ? "" : ": ", feature.detail.c_str());
  }
}

// `state`: what it means that a feature is there.
nlohmann::json featuresJson(const std::vector<FeatureLine>& features, const char* state) {
  nlohmann::json all = nlohmann::json::object();
  for (const FeatureLine& feature : features) {
    if (feature.state == "-")
      all[feature.name] = feature.detail;
    else
      all[feature.name] = {{state, feature.state == "yes"}, {"detail", feature.detail}};
  }
  return all;
}

FeatureLine since(const char* name, const utsname& system, unsigned major, unsigned minor,
                  const char* what) {
  unsigned haveMajor = 0, haveMinor = 0;
  std::sscanf(system.release, "%u.%u", &haveMajor, &haveMinor);
  bool there = haveMajor > major || (haveMajor == major && haveMinor >= minor);
  std::string version = "Linux " + std::to_string(major) + "." + std::to_string(minor);
  return {name, there ? "yes" : "no", *what == '\0' ? version : what + (" (" + version + ")")};
}

// Without a mount: what this machine has, by the kernel's word or else its version.
std::vector<FeatureLine> machine() {
  utsname system{};
  uname(&system);
  std::vector<FeatureLine> features = {{"kernel", "-", system.release}};
  features.push_back({"feature_level", "-", std::to_string(kFeatureLevelMax)});
  features.push_back({"newest_features", "-", featuresOfLevel(kFeatureLevelMax)});
  struct stat device{};
  bool fuse = stat("/dev/fuse", &device) == 0;
  features.push_back(
      {"fuse", fuse ? "yes" : "no", fuse ? "/dev/fuse" : "/dev/fuse does not exist"});
  auto uring = firstLineOf("/sys/module/fuse/parameters/enable_uring");
  if (uring.empty())
    features.push_back({"fuse_over_io_uring", "no", "needs Linux 6.14 and a loaded fuse module"});
  else
    features.push_back({"fuse_over_io_uring", uring == "Y" ? "yes" : "no",
                        uring == "Y" ? "enabled"
                                     : "disabled in /sys/module/fuse/parameters/enable_uring; a "
                                       "mount by root with -o uring=auto or uring=on enables it"});
  auto disabled = firstLineOf("/proc/sys/kernel/io_uring_disabled");
  auto whyNot = disabled == "2" ? "kernel.io_uring_disabled is 2" : whyNoIoUring();
  if (!whyNot.empty())
    features.push_back({"io_uring", "no", whyNot + "; clients and OSSs use epoll and threads"});
  else if (disabled == "1")
    features.push_back({"io_uring", "yes",
                        "for root and the group kernel.io_uring_group only: "
                        "kernel.io_uring_disabled is 1"});
  else
    features.push_back({"io_uring", "yes", ""});
  features.push_back(since("passthrough", system, 6, 9, "not used by trainfs"));
  features.push_back(since("epochs", system, 6, 16, "not used by trainfs"));
  features.push_back(
      since("parallel_direct_writes", system, 6, 2, "concurrent direct writes to one file"));
  features.push_back(since("mmap_of_direct_files", system, 6, 6, ""));
  auto pages = firstLineOf("/proc/sys/fs/fuse/max_pages_limit");
  features.push_back(
      {"max_pages_limit", "-", pages.empty() ? "256 (fixed before Linux 6.13)" : pages});
  return features;
}

int runFeatures(int argc, char** argv) {
  const char* name = kFeatures.name;
  bool json = false, machineOnly = false;
  auto [exitStatus, words] =
      readCommandLine(kFeatures, argc, argv, {{"machine", 'm', machineOnly}, {"json", 0, json}});
  if (exitStatus) return *exitStatus;
  auto mounts = trainfsMounts();
  std::vector<std::string> points;
  int result = 0;
  for (const std::string& path : words) {
    if (const Mount* mount = mountOf(mounts, path))
      points.push_back(mount->point);
    else
      result = failure(name, "'" + path + "' is not on a mounted trainfs file system", ENOTTY);
  }
  if (words.empty() && !machineOnly)
    for (const Mount& mount : mounts) points.push_back(mount.point);
  nlohmann::json all = {{"machine", featuresJson(machine(), "available")},
                        {"mounts", nlohmann::json::array()}};
  if (!json && points.empty() && result == 0) printFeatures("this machine", machine());
  for (const std::string& point : points) {
    auto text = readMountAttribute(point, "features");
    if (!text) {
      result =
          failure(name, point + ": " + std::strerror(text.error().code()), text.error().code());
      continue;
    }
    auto features = parseFeatures(*text);
    if (json)
      all["mounts"].push_back(
          {{"mounted_on", point}, {"features", featuresJson(features, "in_use")}});
    else
      printFeatures(point, features);
  }
  if (json) printJson(all);
  return result;
}

}  // namespace

const Command kFeatures = {"features", "show which kernel features a mount uses",
                           R"(Usage: tfs features [--machine] [--json] [PATH]...
Shows which kernel and libfuse features the mount that contains PATH uses (default: all trainfs
mounts), and why it does not use the others. The client reports this without contacting a server.
If nothing is mounted, shows the features that this machine supports.

  -m, --machine          show what this machine supports, even if a file system is mounted
      --json             print JSON: machine (features with available and detail) and mounts
                         (features with in_use and detail); numeric values are strings

Examples:
  tfs features
  tfs features --json /mnt/trainfs
)",
                           runFeatures};

}  // namespace trainfs::tfs
