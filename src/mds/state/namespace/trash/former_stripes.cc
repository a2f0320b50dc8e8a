#include "mds/state/namespace/trash/former_stripes.h"

#include <algorithm>

#include "mds/state/model/key_bytes.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "striping/directory_stripes.h"

namespace trainfs::mds {
namespace {

constexpr size_t kFormerStripeKeyBytes = 2 + 8 + 2;

bool existsOrIsKept(const View& view, InodeId directory) {
  return view.get(inodeKey(directory)) || view.get(keptInodeKey(directory));
}

}  // namespace

std::vector<uint16_t> formerMdtsOf(const View& view, InodeId directory) {
  std::vector<uint16_t> mdts;
  for (const auto& key : keysOf(view, tagged(kFormerStripesPrefix, directory.value)))
    if (key.size() == kFormerStripeKeyBytes)
      mdts.push_back(static_cast<uint16_t>(readBigEndian(std::string_view(key).substr(2 + 8))));
  return mdts;
}

void noteFormerMdts(Txn& txn, InodeId directory, const DirectoryStripes& before,
                    const DirectoryStripes& after) {
  if (directory.birthMdt() != mdtIndex(txn) || featureLevels(txn).level < kLevelTrash) return;
  const auto staying = striping::mdtsOf(after, directory);
  for (const uint16_t mdt : striping::mdtsOf(before, directory))
    if (mdt != directory.birthMdt() && std::ranges::count(staying, mdt) == 0)
      txn.put(tagged(kFormerStripesPrefix, directory.value, mdt), {});
}

void eraseFormerMdtsIfGone(Txn& txn, InodeId directory) {
  const auto keys = keysOf(txn, tagged(kFormerStripesPrefix, directory.value));
  if (keys.empty() || existsOrIsKept(txn, directory)) return;
  for (const auto& key : keys) txn.erase(key);
}

bool isFormerStripeKey(const View& view, std::string_view key) {
  return key.size() == kFormerStripeKeyBytes && key.starts_with(kFormerStripesPrefix) &&
         existsOrIsKept(view, {readBigEndian(key.substr(2, 8))});
}

}  // namespace trainfs::mds
