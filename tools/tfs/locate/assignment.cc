// This is a minimum-cost flow problem, solved by successive shortest paths. Each shard is placed at
// a vertex, from which its unit of flow runs through pipes to the sink:
//
//   rack -> node -> sink            a node takes shards / nodes
//           node -> extra -> sink   and shards % nodes of the nodes take one more
//   anywhere -> sink
//
// Shards are added one by one, and may push earlier ones to other vertices. The search runs over
// the vertices only, so it is short while nodes have space. Shards that end at a rack, or anywhere,
// are equally good on all of its nodes, and are dealt to even out the bytes.
#include "tfs/locate/assignment.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <numeric>
#include <queue>
#include <tuple>
#include <utility>

namespace trainfs::tfs {
namespace {

constexpr size_t kNodeSharesMax = 32, kRackSharesMax = 8;
constexpr uint32_t kNone = ~uint32_t{0};
// A vertex enters the search a second time, to move its shards. That is expensive for a rack, so it
// ranks behind the pipes of all equally distant vertices.
constexpr uint64_t kMovesRank = uint64_t{1} << 40;
constexpr int64_t kUnreached = std::numeric_limits<int64_t>::max();

uint64_t bytesAt(const std::vector<Share>& shares, uint32_t place) {
  const auto found = std::ranges::find(shares, place, &Share::place);
  return found == shares.end() ? 0 : found->bytes;
}

void keepLargest(std::vector<Share>& shares, size_t count, uint64_t salt) {
  if (shares.size() <= count) return;
  const auto rank = [salt](const Share& share) {
    const uint64_t mixed = (salt + share.place) * 0x9e3779b97f4a7c15U;
    return std::pair(share.bytes, (mixed ^ (mixed >> 29)) * 0xbf58476d1ce4e5b9U);
  };
  std::ranges::partial_sort(shares, shares.begin() + count, std::greater{}, rank);
  shares.resize(count);
  shares.shrink_to_fit();
}

class ShardAssignment {
 public:
  ShardAssignment(const std::vector<Shard>& shards, const std::vector<uint32_t>& racks);

  // `order` has all shards, the largest first. Those that were not added are dealt greedily.
  void add(uint32_t shard);
  std::vector<uint32_t> finish(const std::vector<uint32_t>& order);
  uint64_t steps() const { return steps_; }

 private:
  struct Option {
    uint32_t vertex;
    int64_t gain;
  };
  // Pipes come in pairs: pipe ^ 1 runs the other way, and its capacity is the flow in this one.
  struct Pipe {
    uint32_t to, capacity;
  };
  struct Placed {
    uint32_t shard;
    int64_t gain;
  };
  // How the search has reached a vertex: through a pipe, or by moving a shard there.
  struct Step {
    uint32_t from = kNone, pipe = kNone;
    Placed moved{kNone, 0};
  };
  struct Vertex {
    std::vector<uint32_t> pipes;  // the first one of a node leads to the sink
    std::vector<Placed> placed;
    // No shard gains more, less the price, at another vertex than at its own.
    int64_t price = 0;
    int64_t distance = kUnreached;
    Step step;
  };
  using Quota = std::pair<uint32_t, uint32_t>;  // a node, and how many more shards it takes

  void connect(uint32_t from, uint32_t to, uint32_t capacity);
  void listOptions();
  void reach(uint32_t vertex, int64_t distance, Step step);
  void tryPipes(uint32_t from);
  void tryMoves(uint32_t from);
  void augment();
  void give(uint32_t shard, uint32_t node);
  void deal(const std::vector<uint32_t>& shards, const std::vector<Quota>& quotas);
  void giveGreedily(uint32_t shard);
  std::vector<Quota> remainingQuotas() const;

  const std::vector<Shard>& shards_;
  const std::vector<uint32_t>& racks_;
  const uint32_t nodes_, perNode_;
  uint32_t extrasLeft_;  // nodes that may still get one more than perNode_
  // The nodes are the first vertices. Then come these three, and then the racks.
  const uint32_t sink_ = nodes_, extra_ = nodes_ + 1, anywhere_ = nodes_ + 2,
                 firstRack_ = nodes_ + 3;
  std::vector<Vertex> vertices_;
  std::vector<Pipe> pipes_;
  std::vector<Option> options_;
  std::vector<size_t> firstOption_;  // by shard, and one for the end

  using Entry = std::tuple<int64_t, uint64_t, uint32_t>;  // distance, tie-breaker, vertex
  std::vector<Entry> heap_;
  std::vector<uint32_t> reached_;
  uint64_t steps_ = 0;

  std::vector<uint32_t> nodeOf_, counts_;
  std::vector<uint64_t> bytes_;  // by node
};

ShardAssignment::ShardAssignment(const std::vector<Shard>& shards,
                                 const std::vector<uint32_t>& racks)
    : shards_(shards),
      racks_(racks),
      nodes_(racks.size()),
      perNode_(shards.size() / nodes_),
      extrasLeft_(shards.size() % nodes_),
      vertices_(firstRack_),
      nodeOf_(shards.size(), kNone),
      counts_(nodes_),
      bytes_(nodes_) {
  const auto unlimited = static_cast<uint32_t>(shards.size());
  connect(anywhere_, sink_, unlimited);
  connect(extra_, sink_, extrasLeft_);
  for (uint32_t node = 0; node < nodes_; ++node) {
    connect(node, sink_, perNode_);
    connect(node, extra_, 1);
    if (racks[node] == kNoRack) continue;
    vertices_.resize(std::max<size_t>(vertices_.size(), firstRack_ + racks[node] + 1));
    connect(firstRack_ + racks[node], node, unlimited);
  }
  listOptions();
}

void ShardAssignment::connect(uint32_t from, uint32_t to, uint32_t capacity) {
  vertices_[from].pipes.push_back(pipes_.size());
  pipes_.push_back({to, capacity});
  vertices_[to].pipes.push_back(pipes_.size());
  pipes_.push_back({from, 0});
}

void ShardAssignment::listOptions() {
  // Gains, prices and distances must fit into 64 bits.
  constexpr uint64_t kBytesMax = uint64_t{1} << 48;
  const auto capped = [&](uint64_t bytes) {
    return static_cast<int64_t>(std::min(bytes, kBytesMax));
  };
  for (const Shard& shard : shards_) {
    firstOption_.push_back(options_.size());
    for (const auto [node, bytes] : shard.nodes)
      options_.push_back({node, (kLocalWeight * capped(bytes)) +
                                    capped(shard.rackLocalBytes(node, racks_[node]))});
    for (const auto [rack, bytes] : shard.racks)
      if (rack < vertices_.size() - firstRack_)
        options_.push_back({firstRack_ + rack, capped(bytes)});
    options_.push_back({anywhere_, 0});
  }
  firstOption_.push_back(options_.size());
}

// Among equally distant vertices the sink comes first, then the emptiest node with space, and then
// the order of discovery, which keeps paths short.
void ShardAssignment::reach(uint32_t vertex, int64_t distance, Step step) {
  Vertex& target = vertices_[vertex];
  if (distance >= target.distance || distance >= vertices_[sink_].distance) return;
  if (target.distance == kUnreached) reached_.push_back(vertex);
  target.distance = distance;
  target.step = step;
  uint64_t rank = uint64_t{perNode_} + 1 + reached_.size();
  if (vertex < nodes_ && pipes_[target.pipes.front()].capacity > 0)
    rank = 1 + pipes_[target.pipes.front() ^ 1].capacity;
  heap_.emplace_back(distance, vertex == sink_ ? 0 : rank, vertex);
  std::ranges::push_heap(heap_, std::greater{});
}

void ShardAssignment::tryPipes(uint32_t from) {
  const Vertex& vertex = vertices_[from];
  const int64_t base = vertex.distance - vertex.price;
  for (const uint32_t pipe : vertex.pipes) {
    const auto [to, capacity] = pipes_[pipe];
    if (capacity > 0) reach(to, base + vertices_[to].price, {from, pipe});
    if (vertices_[sink_].distance == vertex.distance) return;
  }
  steps_ += vertex.pipes.size();
  heap_.emplace_back(vertex.distance, kMovesRank + steps_, from);
  std::ranges::push_heap(heap_, std::greater{});
}

void ShardAssignment::tryMoves(uint32_t from) {
  const Vertex& vertex = vertices_[from];
  const int64_t base = vertex.distance - vertex.price;
  for (const Placed& placed : vertex.placed) {
    const size_t first = firstOption_[placed.shard], end = firstOption_[placed.shard + 1];
    steps_ += end - first;
    for (size_t i = first; i < end; ++i) {
      const auto [to, gain] = options_[i];
      const int64_t distance = base + placed.gain - gain + vertices_[to].price;
      if (distance < vertices_[to].distance)
        reach(to, distance, {from, kNone, {placed.shard, gain}});
    }
  }
}

void ShardAssignment::add(uint32_t shard) {
  for (size_t i = firstOption_[shard]; i < firstOption_[shard + 1]; ++i) {
    const auto [to, gain] = options_[i];
    reach(to, vertices_[to].price - gain, {.moved = {shard, gain}});
  }
  for (;;) {
    std::ranges::pop_heap(heap_, std::greater{});
    const auto [distance, rank, vertex] = heap_.back();
    heap_.pop_back();
    if (vertex == sink_) break;
    if (rank >= kMovesRank)
      tryMoves(vertex);
    else if (distance == vertices_[vertex].distance)
      tryPipes(vertex);
  }
  augment();
  const int64_t total = vertices_[sink_].distance;
  for (const uint32_t each : reached_) {
    Vertex& vertex = vertices_[each];
    vertex.price += std::max<int64_t>(total - std::exchange(vertex.distance, kUnreached), 0);
  }
  reached_.clear();
  heap_.clear();
}

void ShardAssignment::augment() {
  for (uint32_t at = sink_; at != kNone; at = vertices_[at].step.from) {
    const Step& step = vertices_[at].step;
    if (step.pipe != kNone) {
      --pipes_[step.pipe].capacity;
      ++pipes_[step.pipe ^ 1].capacity;
      continue;
    }
    vertices_[at].placed.push_back(step.moved);
    if (step.from == kNone) continue;
    auto& former = vertices_[step.from].placed;
    *std::ranges::find(former, step.moved.shard, &Placed::shard) = former.back();
    former.pop_back();
  }
}

void ShardAssignment::give(uint32_t shard, uint32_t node) {
  nodeOf_[shard] = node;
  bytes_[node] += shards_[shard].bytes;
  if (++counts_[node] > perNode_) --extrasLeft_;
}

// The next shard goes to the node that has the fewest bytes.
void ShardAssignment::deal(const std::vector<uint32_t>& shards, const std::vector<Quota>& quotas) {
  using Load = std::pair<uint64_t, Quota>;
  std::priority_queue<Load, std::vector<Load>, std::greater<>> loads;
  for (const Quota& quota : quotas)
    if (quota.second > 0) loads.emplace(bytes_[quota.first], quota);
  for (const uint32_t shard : shards) {
    const auto [node, left] = loads.top().second;
    loads.pop();
    give(shard, node);
    if (left > 1) loads.emplace(bytes_[node], Quota{node, left - 1});
  }
}

void ShardAssignment::giveGreedily(uint32_t shard) {
  Option best{kNone, 0};
  for (size_t i = firstOption_[shard]; i < firstOption_[shard + 1]; ++i) {
    const auto [node, gain] = options_[i];
    const uint32_t limit = perNode_ + (extrasLeft_ > 0 ? 1 : 0);
    if (node < nodes_ && counts_[node] < limit && gain > best.gain) best = options_[i];
  }
  if (best.vertex != kNone) give(shard, best.vertex);
}

std::vector<ShardAssignment::Quota> ShardAssignment::remainingQuotas() const {
  std::vector<Quota> quotas;
  for (uint32_t node = 0; node < nodes_; ++node)
    if (counts_[node] <= perNode_) quotas.emplace_back(node, perNode_ - counts_[node]);
  std::ranges::sort(
      quotas, {}, [&](const Quota& quota) { return std::pair(bytes_[quota.first], quota.first); });
  for (uint32_t i = 0; i < extrasLeft_; ++i) ++quotas[i].second;
  return quotas;
}

std::vector<uint32_t> ShardAssignment::finish(const std::vector<uint32_t>& order) {
  std::vector<uint32_t> vertexOf(shards_.size(), kNone);
  for (uint32_t vertex = 0; vertex < vertices_.size(); ++vertex)
    for (const Placed& placed : vertices_[vertex].placed) vertexOf[placed.shard] = vertex;
  std::vector<std::vector<uint32_t>> byRack(vertices_.size() - firstRack_);
  for (const uint32_t shard : order) {
    const uint32_t vertex = vertexOf[shard];
    if (vertex < nodes_) give(shard, vertex);
    if (vertex >= firstRack_ && vertex != kNone) byRack[vertex - firstRack_].push_back(shard);
  }
  for (size_t rack = 0; rack < byRack.size(); ++rack) {
    std::vector<Quota> quotas;
    for (const uint32_t pipe : vertices_[firstRack_ + rack].pipes)
      quotas.emplace_back(pipes_[pipe].to, pipes_[pipe ^ 1].capacity);
    deal(byRack[rack], quotas);
  }
  std::vector<uint32_t> rest;
  for (const uint32_t shard : order) {
    if (vertexOf[shard] == kNone) giveGreedily(shard);
    if (nodeOf_[shard] == kNone) rest.push_back(shard);
  }
  deal(rest, remainingQuotas());
  return std::move(nodeOf_);
}

}  // namespace

uint64_t Shard::localBytes(uint32_t node) const {
  return bytesAt(nodes, node);
}

uint64_t Shard::rackLocalBytes(uint32_t node, uint32_t rack) const {
  const uint64_t inRack = bytesAt(racks, rack);
  return inRack - std::min(inRack, localBytes(node));
}

void Shard::keepLargestShares(uint64_t salt) {
  keepLargest(nodes, kNodeSharesMax, salt);
  keepLargest(racks, kRackSharesMax, salt);
}

std::vector<uint32_t> assignShards(const std::vector<Shard>& shards,
                                   const std::vector<uint32_t>& racks, uint64_t stepsMax) {
  // A smaller shard seldom displaces a larger one, so this order keeps the searches short.
  std::vector<uint32_t> order(shards.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::sort(order, [&](uint32_t a, uint32_t b) {
    return std::pair(shards[b].bytes, a) < std::pair(shards[a].bytes, b);
  });
  ShardAssignment assignment(shards, racks);
  for (const uint32_t shard : order) {
    if (assignment.steps() >= stepsMax) break;
    assignment.add(shard);
  }
  return assignment.finish(order);
}

}  // namespace trainfs::tfs
