#include "mds/cluster/cluster_map.h"

#include <algorithm>
#include <utility>

#include "mds/namespace/cluster_config.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

OstTable::OstTable(const View& view, kj::Timer& timer, const ServerOptions& options)
    : timer_(timer), term_(options.ostTerm), fsname_(fsname(view)), config_(clusterConfig(view)) {
  featureLevel_ = featureLevels(view).level;
  for (auto& record : osts(view)) {
    Ost& ost = osts_[record.index];
    ost.record = record;
    ost.leaseUntil = timer_.now() + term_;
    ost.awaited = true;
  }
}

uint64_t OstTable::registered(OstRecord record, rpc::OssControl::Client control, Space space) {
  Ost& ost = osts_[record.index];
  ost.record = std::move(record);
  ost.space = space;
  ost.active = true;
  ost.awaited = false;
  ost.control = kj::mv(control);
  ost.leaseUntil = timer_.now() + term_;
  ost.registration = ++registrations_;
  lastRegistration_ = timer_.now();
  spdlog::info("{} is up at {} ({} data ports)", ostName(fsname_, ost.record.index),
               ost.record.host, ost.record.ports.size());
  newVersion();
  return ost.registration;
}

bool OstTable::renew(uint32_t index, uint64_t registration, Space space) {
  auto found = osts_.find(index);
  if (found == osts_.end()) return false;
  Ost& ost = found->second;
  if (ost.registration != registration || !ost.active) return false;
  ost.space = space;
  ost.leaseUntil = timer_.now() + term_;
  return true;
}

void OstTable::lost(uint32_t index, uint64_t registration, const char* why) {
  auto found = osts_.find(index);
  if (found == osts_.end() || found->second.registration != registration) return;
  if (found->second.active) deactivate(found->second, why);
}

void OstTable::expire() {
  auto now = timer_.now();
  bool othersAreAway = mostAreBack() && lastRegistration_ + kLastOneMax <= now;
  for (auto& [index, ost] : osts_) {
    bool over = ost.leaseUntil <= now;
    if (over && ost.active) deactivate(ost, "its lease expired");
    if ((over || othersAreAway) && std::exchange(ost.awaited, false)) changed_.notify();
  }
}

bool OstTable::mostAreBack() const {
  size_t back = std::ranges::count_if(osts_, [](auto& entry) { return entry.second.active; });
  return 2 * back > osts_.size();
}

bool OstTable::settling() const {
  bool anyActive = false;
  for (auto& [index, ost] : osts_) {
    if (ost.awaited) return true;
    anyActive |= ost.active;
  }
  return !anyActive;
}

const Ost* OstTable::find(uint32_t index) const {
  auto found = osts_.find(index);
  return found == osts_.end() ? nullptr : &found->second;
}

bool OstTable::servedElsewhere(const OstRecord& record) const {
  auto* known = find(record.index);
  if (known == nullptr || known->record.uuid != record.uuid) return false;
  bool moved = known->record.host != record.host || known->record.ports != record.ports;
  return moved && known->leaseUntil > timer_.now();
}

kj::Maybe<rpc::OssControl::Client> OstTable::control(uint32_t index) {
  auto found = osts_.find(index);
  if (found == osts_.end()) return nullptr;
  return found->second.control.map([](rpc::OssControl::Client& control) { return control; });
}

void OstTable::setMdts(std::vector<MdtAddress> mdts) {
  if (mdts == mdts_) return;
  mdts_ = std::move(mdts);
  newVersion();
}

void OstTable::setConfig(ClusterConfig config) {
  if (config == config_) return;
  config_ = std::move(config);
  newVersion();
}

void OstTable::setFeatureLevel(FeatureLevel level) {
  if (std::exchange(featureLevel_, level) != level) newVersion();
}

ClusterMap OstTable::map() const {
  ClusterMap map{
      .version = version_, .fsname = fsname_, .osts = {}, .mdts = mdts_, .config = config_};
  map.featureLevel = featureLevel_;
  for (auto& [index, ost] : osts_) {
    auto& record = ost.record;
    map.osts.push_back({.index = index,
                        .uuid = record.uuid,
                        .host = record.host,
                        .ports = record.ports,
                        .chainVersion = record.chainVersion,
                        .active = ost.active,
                        .node = record.node,
                        .rack = record.rack});
  }
  return map;
}

std::vector<striping::OstSpace> OstTable::space() const {
  std::vector<striping::OstSpace> space;
  space.reserve(osts_.size());
  for (auto& [index, ost] : osts_)
    space.push_back({.index = index,
                     .active = ost.active,
                     .totalBytes = ost.space.totalBytes,
                     .availableBytes = ost.space.availableBytes,
                     .files = ost.space.files,
                     .freeFiles = ost.space.freeFiles});
  return space;
}

void OstTable::deactivate(Ost& ost, const char* why) {
  ost.active = false;
  ost.control = nullptr;
  spdlog::warn("{} is down: {}", ostName(fsname_, ost.record.index), why);
  newVersion();
}

void OstTable::newVersion() {
  ++version_;
  changed_.notify();
  onChange_();
}

std::string ostName(const std::string& fsname, uint32_t index) {
  return fmt::format("{}-OST{:04x}", fsname, index);
}

}  // namespace trainfs::mds
