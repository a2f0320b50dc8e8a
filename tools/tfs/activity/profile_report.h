// The report of `tfs profile` as text, JSON and HTML. Pure.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "admin/output/table.h"
#include "tfs/activity/profile_record.h"

namespace trainfs::tfs {

std::string profileText(const Profile& profile);
nlohmann::json profileJson(const Profile& profile);
std::string profileHtml(const Profile& profile);

// What the three forms share.

struct ByteShare {
  const char* key;  // in JSON
  const char* label;
  uint64_t bytes;
  double share;
};
std::vector<ByteShare> cacheShares(const activity::Usage& usage);
std::vector<ByteShare> localityShares(const activity::Usage& usage);

// Each table starts with its header.
std::vector<TableRow> requestTable(const Profile& profile);
std::vector<TableRow> burstTable(const Profile& profile);
std::vector<TableRow> slowFileTable(const Profile& profile);
std::string sizeClassLabel(size_t sizeClass);
std::string blockedSentence(const Profile& profile);
// What the figures leave out.
std::vector<std::string> profileNotes(const Profile& profile);

}  // namespace trainfs::tfs
