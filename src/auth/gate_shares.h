// Divides the gate's connections and CPU time among its peers. Pure: the caller passes the time. A
// connection is known by its number, and older ones have lower numbers.
//
// An IPv6 /64 can be a whole cluster, or one host that picks a new address for each connection. So
// there are two levels: networks share the gate, and the addresses of a network share its part.
// Addresses that have authenticated before form a network apart from the rest of their /64, which a
// host without a key cannot enter. An IPv4 address is a network of its own.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace trainfs::auth {

class GateShares {
 public:
  using Time = std::chrono::steady_clock::time_point;
  using Cpu = std::chrono::nanoseconds;
  using Connections = std::set<uint64_t>;

  // A network gets this much CPU time in each round, on average, and so does an address within it.
  static constexpr Cpu kQuantum = std::chrono::milliseconds(1);
  // Failed handshakes of an address may take this much, and then one part in kFailureShare. A
  // network has no such budget, because one host could use it up for all.
  static constexpr Cpu kFailureBurst = std::chrono::seconds(1);
  static constexpr int kFailureShare = 20;
  // An address stays known at least until this many others have authenticated.
  static constexpr size_t kKnownAddresses = 8192;

  // The names under which a connection is counted for as long as it is in the gate.
  struct Peer {
    std::string network, address;
  };
  Peer peerOf(const std::string& host) const;
  void noteAuthenticated(const Peer& peer);

  void add(const Peer& peer, uint64_t connection);
  void remove(const Peer& peer, uint64_t connection);
  const Connections& ofAddress(const Peer& peer) const;
  const Connections& ofNetwork(const Peer& peer) const;

  // Among equals, the largest is the one with the oldest connection.
  struct Largest {
    size_t connections = 0;
    uint64_t oldest = 0;
  };
  // There must be a connection.
  Largest largestNetwork() const;
  // Within the peer's network, which must have a connection.
  Largest largestAddress(const Peer& peer) const;

  void markReady(const Peer& peer, uint64_t connection);
  // The next connection to work on: the oldest ready one of the address whose turn it is.
  std::optional<uint64_t> takeReady(Time now);
  void charge(const Peer& peer, Cpu used);
  void chargeFailure(const Peer& peer, Cpu wasted, Time now);
  // Ends the pause of addresses that are within their budget again, and forgets idle ones.
  void tick(Time now);
  bool isEmpty() const { return networks_.members.empty(); }

 private:
  struct Share {
    Connections connections;
    Cpu debt{0};
    bool hasTurn = false;
  };
  // The members of one level, by size and in the order of their turns.
  template <typename Member>
  struct Level {
    std::map<std::string, Member> members;
    std::set<std::pair<int64_t, uint64_t>> ranks;  // minus the count, and the oldest connection
    std::deque<Member*> turns;

    void setConnection(Member& member, uint64_t connection, bool isPresent);
    Largest largest() const;
    void giveTurn(Member& member);
    // Null if no member has work.
    template <typename HasWork>
    Member* whoseTurn(const HasWork& hasWork);
  };
  struct Address : Share {
    Connections ready;
    Time failuresPaidAt;  // when the whole budget is available again
  };
  struct Network : Share {
    Level<Address> addresses;
  };

  Network& networkOf(const Peer& peer) { return networks_.members.at(peer.network); }
  Address& addressOf(const Peer& peer) {
    return networkOf(peer).addresses.members.at(peer.address);
  }

  Level<Network> networks_;
  std::set<std::string> known_, knownBefore_;
};

}  // namespace trainfs::auth
