// Precompiled for targets that use Cap'n Proto and JSON.
#pragma once

#include <nlohmann/json.hpp>

#include "pch/with_rpc.h"

namespace trainfs::pch {

// Never called, like instantiateLogging().
inline std::string instantiateJson(const std::string& text) {
  auto json = nlohmann::json::parse(text);
  json["key"] = {{"number", text.size()}, {"text", text}, {"flag", true}};
  json.push_back(nlohmann::json::array());
  return json.dump() + json.at("key").get<std::string>();
}

}  // namespace trainfs::pch
