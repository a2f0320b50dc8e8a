#include "mds/maintenance/trash/trash_plan.h"

#include <algorithm>

#include "mds/maintenance/trash/trash_walk.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

void describeObjects(const View& view, const InodeRecord& file,
                     const std::function<bool(ChainId)>& isLost, KeptFacts& facts) {
  const auto layout = striping::decodeLayout(file.layout);
  facts.isLost = !layout;
  if (!layout) return;
  const InodeId inode = file.attributes.inode, source = layout->objectInode(inode);
  for (const auto& placed : striping::objectsOf(inode, *layout, true))
    facts.isLost |= isLost(placed.chain);
  facts.isShared = layout->isShared() &&
                   keysOf(view, sharesPrefix(source, layout->generation), 2).size() +
                           keysOf(view, keptHoldersPrefix(source, layout->generation), 2).size() >
                       1;
}

}  // namespace

Result<TrashPlan> planTrashRound(const View& view, const TrashWalkPart& part,
                                 const TrashSurroundings& surroundings) {
  const TrashWalk::Context context{view, part, surroundings};
  switch (part.verb) {
    case TrashVerb::kList:
      return planTrashListing(context);
    case TrashVerb::kRestore:
      return planTrashRestoring(context);
    case TrashVerb::kEmpty:
      return planTrashEmptying(context);
  }
  return Errno(EINVAL);
}

KeptFacts describeKept(const View& view, InodeId inode,
                       const std::function<bool(ChainId)>& isLost) {
  KeptFacts facts{.source = findRestoreSource(view, inode)};
  if (facts.source && facts.source->record.isRegular()) {
    describeObjects(view, facts.source->record, isLost, facts);
  } else if (!facts.source || facts.source->record.isDirectory()) {
    facts.notes = removalNotesOf(view, inode);
    facts.hasNames = hasRemovedNames(view, inode);
  }
  return facts;
}

size_t reportBytesOf(const TrashPage& page) {
  constexpr size_t kLineBytes = 61, kNoticeBytes = 13;
  size_t bytes = 0;
  for (const auto& line : page.lines) bytes += kLineBytes + line.node.size() + line.path.size();
  for (const auto& notice : page.notices) bytes += kNoticeBytes + notice.path.size();
  return bytes;
}

void addTrashLine(TrashPage& page, const TrashRequest& request, TrashLine line) {
  const auto same = std::ranges::find(page.lines, line.removal, &TrashLine::removal);
  if (request.listsEntries || same == page.lines.end())
    page.lines.push_back(std::move(line));
  else
    same->merge(line);
}

}  // namespace trainfs::mds
