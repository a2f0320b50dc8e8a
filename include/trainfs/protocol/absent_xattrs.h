// Extended attributes that an inode is known not to have. Kernels and `ls` ask for some of them of
// every file, where hardly any has one.
#pragma once

#include <cstdint>
#include <string_view>

namespace trainfs {

// Attributes::absentXattrs. ACLs are not among them, see acl_names.h. The values are wire format
// and at rest.
enum AbsentXattr : uint8_t { kNoCapability = 1, kNoSelinux = 2, kNoOtherXattr = 4 };
inline constexpr uint8_t kNoXattrs = kNoCapability | kNoSelinux | kNoOtherXattr;

constexpr AbsentXattr absentBitOf(std::string_view name) {
  if (name == "security.capability") return kNoCapability;
  if (name == "security.selinux") return kNoSelinux;
  return kNoOtherXattr;
}

}  // namespace trainfs
