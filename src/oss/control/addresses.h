// The addresses that an OSS advertises: those of --advertise, or those of its network interfaces.
// Pure, except for listInterfaces().
#pragma once

#include <string>
#include <vector>

namespace trainfs::oss {

// Splits the value of --advertise at its commas. Returns what is wrong, or an empty string. An
// empty value is valid and has no hosts.
std::string parseAdvertised(const std::string& text, std::vector<std::string>& hosts);
std::string checkAdvertised(const std::string& text);

struct InterfaceAddress {
  std::string interface;
  std::string host;  // numeric
};

// The IPv4 and IPv6 addresses of the interfaces that are up, except for loopback interfaces.
std::vector<InterfaceAddress> listInterfaces();

// One address of each interface that other nodes may reach, except for the interface that has
// `host`. It prefers IPv4, and returns fewer than kOstAddressesMax.
std::vector<std::string> chooseFurtherHosts(const std::vector<InterfaceAddress>& all,
                                            const std::string& host, bool ipv4Only);

}  // namespace trainfs::oss
