#include "trainfs/process/mgs_nodes.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "trainfs/base/host_port.h"
#include "trainfs/base/logging.h"

namespace trainfs {
namespace {

std::string withPort(const std::string& node) {
  HostPort at;
  return parseHostPort(node, kDefaultMdsPort, at) ? hostPortText(at) : node;
}

// In order of the alphabet: which of them leads is no news.
std::vector<std::string> besides(const std::vector<std::string>& named,
                                 const std::vector<std::string>& present) {
  std::vector<std::string> others;
  for (auto& node : present) {
    bool isNamed = std::ranges::find(named, withPort(node), withPort) != named.end();
    if (!isNamed && checkMgsNode(node).empty()) others.push_back(withPort(node));
  }
  std::ranges::sort(others);
  others.erase(std::unique(others.begin(), others.end()), others.end());
  others.resize(std::min(others.size(), kMgsNodesMax));
  return others;
}

}  // namespace

MgsNodes::MgsNodes(std::string directory, Target target)
    : directory_(std::move(directory)), target_(std::move(target)) {}

std::vector<std::string> MgsNodes::all() const {
  auto nodes = target_.learntMgsNodes;
  nodes.insert(nodes.end(), target_.mgsNodes.begin(), target_.mgsNodes.end());
  return nodes;
}

void MgsNodes::learn(const std::vector<std::string>& present) {
  using namespace std::chrono_literals;
  bool busy = saving_.valid() && saving_.wait_for(0s) != std::future_status::ready;
  auto others = besides(target_.mgsNodes, present);
  if (busy || others == target_.learntMgsNodes) return;
  target_.learntMgsNodes = std::move(others);
  saving_ = std::async(std::launch::async, [directory = directory_, target = target_] {
    auto wrong = saveTarget(directory, target);
    if (!wrong.empty())
      spdlog::warn("{} may not find the MDS after a restart: {}", targetName(target), wrong);
  });
}

}  // namespace trainfs
