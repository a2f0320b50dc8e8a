#include "tfs/bench/verdict.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>
#include <utility>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "admin/output/table.h"
#include "tfs/doctor/host_load.h"

namespace trainfs::tfs::bench {
namespace {

constexpr double kSlowFactor = 3;
// A part is the limit from the first share of its rate on, and surely is not below the second.
constexpr double kUsedUp = 0.7, kSpare = 0.5;
// If the mount gets this much more than a part has delivered, that part was disturbed.
constexpr double kImplausible = 2;
constexpr double kSecondsMin = 0.5;  // of a step that allows a verdict

template <typename Items, typename Get>
std::vector<double> valuesOf(const Items& items, Get get) {
  std::vector<double> values;
  for (const auto& item : items) values.push_back(std::invoke(get, item));
  return values;
}

// The ranks start together, so the slowest one ends the step.
template <typename Get>
Amount totalOf(const std::vector<RankResult>& ranks, Get get) {
  Amount total;
  for (const RankResult& rank : ranks) {
    const Amount& own = std::invoke(get, rank);
    total = {total.count + own.count, std::max(total.seconds, own.seconds)};
  }
  return total;
}

std::string serverOf(const ClusterStatus& status, uint32_t index) {
  const TargetStatus* ost = findOst(status, index);
  return ost == nullptr ? "" : ost->nodeName();
}

bool isSlow(const Assessment& all, const char* kind, const std::string& name) {
  return std::ranges::any_of(
      all.slow, [&](const SlowPart& part) { return part.kind == kind && part.name == name; });
}

void noteIfSlow(Assessment& all, SlowPart part) {
  if (part.rate > 0 && part.rate * kSlowFactor <= part.usualRate)
    all.slow.push_back(std::move(part));
}

// Other pools may have slower disks.
void findSlowDisks(const ClusterStatus& status, Assessment& all) {
  std::map<uint32_t, std::string> pools;
  for (const Pool& pool : status.config.pools)
    for (const uint32_t ost : pool.osts) pools[ost] += pool.name + ",";
  std::map<std::string, std::vector<DiskResult>> groups;
  for (const DiskResult& disk : all.disks) groups[pools[disk.ost]].push_back(disk);
  for (const auto& [name, group] : groups) {
    const double read = medianRate(valuesOf(group, &DiskResult::readRate));
    const double write = medianRate(valuesOf(group, &DiskResult::writeRate));
    for (const DiskResult& disk : group) {
      const std::string label = targetLabel(status.fsname, "OST", disk.ost);
      noteIfSlow(all, {"ost", label, "read", disk.readRate, read});
      noteIfSlow(all, {"ost", label, "write", disk.writeRate, write});
    }
  }
}

// A link has two ends. The server is at fault only if the same node got more from others.
void findSlowServers(Assessment& all) {
  std::map<std::string, double> best;  // by node
  for (const NodeTotals& node : all.nodes) best[node.name] = node.networkRate;
  for (const ServerLink& link : all.links) best[link.node] = std::max(best[link.node], link.rate);
  const double usual = medianRate(valuesOf(all.links, &ServerLink::rate));
  for (const ServerLink& link : all.links)
    if (best[link.node] >= 2 * link.rate)
      noteIfSlow(all, {"server", link.server, "link", link.rate, usual});
}

void compareNodes(const Measurements& measured, Assessment& all) {
  std::map<std::string, std::vector<RankResult>> byNode;
  for (const RankResult& rank : measured.ranks) byNode[rank.node].push_back(rank);
  for (const auto& [name, ranks] : byNode)
    all.nodes.push_back({name, totalOf(ranks, [](auto& rank) { return rank.write.bytes; }).rate(),
                         totalOf(ranks, [](auto& rank) { return rank.read.bytes; }).rate(),
                         totalOf(ranks, &RankResult::network).rate(),
                         static_cast<uint32_t>(ranks.size())});
  std::ranges::sort(all.nodes, {}, &NodeTotals::readRate);
  // A node with more ranks gets more from the mount.
  std::map<uint32_t, std::vector<NodeTotals>> groups;
  for (const NodeTotals& node : all.nodes) groups[node.ranks].push_back(node);
  const double network = medianRate(valuesOf(all.nodes, &NodeTotals::networkRate));
  for (const auto& [ranks, group] : groups) {
    const double read = medianRate(valuesOf(group, &NodeTotals::readRate));
    const double write = medianRate(valuesOf(group, &NodeTotals::writeRate));
    for (const NodeTotals& node : group) {
      noteIfSlow(all, {"node", node.name, "link", node.networkRate, network});
      noteIfSlow(all, {"node", node.name, "read", node.readRate, read});
      noteIfSlow(all, {"node", node.name, "write", node.writeRate, write});
    }
  }
}

// Compares one direction of the mount with the disks and links that its files have used.
class Judge {
 public:
  Judge(const Measurements& measured, const Assessment& all, bool writes)
      : measured_(measured), all_(all), writes_(writes) {
    total_ = totalOf(measured.ranks, [this](auto& rank) { return streamOf(rank).bytes; });
    for (const RankResult& rank : measured.ranks)
      for (const LinkResult& link : rank.links)
        isLocal_[{rank.node, serverOf(measured.status, link.ost)}] = link.isLocal;
    for (const RankResult& rank : measured.ranks) trace(rank);
  }

  double copies() const { return tracedBytes_ > 0 ? storedBytes_ / tracedBytes_ : 0; }

  Verdict decide() const {
    if (total_.count == 0) return {.reason = "the mount was not measured"};
    if (total_.seconds < kSecondsMin)
      return {.reason = "it took only " + formatLatency(total_.seconds * 1e6) +
                        "; use a larger --size or --duration"};
    const Part disks = diskPart(), links = linkPart();
    Verdict verdict{.diskUse = disks.use, .linkUse = links.use};
    std::tie(verdict.limit, verdict.reason) = choose(disks, links);
    return verdict;
  }

 private:
  struct Part {
    double use = 0;
    std::string text;  // why it is the limit
  };
  using Choice = std::pair<const char*, std::string>;

  const StreamResult& streamOf(const RankResult& rank) const {
    return writes_ ? rank.write : rank.read;
  }

  bool isLocal(const std::string& node, uint32_t ost) const {
    const std::string server = serverOf(measured_.status, ost);
    const auto known = isLocal_.find({node, server});
    return known == isLocal_.end() ? node == server : known->second;
  }

  // A write goes to the head, and from there to all copies. A read goes to a copy on the reader's
  // node, or else to any.
  void trace(const RankResult& rank) {
    auto& used = ostsOfRank_.emplace_back();
    for (const auto& [chain, count] : streamOf(rank).bytesByChain) {
      auto osts = ostsOf(&measured_.status, {chain});
      std::erase_if(osts, [this](uint32_t index) {
        const TargetStatus* ost = findOst(measured_.status, index);
        return ost == nullptr || !ost->active;
      });
      if (osts.empty()) continue;
      const auto bytes = static_cast<double>(count);
      const auto own =
          std::ranges::find_if(osts, [&](auto ost) { return isLocal(rank.node, ost); });
      const bool isRemote = writes_ ? own != osts.begin() : own == osts.end();
      if (!writes_ && !isRemote) osts = {uint32_t{*own}};
      tracedBytes_ += bytes;
      if (isRemote) remoteBytes_ += bytes;
      for (const uint32_t ost : osts) {
        const double share = writes_ ? bytes : bytes / static_cast<double>(osts.size());
        storedBytes_ += share;
        bytesOfOst_[ost] += share;
        if (!isLocal(rank.node, ost)) bytesOfServer_[serverOf(measured_.status, ost)] += share;
        used.insert(ost);
      }
    }
  }

  // Each rank waits for the busiest of its OSTs. Returns that of the median rank, and its use.
  std::pair<double, uint32_t> busiest(const std::function<double(uint32_t)>& useOf) const {
    std::vector<std::pair<double, uint32_t>> ranks;
    for (const auto& osts : ostsOfRank_) {
      auto& most = ranks.emplace_back();
      for (const uint32_t ost : osts) most = std::max(most, {useOf(ost), ost});
    }
    std::ranges::sort(ranks);
    return ranks[ranks.size() / 2];
  }

  Part diskPart() const {
    const auto figure = writes_ ? &DiskResult::writeRate : &DiskResult::readRate;
    const double usual = medianRate(valuesOf(all_.disks, figure));
    if (usual == 0 || (!writes_ && !all_.whyWarm.empty())) return {};
    std::map<uint32_t, double> rates;
    for (const DiskResult& disk : all_.disks) rates[disk.ost] = disk.*figure;
    const auto rateOf = [&](uint32_t ost) { return rates[ost] > 0 ? rates[ost] : usual; };
    const auto [use, ost] = busiest(
        [&](uint32_t each) { return bytesOfOst_.at(each) / total_.seconds / rateOf(each); });
    const std::string name = targetLabel(measured_.status.fsname, "OST", ost);
    std::string text =
        fmt::format("{} was at {} of {} {}", name, formatPercent(use),
                    rates[ost] > 0 ? "its" : "the usual", formatByteRate(rateOf(ost)));
    if (isSlow(all_, "ost", name))
      text += ", and is slower than the others";
    else if (2 * bytesOfOst_.size() <= measured_.osts.size())
      text += fmt::format("; the files used only {} of {} OSTs", bytesOfOst_.size(),
                          measured_.osts.size());
    return {use, text};
  }

  Part linkPart() const {
    if (all_.networkRate == 0 || tracedBytes_ == 0) return {};
    const double use = total_.rate() * remoteBytes_ / tracedBytes_ / all_.networkRate;
    Part together{use, fmt::format("they were at {} of their {}", formatPercent(use),
                                   formatByteRate(all_.networkRate))};
    // Other figures of a server can be those of the node that has measured it.
    std::map<std::string, double> slowRates;
    for (const SlowPart& part : all_.slow)
      if (part.kind == "server") slowRates[part.name] = part.rate;
    const auto [slowUse, ost] = busiest([&](uint32_t each) {
      const std::string server = serverOf(measured_.status, each);
      if (!slowRates.contains(server) || !bytesOfServer_.contains(server)) return 0.0;
      return bytesOfServer_.at(server) / total_.seconds / slowRates[server];
    });
    if (slowUse <= use || slowUse >= kImplausible) return together;
    const std::string server = serverOf(measured_.status, ost);
    return {slowUse,
            fmt::format("that of {} was at {} of its {}, and is slower than the others", server,
                        formatPercent(slowUse), formatByteRate(slowRates[server]))};
  }

  Choice choose(const Part& disks, const Part& links) const {
    for (const QosLimit& limit : measured_.limits) {
      const double use = limit.bytesRate > 0 ? total_.rate() / limit.bytesRate : 0;
      if (use >= kUsedUp && use < kImplausible)
        return {"qos", fmt::format("{} may have {}; see 'tfs qos'", limit.subject,
                                   formatByteRate(limit.bytesRate))};
    }
    const auto isLimit = [](const Part& part) {
      return part.use >= kUsedUp && part.use < kImplausible;
    };
    if (isLimit(disks) && isLimit(links))
      return disks.use > links.use
                 ? Choice("disks", disks.text + "; the links were at " + formatPercent(links.use))
                 : Choice("links", links.text + "; the disks were at " + formatPercent(disks.use));
    if (isLimit(disks)) return {"disks", disks.text};
    if (isLimit(links)) return {"links", links.text};
    if (std::max(disks.use, links.use) >= kImplausible)
      return {"unknown", fmt::format("the mount was faster than the {} alone, so other load has "
                                     "disturbed the run; repeat it",
                                     disks.use > links.use ? "disks" : "links")};
    return chooseByCounters(disks, links);
  }

  Choice chooseByCounters(const Part& disks, const Part& links) const {
    const auto& serverLink = writes_ ? measured_.serverLinkInWrite : measured_.serverLinkInRead;
    if (!serverLink.empty()) return {"links", serverLink};
    std::vector<double> cpus, inServer;
    std::vector<std::string> saturated;
    for (const RankResult& rank : measured_.ranks) {
      const StreamResult& stream = streamOf(rank);
      cpus.push_back(stream.cpuBusy);
      inServer.push_back(stream.serverShare);
      if (!stream.saturatedLink.empty() && stream.serverShare < kSpare)
        saturated.push_back("on " + rank.node + ", " + stream.saturatedLink);
    }
    if (2 * saturated.size() > measured_.ranks.size()) return {"links", saturated.front()};
    const bool hasSpare = std::max(disks.use, links.use) < kSpare;
    if (const double busy = medianRate(cpus); busy >= kCpuBusy && hasSpare)
      return {"cpu",
              fmt::format("the CPUs of {} were {} busy",
                          all_.nodes.size() == 1 ? "this node" : "the nodes", formatPercent(busy))};
    const bool hasLinks = remoteBytes_ > 0 || tracedBytes_ == 0;
    if (disks.use == 0 && !writes_ && !all_.whyWarm.empty())
      return {"unknown", "the read was not cold"};
    if (disks.use == 0) return {"unknown", "the disks were not measured"};
    if (hasLinks && links.use == 0) return {"unknown", "the links were not measured"};
    const std::string uses = "the disks were at " + formatPercent(disks.use) +
                             (hasLinks ? " and the links at " + formatPercent(links.use) : "");
    if (!hasSpare) return {"unknown", uses};
    if (medianRate(inServer) >= kSpare)
      return {"unknown", uses +
                             ", but requests spent most of their time in the servers; OSTs may "
                             "share a disk, or the servers may lack CPUs or links"};
    return {"mount", uses + "; more --threads or more nodes may get more"};
  }

  const Measurements& measured_;
  const Assessment& all_;
  const bool writes_;
  Amount total_;
  std::map<std::pair<std::string, std::string>, bool> isLocal_;  // by node and server
  double tracedBytes_ = 0, remoteBytes_ = 0, storedBytes_ = 0;
  std::map<uint32_t, double> bytesOfOst_;
  std::map<std::string, double> bytesOfServer_;
  std::vector<std::set<uint32_t>> ostsOfRank_;
};

}  // namespace

double medianRate(std::vector<double> values) {
  std::erase(values, 0.0);
  std::ranges::sort(values);
  return values.empty() ? 0 : values[values.size() / 2];
}

Assessment assess(const Measurements& measured) {
  const auto& ranks = measured.ranks;
  Assessment all;
  bool anyLocal = false, anyRemote = false;
  for (const RankResult& rank : ranks) {
    all.disks.insert(all.disks.end(), rank.disks.begin(), rank.disks.end());
    for (const LinkResult& link : rank.links) {
      (link.isLocal ? anyLocal : anyRemote) = true;
      if (link.rate > 0)
        all.links.push_back(
            {serverOf(measured.status, link.ost), rank.node, link.rate, link.roundTripUs});
    }
    if (all.whyWarm.empty()) all.whyWarm = rank.read.whyWarm;
  }
  std::ranges::sort(all.disks, {}, &DiskResult::ost);
  std::set<std::string> servers;
  for (const uint32_t ost : measured.osts) servers.insert(serverOf(measured.status, ost));
  all.serverCount = servers.size();
  all.isAllLocal = anyLocal && !anyRemote;
  all.networkRate = totalOf(ranks, &RankResult::network).rate();
  all.writeRate = totalOf(ranks, [](auto& rank) { return rank.write.bytes; }).rate();
  all.readRate = totalOf(ranks, [](auto& rank) { return rank.read.bytes; }).rate();
  all.createRate = totalOf(ranks, &RankResult::create).rate();
  all.statRate = totalOf(ranks, &RankResult::stat).rate();
  all.readSmallRate = totalOf(ranks, &RankResult::readSmall).rate();
  findSlowDisks(measured.status, all);
  compareNodes(measured, all);
  findSlowServers(all);
  const Judge writes(measured, all, true);
  all.copies = writes.copies();
  all.write = writes.decide();
  all.read = Judge(measured, all, false).decide();
  return all;
}

}  // namespace trainfs::tfs::bench
