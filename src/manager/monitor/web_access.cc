#include "manager/monitor/web_access.h"

#include <kj/encoding.h>

#include <algorithm>

#include "base/loopback_name.h"
#include "base/small_file.h"
#include "trainfs/base/values.h"

namespace trainfs::manager {
namespace {

constexpr size_t kTokenBytesMin = 16, kTokenBytesMax = 256;

// Its time does not depend on where the two differ.
bool isSameSecret(std::string_view secret, std::string_view offered) {
  size_t difference = secret.size() ^ offered.size();
  for (size_t i = 0; i < offered.size(); ++i)
    difference |= static_cast<unsigned char>(secret[i % secret.size()] ^ offered[i]);
  return difference == 0;
}

std::string offeredToken(std::string_view authorization) {
  const size_t space = authorization.find(' '), begin = authorization.find_first_not_of(' ', space);
  if (begin == std::string_view::npos) return {};
  const std::string scheme = lowerCase(authorization.substr(0, space));
  const std::string_view value = authorization.substr(begin);
  if (scheme != "basic") return scheme == "bearer" ? std::string(value) : "";
  const auto bytes = kj::decodeBase64(kj::arrayPtr(value.data(), value.size()));
  const std::string pair(bytes.begin(), bytes.end());
  return pair.substr(pair.find(':') + 1);
}

bool namesLoopback(std::string_view host) {
  HostPort place;
  return parseHostPort(lowerCase(host), 80, place) && isLoopbackInUrl(place.host);
}

}  // namespace

std::string readWebToken(const std::string& path, std::string& token) {
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  if (auto wrong = readSmallFile(path, 4096, token); !wrong.empty()) return wrong;
  if (token.starts_with(kByteOrderMark)) token.erase(0, kByteOrderMark.size());
  token.erase(0, token.find_first_not_of(" \t\r\n"));
  token.erase(token.find_last_not_of(" \t\r\n") + 1);
  if (token.size() >= kTokenBytesMin && token.size() <= kTokenBytesMax &&
      std::ranges::all_of(token, [](char c) { return c > ' ' && c < 0x7f; }))
    return {};
  return path +
         ": must hold one word of 16 to 256 ASCII characters; make one with: openssl rand -hex 16";
}

WebAccess checkWebAccess(const std::string& token, std::string_view host,
                         std::string_view authorization) {
  if (token.empty()) return namesLoopback(host) ? WebAccess::kAllowed : WebAccess::kWrongHost;
  return isSameSecret(token, offeredToken(authorization)) ? WebAccess::kAllowed
                                                          : WebAccess::kNeedsToken;
}

}  // namespace trainfs::manager
