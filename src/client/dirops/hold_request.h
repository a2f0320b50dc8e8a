// The request that begins or continues a directory hold, and reserves inode numbers with it.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "client/mds/mds_call.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

// The fields of both are those of Session.holdDirectory in mds.capnp.
struct HoldWanted {
  InodeId directory;
  uint32_t uid = 0, gid = 0, numbers = 0;
  bool writesBehind = false, ifAlone = false;
};
struct NumberGrant {
  InodeId first;
  std::vector<std::shared_ptr<const Layout>> layouts;
  Time mdsTime;
  std::chrono::steady_clock::time_point askedAt;
  bool allKinds = false, forSubdirectories = false, withRenames = false;
  uint64_t room = UINT64_MAX;

  std::chrono::steady_clock::time_point at = std::chrono::steady_clock::now();
  size_t used = 0;
};

std::unique_ptr<MdsCall> makeHoldRequest(const HoldWanted& wanted, Answer<NumberGrant> answer);

}  // namespace trainfs::client
