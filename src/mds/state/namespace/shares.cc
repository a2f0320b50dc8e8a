#include "mds/state/namespace/shares.h"

#include "mds/state/model/keys.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

std::vector<InodeId> holdersUnder(const View& view, const std::string& prefix, size_t most) {
  std::vector<InodeId> holders;
  for (const auto& key : keysOf(view, prefix, most)) holders.push_back(holderOfShareKey(key));
  return holders;
}

}  // namespace

std::vector<InodeId> holdersOf(const View& view, InodeId file, const Layout& layout, size_t most) {
  return holdersUnder(view, sharesPrefix(layout.objectInode(file), layout.generation), most);
}

std::vector<InodeId> holdersOf(const View& view, InodeId source) {
  return holdersUnder(view, sharesPrefix(source), kHoldersMax);
}

std::vector<InodeId> holdersOfGeneration(const View& view, InodeId source, uint32_t generation) {
  return holdersUnder(view, sharesPrefix(source, generation), kHoldersMax);
}

void addHolder(Txn& txn, InodeId file, const Layout& layout) {
  txn.put(shareKey(layout.objectInode(file), layout.generation, file), {});
}

bool isFurtherHolder(const View& view, InodeId file, const Layout& layout) {
  if (!layout.isShared()) return false;
  const auto first = holdersOf(view, file, layout, 1);
  return !first.empty() && first.front() != file;
}

std::optional<InodeRecord> fileOfObject(const View& view, const ObjectId& object) {
  const auto ifHasObject = [&](InodeId file) -> std::optional<InodeRecord> {
    auto record = findInode(view, file);
    if (!record || !record->isRegular()) return std::nullopt;
    const auto layout = decodeLayoutOf(*record);
    if (layout.generation != object.generation || layout.objectInode(file) != object.inode)
      return std::nullopt;
    return record;
  };
  if (auto own = ifHasObject(object.inode)) return own;
  for (const InodeId holder :
       holdersUnder(view, sharesPrefix(object.inode, object.generation), kHoldersMax))
    if (auto record = ifHasObject(holder)) return record;
  return std::nullopt;
}

std::optional<std::string> holderKeyOf(const InodeRecord& file) {
  const InodeId inode = file.attributes.inode;
  const auto layout = striping::decodeLayout(file.layout);
  if (!layout || !layout->isShared()) return std::nullopt;
  return shareKey(layout->objectInode(inode), layout->generation, inode);
}

bool isHolderKey(const View& view, std::string_view key) {
  const auto file = findInode(view, holderOfShareKey(key));
  return file && holderKeyOf(*file) == key;
}

bool dropHolder(Txn& txn, InodeId file, const Layout& layout) {
  if (!layout.isShared()) return true;
  txn.erase(shareKey(layout.objectInode(file), layout.generation, file));
  recountKeptHolders(txn, layout.objectInode(file), layout.generation);
  return holdersOf(txn, file, layout, 1).empty() &&
         !trashKeepsObjects(txn, layout.objectInode(file), layout.generation);
}

std::string encodeUnowned(Layout layout) {
  layout.sharing = 0;
  layout.source = kNoInode;
  return striping::encodeLayout(layout);
}

void putReplaced(Txn& txn, InodeId file, const Layout& layout, Time now) {
  if (!keepsReplaced(txn, now) || !striping::anyExists(layout))
    return putGarbage(txn, file, layout);
  if (dropHolder(txn, file, layout) || holdersOf(txn, file, layout, 1).empty())
    txn.put(replacedKey(layout.objectInode(file), layout.generation), encodeUnowned(layout));
}

bool keepsReplaced(const View& view, Time now) {
  const auto until = view.get(kKeepReplacedKey);
  return until && now.seconds < static_cast<int64_t>(decodeNumber(kKeepReplacedKey, *until));
}

bool isReplacedAndHeld(const View& view, std::string_view key) {
  if (!key.starts_with(kReplacedPrefix) || !mayHaveTrash(view)) return false;
  const auto objects = key.substr(kReplacedPrefix.size());
  return view.hasAny(std::string(kSharesPrefix).append(objects)) ||
         view.hasAny(std::string(kKeptHoldersPrefix).append(objects));
}

}  // namespace trainfs::mds
