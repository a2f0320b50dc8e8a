// What lfs has and tfs lacks, each with one line that says why, or what to use instead.
// docs/users/lustre.md has the same list. Pure.
#pragma once

#include <string>
#include <string_view>

namespace trainfs::tfs {

// Empty if lfs has no such command either.
std::string whyNoLfsCommand(std::string_view name);

// The error for an option, as typed, that `command` does not know.
std::string unknownOptionError(std::string_view command, const std::string& option);

}  // namespace trainfs::tfs
