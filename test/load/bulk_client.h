// Reads and writes objects of a real OSS for one simulated client, in bulk frames. It opens the
// connections that the real client would open with one data worker: one for each port from feature
// level 1 on, and one for each port and OST before. One request is in flight at a time.
//
// The content of an object is a function of its inode and the offset, so every read is verified.
#pragma once

#include <kj/async-io.h>

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "load/base/simulation.h"
#include "load/light_session.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::load {

class BulkClient {
 public:
  BulkClient(Simulation& simulation, LightSession& session)
      : simulation_(simulation), session_(session) {}

  // `op` is kRead, kWrite or kSync. The offset and the length must be multiples of 8.
  kj::Promise<void> transfer(BulkOp op, ObjectExtent extent);
  void disconnect() { connections_.clear(); }

 private:
  struct Connection {
    kj::Own<kj::AsyncIoStream> stream;
    std::set<uint32_t> channels;  // OSTs whose hello was answered
  };
  struct Frame {
    BulkHeader header;
    std::vector<std::byte> tail;  // extents and checksums
    kj::Array<std::byte> payload;
  };

  kj::Promise<Frame> attempt(Connection& connection, BulkOp op, ObjectExtent extent);
  kj::Promise<Frame> exchange(Connection& connection, Frame request);
  Frame makeFrame(BulkOp op, uint32_t ost);
  Frame makeRequest(BulkOp op, const ObjectExtent& extent);
  void verifyRead(const Frame& reply, const ObjectExtent& extent);
  bool sharesConnections() const { return session_.featureLevel() >= kLevelSharedConnections; }

  Simulation& simulation_;
  LightSession& session_;
  std::map<std::pair<uint16_t, uint32_t>, Connection>
      connections_;  // by port and OST, or port and 0
  uint64_t lastRequestId_ = 0;
};

}  // namespace trainfs::load
