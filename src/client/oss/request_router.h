// Where requests go: the OSTs of the cluster maps, their channels and connections, and the sessions
// that they speak for, one with each MDT. Any thread.
#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <tuple>
#include <unordered_set>
#include <utility>
#include <vector>

#include "client/base/striped_mutex.h"
#include "client/oss/connection/oss_channel.h"
#include "client/oss/data_request.h"
#include "client/oss/port_choice.h"
#include "client/oss/replica_table.h"
#include "client/transport/bulk_keys.h"
#include "trainfs/base/name_resolver.h"
#include "trainfs/protocol/cluster_map.h"

namespace trainfs::client {

class DataWorker;
class OssConnection;

// Operations under way; further ones are answered EAGAIN. Callers bound theirs far below.
inline constexpr uint32_t kOperationsMax = 65536;

// Longest that a request waits before it is tried with whatever map there is.
inline constexpr std::chrono::milliseconds kMapPoll{100};

class RequestRouter {
 public:
  explicit RequestRouter(const DataClientOptions& options);
  bool isSoft() const { return options_.soft; }
  ~RequestRouter();
  void start();
  void stop();  // everything completes with ESHUTDOWN before it returns

  void setMap(const ClusterMap& map);
  void setSession(Session session);
  void sessionEnds() { sessionEnds_.store(true, std::memory_order_release); }
  bool isSettled() const;  // see DataClient
  void setRemoved(uint16_t mdt, std::vector<InodeId> inodes);
  bool isRemoved(InodeId inode) const;
  void onStaleSession(std::function<void()> callback);

  // Data ports of the OST of a chain, as the MDT's map has it; 0: no such OST is known.
  uint32_t portCount(uint16_t mdt, ChainId chain) const;
  bool isDown(uint16_t mdt, ChainId chain) const;
  // See ChainDemand::require().
  bool hasChain(uint16_t mdt, ChainId chain) const;
  ReplicaTable& replicas() { return replicas_; }
  const ReplicaTable& replicas() const { return replicas_; }
  PortChoice& ports() { return ports_; }
  BulkKeys& keys() { return keys_; }
  RequestPool& pool() { return pool_; }
  // Smaller once an OSS has had several links up, so that one synchronous request uses them all.
  uint32_t frameBytes() const { return frameBytes_.load(std::memory_order_relaxed); }
  // Sends each of an operation's new requests on its way, under numbers of their own.
  void submit(DataOperation* operation, RequestList requests);
  // See DataClient::fencePredecessor().
  void fence(const std::vector<ObjectRef>& objects, std::function<void()> done);
  // Completes an operation that needs no server, on a worker thread.
  void completeSoon(DataOperation* operation, int error);
  // See FragmentSource::after().
  void after(std::chrono::milliseconds delay, DataClient::Completion done, Unwanted unwanted);

  // Requests of unwanted operations that were never sent end with EINTR.
  void withdraw();

  // ---- for the workers and connections ----
  // To the best channel, or to a worker's parked ones when the OST is not known.
  void route(Request* request);
  // Routes all parked requests now.
  void unpark();
  uint64_t newRequestId() { return nextRequestId_.fetch_add(1, std::memory_order_relaxed); }
  std::optional<Session> session(uint16_t mdt) const;  // none yet, before the first setSession
  bool isSessionEnding() const { return sessionEnds_.load(std::memory_order_acquire); }
  // It must not be sent: it concerns an inode whose objects are gone, or is misplaced.
  bool isRefused(const Request& request) const;
  // Its OST, or every member of its replicated chain, was declared lost.
  bool isLost(const Request& request) const;
  std::set<std::pair<uint16_t, uint32_t>> lostOsts() const;  // MDT, OST
  bool anyLost() const { return anyLost_.load(std::memory_order_acquire); }
  // An OSS says that this session is over; tells the owner, once per session and epoch.
  void staleSession(Session session);
  // The connection that a channel is to use: a shared one, or else a new one of its own.
  std::shared_ptr<OssConnection> connectionTo(const OssAddress& address, DataWorker& worker,
                                              const ChannelKey& key);
  // Starts the probes that are due for the links of this address, which must have some.
  void probeLinks(const OssAddress& address, TimePoint now);
  // An OSS has this many links up.
  void noteLinks(size_t count);
  // Has every connection in use look at its channels and its link.
  void reviewConnections();
  // An OSS has refused a connection because it has `limit` of them. Counts and logs it.
  void connectionRefused(const std::string& name, uint32_t limit);
  // A write or punch was sent, and its reply will not be received.
  void changeUnanswered() { changeUnanswered_ = true; }
  void changeDone() { --changes_; }
  NameResolver& resolver() { return resolver_; }
  void operationDone() { operations_.fetch_sub(1, std::memory_order_relaxed); }

 private:
  // One OST, for files of one MDT.
  struct Endpoint {
    std::string host;
    std::vector<uint16_t> ports;
    uint32_t chainVersion = 0;
    uint64_t tag = 0;                    // targetTag() of its UUID
    std::vector<std::string> addresses;  // further ones, as in the map
    std::shared_ptr<OssLinks> links;     // null: it has one address
    // At [port * lanesMax() + lane], created on first use. Never shrinks.
    std::vector<std::unique_ptr<OssChannel>> channels;

    OssChannel* channelAt(size_t at) const {
      return at < channels.size() ? channels[at].get() : nullptr;
    }
  };
  using EndpointKey = std::pair<uint16_t, uint32_t>;  // MDT, OST
  OssTarget targetOf(const Endpoint& endpoint, size_t port) const;
  void retarget(Endpoint& endpoint);
  void setEndpoint(uint16_t mdt, OstAddress ost);
  std::shared_ptr<OssLinks> linksOf(const Endpoint& endpoint);
  OssChannel* choose(Request& request);
  std::pair<uint32_t, uint32_t> lanesFor(const Request& request, const Endpoint& endpoint);
  uint32_t leastBusyWorker(const Request& request);
  std::optional<uint32_t> lanesInUse(const Request& request) const;
  void routeFence(Request* request);
  OssChannel* createChannel(const Request& request, uint32_t lane);
  void split(Request* request);
  DataWorker& anyWorker(uint64_t hint) { return *workers_[hint % workers_.size()]; }
  uint32_t lanes() const { return options_.workers * options_.lanesPerWorker; }
  // An OSS gets further lanes if the client reaches it over more links than lanes().
  uint32_t lanesMax() const { return std::max<uint32_t>(lanes(), kOstAddressesMax); }
  bool spreadsPorts() const { return options_.threads > options_.workers; }
  DataWorker& workerOfLane(const Endpoint& endpoint, const OssAddress& address, uint32_t lane);

  const DataClientOptions options_;
  RequestPool pool_;
  ReplicaTable replicas_;
  PortChoice ports_;
  BulkKeys keys_;
  std::vector<std::unique_ptr<DataWorker>> workers_;
  std::atomic<uint64_t> nextRequestId_{1};
  std::atomic<uint32_t> frameBytes_{kFrameBytes};
  std::atomic<uint32_t> operations_{0};
  std::atomic<uint32_t> changes_{0};  // those of them that are writes, punches or syncs
  std::atomic<bool> changeUnanswered_{false};
  mutable std::atomic<bool> sealed_{false};  // isSettled() has promised that no change is sent

  mutable StripedMutex endpointsMutex_;
  std::map<EndpointKey, Endpoint> endpoints_;  // an OST that left the map stays
  std::set<EndpointKey> down_, lost_;
  // By hosts and ports, so the OSTs of one OSS share an entry.
  std::map<std::pair<std::vector<std::string>, std::vector<uint16_t>>, std::weak_ptr<OssLinks>>
      links_;
  // By host and port, in the order of first use. Only if spreadsPorts(), or with few connections.
  std::map<std::pair<std::string, uint16_t>, size_t> portNumbers_;
  std::atomic<bool> anyLost_{false};
  bool shareConnections_ = false;              // a map has had the feature level for it

  std::mutex connectionsMutex_;
  // By address, lane and worker: a channel keeps its worker when its OST moves to another port.
  std::map<std::tuple<OssAddress, uint32_t, const DataWorker*>, std::weak_ptr<OssConnection>>
      shared_;
  size_t sweepAt_ = 0;  // size of shared_ at which expired entries are removed
  TimePoint nextRefusalReport_;

  mutable StripedMutex sessionMutex_;
  std::map<uint16_t, Session> sessions_;  // by MDT
  std::set<uint64_t> reportedStale_;      // sessions
  std::function<void()> onStaleSession_;
  std::unordered_set<InodeId> removed_;
  std::atomic<bool> anyRemoved_{false}, sessionEnds_{false};

  // Last: its thread calls into connections.
  NameResolver resolver_;
};

}  // namespace trainfs::client
