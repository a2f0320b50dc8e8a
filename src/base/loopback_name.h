// Which hosts in the header Host of a request can only mean this machine. Pure.
#pragma once

#include <string>

#include "trainfs/base/host_port.h"

namespace trainfs {

// `host` is in lower case. Anyone can register a name such as localhost.example.org.
inline bool isLoopbackInUrl(const std::string& host) {
  return isLoopbackHost(host) && (!host.starts_with("localhost.") || host == "localhost." ||
                                  host == "localhost.localdomain");
}

}  // namespace trainfs
