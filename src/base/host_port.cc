#include "trainfs/base/host_port.h"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>
#include <string_view>

namespace trainfs {

namespace {

bool isHost(const std::string& host) {
  if (host == "*") return true;
  auto legal = [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' ||
           c == '-' || c == '_';
  };
  return !host.empty() && host.size() <= 255 && std::all_of(host.begin(), host.end(), legal);
}

bool isV6(std::string host) {
  if (auto zone = host.find('%'); zone != std::string::npos) {
    if (!isHost(host.substr(zone + 1))) return false;
    host.resize(zone);
  }
  in6_addr address;
  return host.find('\0') == std::string::npos && inet_pton(AF_INET6, host.c_str(), &address) == 1;
}

bool parsePort(std::string_view text, uint16_t& port) {
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), port);
  return error == std::errc() && end == text.data() + text.size();
}

}  // namespace

bool parseHostPort(const std::string& text, uint16_t defaultPort, HostPort& result) {
  HostPort parsed{.host = text, .port = defaultPort};
  if (!text.empty() && text[0] == '[') {
    auto close = text.find(']');
    if (close == std::string::npos) return false;
    parsed.host = text.substr(1, close - 1);
    auto rest = std::string_view(text).substr(close + 1);
    if (!rest.empty() && (rest[0] != ':' || !parsePort(rest.substr(1), parsed.port))) return false;
    if (!isV6(parsed.host)) return false;
  } else if (!isV6(text)) {
    auto colon = text.find(':');
    parsed.host = text.substr(0, colon);
    if (colon != std::string::npos &&
        !parsePort(std::string_view(text).substr(colon + 1), parsed.port))
      return false;
    if (!isHost(parsed.host)) return false;
  }
  result = std::move(parsed);
  return true;
}

bool parseListenAddress(const std::string& text, uint16_t defaultPort, HostPort& result) {
  return parseHostPort(text.rfind(':') == 0 ? "*" + text : text, defaultPort, result);
}

std::string checkListenAddress(const std::string& text) {
  // The resolver would take a bare port number for an IPv4 address. "0" is short for 0.0.0.0.
  if (!text.empty() && text != "0" && text.find_first_not_of("0123456789") == std::string::npos)
    return "must be HOST[:PORT] or :PORT; for a port, write :" + text;
  HostPort parsed;
  return parseListenAddress(text, 0, parsed) ? "" : "must be HOST[:PORT] or :PORT";
}

bool isAnyHost(const std::string& host) {
  return host.empty() || host == "*" || host == "0.0.0.0" || host == "::";
}

bool isLoopbackHost(const std::string& host) {
  in_addr v4{};
  if (inet_pton(AF_INET, host.c_str(), &v4) == 1) return ntohl(v4.s_addr) >> 24 == IN_LOOPBACKNET;
  in6_addr v6{};
  if (inet_pton(AF_INET6, host.c_str(), &v6) == 1)
    return IN6_IS_ADDR_LOOPBACK(&v6) ||
           (IN6_IS_ADDR_V4MAPPED(&v6) && v6.s6_addr[12] == IN_LOOPBACKNET);
  return host == "localhost" || host.starts_with("localhost.") || host == "ip6-localhost";
}

std::string checkReachableHost(const std::string& text) {
  bool right = text.empty() || ((isHost(text) || isV6(text)) && !isAnyHost(text));
  if (text.starts_with('[')) return "must be a name or an address, without a port or brackets";
  return right ? "" : "must be the name or address of a single host, without a port";
}

std::string hostPortText(const HostPort& at) {
  bool v6 = at.host.find(':') != std::string::npos;
  return (v6 ? "[" + at.host + "]" : at.host) + ":" + std::to_string(at.port);
}

bool isListenAddressWithPort(const std::string& text) {
  HostPort address;
  return parseListenAddress(text, 0, address) && text.find(':') != std::string::npos &&
         !text.ends_with(']') && text != address.host;
}

}  // namespace trainfs
