#include "tfs/locate/node_set.h"

#include <algorithm>
#include <map>

#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

std::string shortHostName(const std::string& name) {
  return name.substr(0, name.find('.'));
}

// Adds up the bytes of stripes by place. Several copies of a stripe in one place count once.
class ShareSum {
 public:
  void add(uint32_t place, const LocatedStripe& stripe) {
    Sum& sum = sums_[place];
    if (sum.last != &stripe) sum = {sum.bytes + stripe.bytes, &stripe};
  }
  std::vector<Share> shares() const {
    std::vector<Share> shares;
    shares.reserve(sums_.size());
    for (const auto& [place, sum] : sums_) shares.push_back({place, sum.bytes});
    return shares;
  }

 private:
  struct Sum {
    uint64_t bytes = 0;
    const LocatedStripe* last = nullptr;
  };
  std::map<uint32_t, Sum> sums_;
};

}  // namespace

NodeSet::NodeSet(const std::vector<Host>& hosts) : isGiven_(!hosts.empty()) {
  for (const Host& host : hosts) add(host);
}

uint32_t NodeSet::add(const Host& host) {
  const auto node = static_cast<uint32_t>(hosts_.size());
  hosts_.push_back(host);
  racks_.push_back(kNoRack);
  hasOst_.push_back(false);
  setRack(node, host.rack);
  const std::string name = lowerCase(host.name);
  byName_.emplace(name, node);
  if (auto [entry, isNew] = byShortName_.emplace(shortHostName(name), node); !isNew)
    entry->second = kNoNode;
  return node;
}

void NodeSet::setRack(uint32_t node, const std::string& rack) {
  if (rack.empty()) return;
  hosts_[node].rack = rack;
  racks_[node] = rackNumbers_.emplace(rack, rackNumbers_.size()).first->second;
}

// Schedulers mostly use short names, whereas an OSS may go by its fully qualified one, or the other
// way round.
uint32_t NodeSet::match(const std::string& ostNode) const {
  const std::string name = lowerCase(ostNode);
  if (const auto found = byName_.find(name); found != byName_.end()) return found->second;
  if (!isGiven_) return kNoNode;
  const std::string first = shortHostName(name);
  const auto& names = first == name ? byShortName_ : byName_;
  const auto found = names.find(first);
  return found == names.end() ? kNoNode : found->second;
}

void NodeSet::learn(const ClusterStatus& status) {
  for (const TargetStatus& ost : status.osts) {
    if (ost.node.empty()) continue;
    uint32_t node = match(ost.node);
    if (node == kNoNode && !isGiven_ && ost.active) node = add({ost.node, ost.rack});
    if (node == kNoNode) continue;
    matches_[ost.node] = node;
    hasOst_[node] = true;
    setRack(node, ost.rack);
  }
}

Shard NodeSet::sharesOf(const LocatedFile& file) const {
  ShareSum nodes, racks;
  for (const auto& range : file.ranges) {
    for (const auto& stripe : range.stripes) {
      for (const Copy& copy : stripe.copies) {
        if (const auto node = matches_.find(copy.node); node != matches_.end()) {
          nodes.add(node->second, stripe);
          if (racks_[node->second] != kNoRack) racks.add(racks_[node->second], stripe);
        } else if (const auto rack = rackNumbers_.find(copy.rack); rack != rackNumbers_.end()) {
          racks.add(rack->second, stripe);
        }
      }
    }
  }
  return {file.storedBytes(), nodes.shares(), racks.shares()};
}

std::vector<std::string> NodeSet::unknownNodes() const {
  std::vector<std::string> names;
  for (size_t node = 0; node < hosts_.size(); ++node)
    if (!hasOst_[node] && racks_[node] == kNoRack) names.push_back(hosts_[node].name);
  return names;
}

}  // namespace trainfs::tfs
