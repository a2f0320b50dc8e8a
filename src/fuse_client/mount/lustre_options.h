// Mount options of Lustre that change nothing in trainfs. An option is accepted if trainfs always
// behaves as it asks, and is otherwise refused with the reason. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "trainfs/base/values.h"

namespace trainfs::client {

struct LustreSwitch {
  std::string_view name;         // its opposite has the prefix "no"
  std::string_view whyNotOn{};   // empty: accepted
  std::string_view whyNotOff{};  // empty: accepted
};

inline constexpr LustreSwitch kLustreSwitches[] = {
    {.name = "user_xattr", .whyNotOff = "user extended attributes are always enabled"},
    {.name = "acl", .whyNotOff = "POSIX ACLs are always enforced"},
    {.name = "lazystatfs",
     .whyNotOff = "statfs never waits for an OST; 'tfs df' shows which OSTs are down"},
    {.name = "checksum", .whyNotOff = "the client always computes and verifies checksums"},
    {.name = "statfs_project", .whyNotOff = "statfs always reports a directory's project quota"},
    {.name = "always_ping", .whyNotOff = "the client always renews its lease"},
    {.name = "user_fid2path", .whyNotOn = "'tfs fid2path' always requires root"},
    {.name = "32bitapi", .whyNotOn = "inode numbers always have 64 bits"},
    {.name = "lruresize"},
    {.name = "verbose"},
};

struct RefusedLustreOption {
  std::string_view name, why;
};

inline constexpr std::string_view kOnlyForLustreTargets =
    "it applies to Lustre targets, and trainfs targets are started by trainfs-mds and trainfs-oss";

inline constexpr std::string_view kOnlyForTheHelper =
    "only mount.trainfs retries; use 'mount -t trainfs', or set connect_timeout=SECONDS";

inline constexpr RefusedLustreOption kRefusedLustreOptions[] = {
    {"nolock", "caches are always coherent; for file locks, see localflock and noflock"},
    {"retry", kOnlyForTheHelper},
    {"bg", kOnlyForTheHelper},
    {"fg", kOnlyForTheHelper},
    {"network", "the routing table selects the network"},
    {"mgsnode", "name the servers in the source, as in HOST@tcp:HOST@tcp:/FSNAME"},
    {"skpath", "give a trainfs key with key=FILE"},
    {"mgssec", "give a trainfs key with key=FILE, and encrypt file data with encrypt"},
    {"exclude", "the client needs no list of inactive OSTs; see 'tfs ost'"},
    {"abort_recov", kOnlyForLustreTargets},
    {"nosvc", kOnlyForLustreTargets},
    {"nomgs", kOnlyForLustreTargets},
    {"noscrub", kOnlyForLustreTargets},
    {"recovery_time_soft", kOnlyForLustreTargets},
    {"recovery_time_hard", kOnlyForLustreTargets},
};

// Returns nothing if `name` is not one of these options, and otherwise what is wrong or an empty
// string. `value` is "on" for an option without a value.
inline std::optional<std::string> checkLustreOption(std::string_view name, std::string_view value) {
  const std::string option = "option " + std::string(name);
  for (const auto& refused : kRefusedLustreOptions)
    if (name == refused.name) return (option + " is not supported: ").append(refused.why);
  for (const auto& each : kLustreSwitches) {
    const bool isOpposite = name.starts_with("no") && name.substr(2) == each.name;
    if (name != each.name && !isOpposite) continue;
    const auto on = parseBoolean(value);
    if (!on) return (option + " takes " + kBooleanForms + ", not '").append(value).append("'");
    const auto why = *on != isOpposite ? each.whyNotOn : each.whyNotOff;
    if (why.empty()) return "";
    return (option + (*on ? "" : "=off") + " is not supported: ").append(why);
  }
  return std::nullopt;
}

}  // namespace trainfs::client
