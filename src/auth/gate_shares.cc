#include "auth/gate_shares.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>

namespace trainfs::auth {
namespace {

const GateShares::Connections kNoGateConnections;

}  // namespace

template <typename Member>
void GateShares::Level<Member>::setConnection(Member& member, uint64_t connection, bool isPresent) {
  Connections& all = member.connections;
  const auto rank = [&] { return std::pair(-static_cast<int64_t>(all.size()), *all.begin()); };
  if (!all.empty()) ranks.erase(rank());
  if (isPresent)
    all.insert(connection);
  else
    all.erase(connection);
  if (!all.empty()) ranks.insert(rank());
}

template <typename Member>
GateShares::Largest GateShares::Level<Member>::largest() const {
  return {static_cast<size_t>(-ranks.begin()->first), ranks.begin()->second};
}

template <typename Member>
void GateShares::Level<Member>::giveTurn(Member& member) {
  if (!std::exchange(member.hasTurn, true)) turns.push_back(&member);
}

template <typename Member>
template <typename HasWork>
Member* GateShares::Level<Member>::whoseTurn(const HasWork& hasWork) {
  for (; !turns.empty(); turns.pop_front()) {
    Member& member = *turns.front();
    if (!hasWork(member)) {
      member.hasTurn = false;
    } else if (member.debt < kQuantum) {
      return &member;
    } else {
      member.debt -= kQuantum;
      turns.push_back(&member);
    }
  }
  return nullptr;
}

GateShares::Peer GateShares::peerOf(const std::string& host) const {
  in6_addr bytes{};
  if (inet_pton(AF_INET6, host.substr(0, host.find('%')).c_str(), &bytes) != 1) return {host, host};
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (IN6_IS_ADDR_V4MAPPED(&bytes)) {
    const std::string v4 = inet_ntop(AF_INET, &bytes.s6_addr[12], text.data(), text.size());
    return {v4, v4};
  }
  const std::string address = inet_ntop(AF_INET6, &bytes, text.data(), text.size());
  std::fill_n(&bytes.s6_addr[8], 8, 0);
  const std::string prefix = inet_ntop(AF_INET6, &bytes, text.data(), text.size());
  const bool isKnown = known_.contains(address) || knownBefore_.contains(address);
  return {prefix + (isKnown ? "/64 known" : "/64"), address};
}

void GateShares::noteAuthenticated(const Peer& peer) {
  if (peer.network == peer.address) return;
  known_.insert(peer.address);
  if (known_.size() >= kKnownAddresses) knownBefore_ = std::exchange(known_, {});
}

void GateShares::add(const Peer& peer, uint64_t connection) {
  Network& network = networks_.members[peer.network];
  networks_.setConnection(network, connection, true);
  network.addresses.setConnection(network.addresses.members[peer.address], connection, true);
}

void GateShares::remove(const Peer& peer, uint64_t connection) {
  networks_.setConnection(networkOf(peer), connection, false);
  networkOf(peer).addresses.setConnection(addressOf(peer), connection, false);
  addressOf(peer).ready.erase(connection);
}

const GateShares::Connections& GateShares::ofAddress(const Peer& peer) const {
  const auto network = networks_.members.find(peer.network);
  if (network == networks_.members.end()) return kNoGateConnections;
  const auto& addresses = network->second.addresses.members;
  const auto address = addresses.find(peer.address);
  return address != addresses.end() ? address->second.connections : kNoGateConnections;
}

const GateShares::Connections& GateShares::ofNetwork(const Peer& peer) const {
  const auto network = networks_.members.find(peer.network);
  return network != networks_.members.end() ? network->second.connections : kNoGateConnections;
}

GateShares::Largest GateShares::largestNetwork() const {
  return networks_.largest();
}

GateShares::Largest GateShares::largestAddress(const Peer& peer) const {
  return networks_.members.at(peer.network).addresses.largest();
}

void GateShares::markReady(const Peer& peer, uint64_t connection) {
  addressOf(peer).ready.insert(connection);
  networkOf(peer).addresses.giveTurn(addressOf(peer));
  networks_.giveTurn(networkOf(peer));
}

std::optional<uint64_t> GateShares::takeReady(Time now) {
  const auto mayRun = [now](const Address& address) {
    return !address.ready.empty() && address.failuresPaidAt <= now + kFailureBurst * kFailureShare;
  };
  Address* next = nullptr;
  const auto hasWork = [&](Network& network) {
    next = network.addresses.whoseTurn(mayRun);
    return next != nullptr;
  };
  if (networks_.whoseTurn(hasWork) == nullptr) return std::nullopt;
  return next->ready.extract(next->ready.begin()).value();
}

void GateShares::charge(const Peer& peer, Cpu used) {
  networkOf(peer).debt += used;
  addressOf(peer).debt += used;
}

void GateShares::chargeFailure(const Peer& peer, Cpu wasted, Time now) {
  Address& address = addressOf(peer);
  address.failuresPaidAt = std::max(address.failuresPaidAt, now) + wasted * kFailureShare;
}

// An idle address stays for kFailureShare times the CPU time that it wasted, which limits the
// table. It does not wait for its turn to go: a network can bring new addresses faster than that.
void GateShares::tick(Time now) {
  for (auto& [name, network] : networks_.members) {
    auto& addresses = network.addresses;
    std::erase_if(addresses.turns, [](Address* address) {
      address->hasTurn = !address->ready.empty();
      return !address->hasTurn;
    });
    for (auto& [host, address] : addresses.members)
      if (!address.ready.empty()) addresses.giveTurn(address);
    if (!addresses.turns.empty()) networks_.giveTurn(network);
    std::erase_if(addresses.members, [&](const auto& entry) {
      return entry.second.connections.empty() && entry.second.failuresPaidAt <= now;
    });
  }
  std::erase_if(networks_.members, [](const auto& entry) {
    return entry.second.addresses.members.empty() && !entry.second.hasTurn;
  });
}

}  // namespace trainfs::auth
