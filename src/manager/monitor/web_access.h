// Who may see the web page. Pure, except that it reads the token's file.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace trainfs::manager {

// Returns what is wrong with the file, or an empty string.
std::string readWebToken(const std::string& path, std::string& token);

enum class WebAccess : uint8_t { kAllowed, kNeedsToken, kWrongHost };

// With a token, the header Authorization must have it: after "Bearer", or as the password of
// "Basic". Without one, the header Host must name the loopback interface. Otherwise any web site
// could read the page, by making its own name resolve to this machine.
WebAccess checkWebAccess(const std::string& token, std::string_view host,
                         std::string_view authorization);

}  // namespace trainfs::manager
