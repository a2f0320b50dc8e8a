// How quotas are shown: the tables of lfs quota, and JSON. Pure.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "admin/services/quota_client.h"

namespace trainfs::tfs {

struct QuotaTable {
  bool human = false;   // 1.5G instead of KiB
  bool owners = false;  // a line is of one of many: with a column that says of whom
};

// The lines above the rows: whom the quotas are of, and what the columns are.
std::string quotaTitle(QuotaOwner owner, const std::string& name, QuotaTable table);

// `now`, in seconds since 1970, is what a grace is left from.
std::string quotaRow(const std::string& mountPoint, const std::string& name, const Quota& quota,
                     int64_t now, QuotaTable table);

nlohmann::json quotaJson(const std::string& mountPoint, QuotaKind kind, const std::string& name,
                         const Quota& quota);

}  // namespace trainfs::tfs
