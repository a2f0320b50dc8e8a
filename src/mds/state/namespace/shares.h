// Who refers to a set of objects: the clones that share it, and the last recovery checkpoint. See
// docs/design/snapshots.md and docs/design/recovery.md.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

inline constexpr size_t kHoldersMax = 4096;  // of one set of objects
inline constexpr size_t kReleasedAtOnce = 1024;

// In the order of their inode numbers. `layout` is that of `file`.
std::vector<InodeId> holdersOf(const View& view, InodeId file, const Layout& layout,
                               size_t most = kHoldersMax);
// The files that share objects of any generation with this inode in their IDs.
std::vector<InodeId> holdersOf(const View& view, InodeId source);
// The same for one generation.
std::vector<InodeId> holdersOfGeneration(const View& view, InodeId source, uint32_t generation);
void addHolder(Txn& txn, InodeId file, const Layout& layout);
// True if an older file has the same objects. Scans count and move them with that one.
bool isFurtherHolder(const View& view, InodeId file, const Layout& layout);
// A file whose present layout has the object's inode and generation.
std::optional<InodeRecord> fileOfObject(const View& view, const ObjectId& object);

// The key that the file must have, if it shares its objects.
std::optional<std::string> holderKeyOf(const InodeRecord& file);
bool isHolderKey(const View& view, std::string_view key);

// The file gives up this layout. False: other files, also in the trash, still have its objects.
bool dropHolder(Txn& txn, InodeId file, const Layout& layout);
// The record of a layout's objects, once no file has them.
std::string encodeUnowned(Layout layout);
// As putGarbage(), for a layout that a move replaces. While checkpoints are taken, its objects are
// kept until the next one, also if the trash has them and purges them sooner.
void putReplaced(Txn& txn, InodeId file, const Layout& layout, Time now);
bool keepsReplaced(const View& view, Time now);
// True for the key of replaced objects that a kept file has, or a file that was restored from one.
// They do not become garbage when the key goes.
bool isReplacedAndHeld(const View& view, std::string_view key);

}  // namespace trainfs::mds
