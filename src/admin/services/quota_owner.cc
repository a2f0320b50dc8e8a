#include "admin/services/quota_owner.h"

#include <grp.h>
#include <pwd.h>

#include <charconv>
#include <fstream>

namespace trainfs::tfs {
namespace {

std::map<std::string, uint32_t> readProjects() {
  std::ifstream file("/etc/projid");
  return parseProjects(file);
}

// The largest one stands for "none" where ids are set.
std::optional<uint32_t> parseId(const std::string& text) {
  uint32_t id = 0;
  const char* end = text.data() + text.size();
  auto [behind, error] = std::from_chars(text.data(), end, id);
  if (error != std::errc() || behind != end || id == UINT32_MAX) return std::nullopt;
  return id;
}

std::optional<uint32_t> idOfName(QuotaKind kind, const std::string& name) {
  if (kind == QuotaKind::kUser) {
    const passwd* entry = getpwnam(name.c_str());
    return entry == nullptr ? std::nullopt : std::optional(entry->pw_uid);
  }
  if (kind == QuotaKind::kGroup) {
    const group* entry = getgrnam(name.c_str());
    return entry == nullptr ? std::nullopt : std::optional(entry->gr_gid);
  }
  auto projects = readProjects();
  auto entry = projects.find(name);
  return entry == projects.end() ? std::nullopt : std::optional(entry->second);
}

}  // namespace

std::optional<uint32_t> parseOwnerId(QuotaKind kind, const std::string& text) {
  auto id = idOfName(kind, text);
  return id ? id : parseId(text);
}

std::string ownerName(QuotaOwner owner) {
  if (owner.kind == QuotaKind::kUser) {
    if (const passwd* entry = getpwuid(owner.id)) return entry->pw_name;
  } else if (owner.kind == QuotaKind::kGroup) {
    if (const group* entry = getgrgid(owner.id)) return entry->gr_name;
  } else {
    for (auto& [name, id] : readProjects())
      if (id == owner.id) return name;
  }
  return std::to_string(owner.id);
}

const char* kindName(QuotaKind kind) {
  constexpr const char* kNames[] = {"user", "group", "project"};
  return kNames[static_cast<int>(kind)];
}

std::map<std::string, uint32_t> parseProjects(std::istream& text) {
  std::map<std::string, uint32_t> projects;
  for (std::string line; std::getline(text, line);) {
    size_t colon = line.find(':');
    if (colon == 0 || colon == line.npos || line[0] == '#') continue;
    if (auto id = parseId(line.substr(colon + 1))) projects.emplace(line.substr(0, colon), *id);
  }
  return projects;
}

}  // namespace trainfs::tfs
