#include "library/ops/placement.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/cache/layout_view.h"
#include "client/move/mover.h"
#include "library/base/process.h"
#include "striping/layout.h"

namespace trainfs::library {
namespace {

Task<Result<std::shared_ptr<const Layout>>> layoutOf(Call& call, const Found& file) {
  if (!S_ISREG(file.attributes.mode))
    co_return Errno(S_ISDIR(file.attributes.mode) ? EISDIR : EINVAL);
  if (client::seemsReleased(*file.inode())) {
    auto replied = call.reply<Done>();
    call.client().files().layouts().confirmLayout(file.inode(), replied.callback());
    if (const auto confirmed = co_await replied; !confirmed) co_return confirmed.error();
  }
  auto layout = client::LayoutView(*file.inode()).current();
  if (!layout) co_return Errno(EIO);
  co_return layout;
}

void addCopies(trainfs_block& block, const std::vector<client::CopyPlace>& places) {
  static_assert(std::size(trainfs_block{}.copies) >= kChainMembersMax);
  for (const auto& place : places) {
    trainfs_copy& copy = block.copies[block.copy_count++];
    copy.ost = place.ost;
    place.node.copy(copy.node, sizeof copy.node - 1);
    place.rack.copy(copy.rack, sizeof copy.rack - 1);
  }
}

// The block that begins at `offsetBytes`, without regard to the size of the file.
trainfs_block blockAt(Client& client, InodeId file, const Layout& layout, uint64_t offsetBytes) {
  trainfs_block block{.offset = offsetBytes, .length = kFileBytesMax};
  const auto index = striping::componentAt(layout, offsetBytes);
  if (!index) return block;
  const Component& component = layout.components[*index];
  block.length = component.endBytes - offsetBytes;
  if (layout.isEncoded()) return block;  // no node has a copy
  const auto plan = component.instantiated() ? striping::split(file, layout, {offsetBytes, 1})
                                             : striping::Split{};
  if (plan.extents.empty()) return block;
  const ObjectExtent& extent = plan.extents.front();
  const uint64_t restOfStripe =
      component.stripeBytes - (extent.objectOffsetBytes % component.stripeBytes);
  if (component.chains.size() > 1) block.length = std::min(block.length, restOfStripe);
  if (striping::exists(layout, extent.object))
    addCopies(block, client.data().servingCopies(file.birthMdt(), extent.chain));
  return block;
}

// False: the MDS has not sent them in time.
bool awaitChains(Client& client, InodeId file, const Layout& layout) {
  constexpr std::chrono::seconds kChainsWait{60};
  client::ChainDemand* demand = client.chainDemand();
  if (demand == nullptr || layout.isEncoded()) return true;
  std::vector<ChainId> missing;
  for (const Component& component : layout.components)
    for (const ChainId chain : component.chains)
      if (!demand->require(file.birthMdt(), chain)) missing.push_back(chain);
  return std::ranges::all_of(
      missing, [&](ChainId chain) { return demand->await(file.birthMdt(), chain, kChainsWait); });
}

bool hasCopies(const Layout& layout, uint32_t copies) {
  return std::ranges::all_of(layout.components, [copies](const Component& component) {
    if (component.isOnMdt()) return true;
    if (!component.instantiated()) return component.copies == copies;
    return std::ranges::all_of(component.chains,
                               [copies](ChainId chain) { return copiesOf(chain) == copies; });
  });
}

}  // namespace

Task<Result<size_t>> locate(Call& call, const Found& file, uint64_t offsetBytes,
                            std::span<trainfs_block> blocks) {
  Client& client = call.client();
  const auto layout = co_await layoutOf(call, file);
  if (!layout) co_return layout.error();
  if (!awaitChains(client, file.id(), **layout)) co_return Errno(EIO);
  size_t count = 0;
  for (; count < blocks.size() && offsetBytes < file.attributes.sizeBytes; ++count) {
    trainfs_block& block = blocks[count] = blockAt(client, file.id(), **layout, offsetBytes);
    block.length = std::min(block.length, file.attributes.sizeBytes - offsetBytes);
    offsetBytes += block.length;
  }
  co_return count;
}

Task<Status> setCopies(Call& call, const Found& file, uint32_t copies, std::string& message) {
  if (copies == 0 || copies > kCopiesMax) {
    message = "a file can have 1 to 3 copies";
    co_return Errno(EINVAL);
  }
  const auto layout = co_await layoutOf(call, file);
  if (!layout) co_return layout.error();
  auto allowed = call.mayChange();
  if (allowed && !call.owns(file.attributes)) allowed = co_await call.may(file, kMayWrite);
  if (!allowed || hasCopies(**layout, copies)) co_return allowed;
  client::MoveRequest request{.inode = file.id(),
                              .target = striping::shapeOf(**layout),
                              .ifGeneration = (*layout)->generation,
                              .byAdministrator = call.isRoot()};
  for (Component& component : request.target.components)
    if (!component.isOnMdt()) component.copies = copies;
  auto moved = client::moveFile(call.client(), request, [](uint64_t, bool) { return !isBroken(); });
  if (moved.error == 0) co_return Done{};
  message = std::move(moved.message);
  co_return Errno(moved.error);
}

}  // namespace trainfs::library
