#include "pack/spread.h"

#include <fcntl.h>

#include <algorithm>
#include <set>

#include "admin/cluster/chains.h"
#include "admin/cluster/cluster.h"
#include "pack/files.h"
#include "striping/layout.h"
#include "tree/layout_xattr.h"

namespace trainfs::tfs::pack {
namespace {

// Those that are up, in the pool, and not much fuller than the others.
std::vector<uint32_t> candidateOsts(const ClusterStatus& status, const std::string& poolName) {
  const auto pool = std::ranges::find(status.config.pools, poolName, &Pool::name);
  std::vector<const TargetStatus*> members;
  uint64_t availableBytes = 0;
  for (const TargetStatus& ost : status.osts) {
    const bool isMember =
        pool == status.config.pools.end() || std::ranges::count(pool->osts, ost.index) != 0;
    if (!ost.isWritable() || !isMember) continue;
    members.push_back(&ost);
    availableBytes += ost.availableBytes;
  }
  std::vector<uint32_t> osts;
  for (const TargetStatus* ost : members)
    if (ost->availableBytes >= availableBytes / members.size() / 2) osts.push_back(ost->index);
  return osts;
}

// The first copies of all files are on one node, although there are other nodes for them.
bool favoursOneNode(const ClusterStatus& status, const std::vector<Layout>& layouts,
                    const std::vector<uint32_t>& osts) {
  std::set<std::string> headNodes, nodes;
  for (const Layout& layout : layouts) {
    const auto members = ostsOf(&status, layout.components.front().chains.front());
    if (const auto* head = members.empty() ? nullptr : findOst(status, members.front()))
      headNodes.insert(head->node);
  }
  for (const uint32_t ost : osts) nodes.insert(findOst(status, ost)->node);
  return headNodes.size() == 1 && nodes.size() > copiesOf(layouts[0].components[0].chains[0]);
}

}  // namespace

// The MDS deals consecutive files to the OSTs in turn, so nothing else is created between them. But
// it puts the first copy of a replicated file on the writer's node. Only then do the files name
// their OST, because the manager neither rebalances nor tiers such files.
void createSpreadFiles(const std::string& directory, const std::vector<std::string>& names) {
  std::vector<Layout> layouts;
  const std::string prefix = directory + "/";
  for (const std::string& name : names) {
    const File file(prefix + name, O_WRONLY | O_CREAT | O_EXCL);
    const auto layout = readLayout(file.path());
    if (!layout || layout->components.empty()) continue;
    const Component& first = layout->components.front();
    if (first.chains.size() == 1 && isReplicated(first.chains.front()) && first.ostList.empty() &&
        first.stripeOffset == kAnyOst)
      layouts.push_back(*layout);
  }
  const auto mounts = trainfsMounts();
  const Mount* mount = mountOf(mounts, directory);
  if (names.size() < 2 || layouts.size() != names.size() || mount == nullptr) return;
  const ClusterStatus status = askCluster(*mount);
  const auto osts = candidateOsts(status, layouts.front().components.front().pool);
  if (!favoursOneNode(status, layouts, osts)) return;
  const size_t start = std::hash<std::string>{}(directory + names.front()) % osts.size();
  for (size_t number = 0; number < names.size(); ++number) {
    Layout layout = striping::shapeOf(layouts[number]);
    layout.components.front().stripeOffset = osts[(start + number) % osts.size()];
    // If that OST cannot take the file, it stays where the MDS has put it.
    [[maybe_unused]] const Status placed = writeLayout(directory + "/" + names[number], layout);
  }
}

}  // namespace trainfs::tfs::pack
