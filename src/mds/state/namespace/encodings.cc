#include "mds/state/namespace/encodings.h"

#include <kj/debug.h>

#include <cerrno>

#include "mds/state/model/keys.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

bool sharesObjectsOf(InodeId holder, const Layout& held, InodeId source, uint32_t generation) {
  return held.isShared() && held.objectInode(holder) == source && held.generation == generation;
}

// The objects still have a holder outside the trash, so they do not count for this one.
void giveEncodedToKept(Txn& txn, InodeId holder, const Layout& encoded) {
  const auto before = findKept(txn, holder);
  auto record = before ? recordOfKept(holder, *before) : std::nullopt;
  KJ_REQUIRE(record.has_value(), "a holder in the trash is missing", holder.value);
  const auto old = decodeLayoutOf(*record);
  record->layout = striping::encodeLayout(encoded);
  KeptInode after = *before;
  after.record = encodeInode(*record);
  after.isCounted = false;
  replaceKept(txn, holder, &*before, &after);
  txn.erase(keptHolderKey(old.objectInode(holder), old.generation, holder));
  txn.put(keptHolderKey(encoded.source, encoded.generation, holder), {});
}

}  // namespace

Status checkEncodable(const View& view, const InodeRecord& file, const Layout& target) {
  if (!target.components.back().instantiated()) return Errno(EINVAL);
  if (isChanging(view, file.attributes.inode)) return Errno(ETXTBSY);
  if (file.attributes.sizeBytes != target.encodedBytes) return Errno(ECANCELED);
  return Done{};
}

void interruptEncoding(Txn& txn, InodeId file) {
  if (const auto move = findMove(txn, file); move && move->target.isEncoded())
    interruptMove(txn, file, *move);
}

Result<std::vector<InodeId>> holdersToEncode(const View& view, InodeId file, const Layout& layout) {
  std::vector<InodeId> others;
  if (!layout.isShared()) return others;
  const InodeId source = layout.objectInode(file);
  for (const InodeId holder : holdersOf(view, file, layout)) {
    if (holder == file) continue;
    const auto record = findInode(view, holder);
    if (!record || !record->isRegular() ||
        !sharesObjectsOf(holder, decodeLayoutOf(*record), source, layout.generation))
      return Errno(EIO);
    if (view.get(moveKey(holder)) || truncating(view, holder) ||
        related(view, Relation::kWriter, kMdsItself, holder))
      return Errno(EBUSY);
    others.push_back(holder);
  }
  const auto keys =
      keysOf(view, keptHoldersPrefix(source, layout.generation), kKeptHoldersEncodedMax + 1);
  if (keys.size() > kKeptHoldersEncodedMax) return Errno(EMLINK);
  for (const auto& key : keys) {
    const InodeId holder = inodeOfTrashKey(key).value_or(kNoInode);
    const auto kept = findKept(view, holder);
    const auto held = kept ? layoutOfKept(holder, *kept) : std::nullopt;
    if (!held || !sharesObjectsOf(holder, *held, source, layout.generation)) return Errno(EIO);
    others.push_back(holder);
  }
  return others;
}

void giveEncodedLayout(Txn& txn, InodeId holder, const Layout& encoded, Time now) {
  auto record = findInode(txn, holder);
  if (!record) return giveEncodedToKept(txn, holder, encoded);
  putReplaced(txn, holder, decodeLayoutOf(*record), now);
  Layout own = encoded;
  if (own.source == holder) own.source = kNoInode;
  record->layout = striping::encodeLayout(own);
  putInode(txn, *record);
  addHolder(txn, holder, own);
}

}  // namespace trainfs::mds
