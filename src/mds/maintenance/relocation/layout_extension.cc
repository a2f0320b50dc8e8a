// Continues a file on other OSTs when one of its OSTs is down to its reserve.
#include <kj/debug.h>
#include <sys/stat.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "mds/cluster/placement/choices.h"
#include "mds/coordination/sizes/glimpse.h"
#include "mds/maintenance/relocation/move_service.h"
#include "mds/maintenance/relocation/write_pauses.h"
#include "mds/state/namespace/inodes.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

// The file's layout, unless it has changed so that the request no longer applies.
std::optional<Layout> layoutToExtend(const View& view, const Extension& extension) {
  const auto file = loadNode(view, extension.inode);
  if (!file || !S_ISREG(file->attributes.mode) ||
      !related(view, Relation::kWriter, extension.session, extension.inode))
    return std::nullopt;
  auto layout = file->layout();
  if (layout.generation != extension.generation ||
      striping::extensibleComponent(layout) != extension.component)
    return std::nullopt;
  return layout;
}

Component unplaced(Component component) {
  component.copies = static_cast<uint8_t>(copiesOf(component.chains.front()));
  component.chains.clear();
  component.exists.clear();
  return component;
}

}  // namespace

kj::Promise<int> MoveService::extend(Extension extension) {
  if (!isActive()) co_return EOPNOTSUPP;
  const InodeId inode = extension.inode;
  while (pauses_.has(inode)) co_await pauses_.whenOver(inode);
  auto layout = layoutToExtend(*parts_.store.snapshot(), extension);
  if (!layout) co_return 0;
  const Component component = layout->components[extension.component];
  if (extension.full.size() == 1) parts_.choices.noteFull(extension.full.front());
  auto placed = parts_.choices.placeFor(unplaced(component), {.avoid = extension.full});
  if (placed.error != 0) co_return placed.error;

  const uint64_t token = ++extensions_;  // those of movers are random
  const auto pause =
      co_await pauses_.begin({.inode = inode, .by = extension.session, .token = token});
  if (!pause) co_return pause.error().code();
  KJ_DEFER(pauses_.end(inode, token));
  layout = layoutToExtend(*parts_.store.snapshot(), extension);
  if (!layout) co_return 0;

  // The size does not tell what has been written: the file may have been preallocated.
  FileTruth written;
  try {
    written = co_await parts_.glimpse.ask(inode, *layout, parts_.timer.now() + kPauseMax);
  } catch (const kj::Exception&) {
    co_return EHOSTDOWN;
  }
  if (written.error != 0) co_return written.error;
  const uint64_t end = std::max(written.sizeBytes, std::min(extension.endBytes, kFileBytesMax));
  const uint64_t at = (end + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
  if (at <= component.startBytes || at >= component.endBytes) co_return ENOSPC;
  SplitComponentOp op{inode, extension.generation, extension.component, at,
                      std::move(placed.chains)};
  co_return co_await pauses_.commit(inode, *pause, std::move(op), extension.session);
}

}  // namespace trainfs::mds
