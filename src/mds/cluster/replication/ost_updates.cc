#include "mds/cluster/replication/ost_updates.h"

#include <algorithm>
#include <string>

#include "mds/replica/net/wire.h"

namespace trainfs::mds {

void OstUpdates::touch(uint32_t ost) {
  Watch& watch = watches_[ost];
  ++watch.version;
  watch.changed.notify();
}

// A former member follows the row too, because it keeps its data until the members confirm theirs.
void OstUpdates::setRows(std::span<const ChainRow> rows) {
  for (const auto& row : rows) {
    ChainRow& known = rows_[row.id.value];
    for (const auto& member : known.members) touch(member.ost);
    known = row;
    for (const auto& member : row.members) {
      watches_[member.ost].chains.insert(row.id.value);
      touch(member.ost);
    }
    for (const uint32_t ost : row.former) {
      watches_[ost].chains.insert(row.id.value);
      touch(ost);
    }
  }
}

void OstUpdates::setConfig(const ClusterConfig& config) {
  const Rates rates{
      .rebuildBytesPerSecond = config.valueOf(kRebuildRate, kRebuildRateDefault) * kMiB,
      .scrubBytesPerSecond = config.valueOf(kScrubRate, kScrubRateDefault) * kMiB,
      .scrubIntervalSeconds = config.valueOf(kScrubInterval, kScrubIntervalDefault)};
  if (rates == rates_) return;
  rates_ = rates;
  for (const auto& [ost, watch] : watches_) touch(ost);
}

void OstUpdates::registered(uint32_t ost, capnp::List<uint32_t>::Reader listed) {
  Watch& watch = watches_[ost];
  std::erase_if(watch.chains, [&](uint32_t id) {
    const ChainRow& row = rows_.at(id);
    return row.find(ost) == nullptr && std::ranges::count(row.former, ost) == 0;
  });
  const auto& record = osts_.find(ost)->record;
  if (watch.host != record.host || watch.ports != record.ports) {
    watch.host = record.host;
    watch.ports = record.ports;
    for (const uint32_t id : watch.chains) {
      const ChainRow& row = rows_.at(id);
      for (const auto& member : row.members) touch(member.ost);
      for (const uint32_t former : row.former) touch(former);
    }
  }
  for (const uint32_t id : listed)
    if (rows_.contains(id)) watch.chains.insert(id);
  touch(ost);
}

void OstUpdates::encode(uint32_t ost, rpc::ChainUpdate::Builder out) {
  const Watch& watch = watches_[ost];
  out.setVersion(watch.version);
  out.setRebuildBytesPerSecond(rates_.rebuildBytesPerSecond);
  out.setScrubBytesPerSecond(rates_.scrubBytesPerSecond);
  out.setScrubIntervalSeconds(rates_.scrubIntervalSeconds);

  std::map<uint32_t, const OstRecord*> members;
  auto rows = out.initRows(watch.chains.size());
  uint32_t next = 0;
  for (const uint32_t id : watch.chains) {
    const ChainRow& row = rows_.at(id);
    rows.set(next++, bytes(encodeChainRow(row)));
    for (const auto& member : row.members)
      if (const Ost* known = osts_.find(member.ost)) members[member.ost] = &known->record;
    for (const uint32_t former : row.former)
      if (const Ost* known = osts_.find(former)) members[former] = &known->record;
  }
  auto peers = out.initPeers(members.size());
  next = 0;
  for (const auto& [index, record] : members) {
    auto peer = peers[next++];
    peer.setIndex(index);
    peer.setHost(record->host);
    peer.setPorts(kj::arrayPtr(record->ports.data(), record->ports.size()));
  }
}

}  // namespace trainfs::mds
