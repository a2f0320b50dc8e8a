// Whom quotas are of: users, groups and projects, by name or number.
#pragma once

#include <cstdint>
#include <istream>
#include <map>
#include <optional>
#include <string>

namespace trainfs::tfs {

enum class QuotaKind : uint8_t { kUser, kGroup, kProject };

struct QuotaOwner {
  QuotaKind kind = QuotaKind::kUser;
  uint32_t id = 0;
};

// Nothing: there is no such name, and it is no number. Names of projects are those of projid(5).
std::optional<uint32_t> parseOwnerId(QuotaKind kind, const std::string& text);

// The number, if it has no name.
std::string ownerName(QuotaOwner owner);

// For messages: "user", "group", "project".
const char* kindName(QuotaKind kind);

// "NAME:ID" lines; what is none is left out.
std::map<std::string, uint32_t> parseProjects(std::istream& text);

}  // namespace trainfs::tfs
