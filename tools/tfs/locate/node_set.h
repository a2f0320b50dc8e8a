// The nodes that a job may run on, their racks, and how much of a file each of them stores. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "tfs/locate/assignment.h"
#include "tfs/locate/file_ranges.h"
#include "tfs/locate/hostlist.h"

namespace trainfs::tfs {

class NodeSet {
 public:
  // Without hosts, the set consists of the nodes that have an active OST.
  explicit NodeSet(const std::vector<Host>& hosts);

  // Call this for each file system before sharesOf() gets one of its files. The rack of a node's
  // OST overrides the one in the list of hosts.
  void learn(const ClusterStatus& status);
  Shard sharesOf(const LocatedFile& file) const;

  const std::vector<Host>& hosts() const { return hosts_; }
  const std::vector<uint32_t>& racks() const { return racks_; }  // by node, or kNoRack
  // The nodes that have neither an OST nor a rack, so that nothing is local to them.
  std::vector<std::string> unknownNodes() const;

 private:
  static constexpr uint32_t kNoNode = ~uint32_t{0};

  uint32_t add(const Host& host);
  void setRack(uint32_t node, const std::string& rack);
  uint32_t match(const std::string& ostNode) const;

  const bool isGiven_;
  std::vector<Host> hosts_;
  std::vector<uint32_t> racks_;
  std::vector<bool> hasOst_;
  // By folded name, and by the part of it before the first dot.
  std::unordered_map<std::string, uint32_t> byName_, byShortName_;
  std::unordered_map<std::string, uint32_t> matches_;  // by the node name of an OST
  std::unordered_map<std::string, uint32_t> rackNumbers_;
};

}  // namespace trainfs::tfs
