// Which data port of an OSS a request goes to, and how many connections that may take. No I/O.
// Any thread. Design: docs/design/data-path.md, "Requests on any port".
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "client/oss/data_request.h"
#include "client/oss/object_hints.h"
#include "trainfs/base/mutex.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::client {

class PortChoice {
 public:
  explicit PortChoice(const DataClientOptions& options)
      : wantsFewConnections_(options.fewConnections), connectionsMax_(options.connectionsMax) {}

  // Until this is called, each request goes to the port of its objects' worker.
  void allowAnyPort() { anyPort_ = true; }
  // Sessions have consecutive numbers, so the first one spreads the clients evenly.
  void setSession(SessionId session);
  // The OST has a new address, with at least one port.
  void moveOst(const OstAddress& ost);

  // Call this before a request is routed. It sets Request::hotTurn for a read of a hot object: a
  // number that differs between clients and between parts of the object.
  void prepare(Request& request) const;
  void noteReply(const Request& read, const BulkExtent& first);
  // The request has its `portCount`.
  uint32_t portOf(const Request& request, uint32_t lane) const;

  // Each lane then has one port of an OSS for all objects.
  bool keepsFewConnections() const { return wantsFewConnections_ && anyPort_; }
  // Whether the client may have that many lanes to every OSS.
  bool affords(size_t lanes) const;
  // Whether a further lane is worth a connection, if the first has `load` requests like this one.
  static bool isBacklog(const Request& request, uint32_t load);

 private:
  using Server = std::pair<std::string, uint16_t>;  // its host and first port

  const bool wantsFewConnections_;
  const uint32_t connectionsMax_;
  std::atomic<bool> anyPort_{false};
  std::atomic<uint64_t> rotation_{0};
  ObjectHints hot_;

  Mutex mutex_;
  std::map<uint32_t, Server> serverOfOst_ GUARDED_BY(mutex_);
  std::map<Server, uint32_t> ostsOfServer_ GUARDED_BY(mutex_);
  std::atomic<size_t> servers_{0};
};

}  // namespace trainfs::client
