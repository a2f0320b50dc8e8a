// Addresses as people write them. Pure.
#pragma once

#include <cstdint>
#include <string>

namespace trainfs {

// "host", "host:port", "[v6]:port", "v6" -> host (without brackets) and port. Returns false on
// garbage. Port 0 passes: to a listener it means any free one. So does the host "*".
struct HostPort {
  std::string host;
  uint16_t port = 0;
  friend bool operator==(const HostPort&, const HostPort&) = default;
};
bool parseHostPort(const std::string& text, uint16_t defaultPort, HostPort& result);
// The same for a listener, where ":PORT" means "*:PORT".
bool parseListenAddress(const std::string& text, uint16_t defaultPort, HostPort& result);

// For options that say where to listen: what is wrong, or an empty string.
std::string checkListenAddress(const std::string& text);

// For options that say by which host others reach us; may be empty, for another way to know it.
std::string checkReachableHost(const std::string& text);

// "*" and its kind: all addresses of this machine, and none for others.
bool isAnyHost(const std::string& host);

// True for "localhost" and for numeric loopback addresses. Does not resolve names.
bool isLoopbackHost(const std::string& host);

// The reverse: an IPv6 address goes in brackets.
std::string hostPortText(const HostPort& at);

// HOST:PORT or :PORT.
bool isListenAddressWithPort(const std::string& text);

inline constexpr uint16_t kDefaultMdsPort = 7171;
inline constexpr uint16_t kDefaultOssDataPort = 7180;  // first of one per worker

}  // namespace trainfs
