// Which files get an erasure code, and what that saves (docs/design/parity.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "tiering/rules.h"
#include "trainfs/types.h"

namespace trainfs::tiering {

// For messages.
inline constexpr const char* kCodeChoices = "4+2, 6+3 or none";

// A code as users write it: "4+2", "4:2", "EC_4P2" or "RS-6-3". "none" and "off" give an empty
// code. Returns nothing for other texts, and for codes that are not offered.
std::optional<ParityCode> parseCodeChoice(std::string_view text);

// The code of the first rule that matches. `path` leads from the root of the file system.
ParityCode codeByRule(const Rules& rules, std::string_view path, uint64_t sizeBytes);

// The pool of the last component that has objects. A file is encoded there by default.
std::string poolOfData(const Layout& layout);

// An estimate of the space on the OSTs that a file needs less with `code` than with its copies. For
// an encoded file those are its former copies. It is negative for a file with one copy.
int64_t bytesSavedBy(ParityCode code, const Layout& layout, uint64_t sizeBytes, uint64_t usedBytes);

}  // namespace trainfs::tiering
