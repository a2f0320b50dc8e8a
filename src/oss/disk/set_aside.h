// The directory `set-aside` of an OST, which keeps the files of the objects that fsck has removed,
// and of replicas that may be better than those of their chain. These block. docs/formats/ost.md.
#pragma once

#include <chrono>
#include <string>
#include <vector>

namespace trainfs::oss {

inline constexpr std::chrono::days kSetAsideFor{7};
inline constexpr const char* kSetAsideDirectory = "/set-aside";

// Durably gives each file that exists a second name there. Returns an errno, or 0.
int setAside(const std::string& target, const std::vector<std::string>& files,
             std::chrono::sys_seconds now);

// Deletes the files whose time is over.
void expireSetAside(const std::string& target, std::chrono::sys_seconds now);

}  // namespace trainfs::oss
