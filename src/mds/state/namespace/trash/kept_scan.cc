#include "mds/state/namespace/trash/kept_scan.h"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "striping/layout_record.h"

namespace trainfs::mds {

void advanceWithKept(const View& view, FileCursor& files, const ScanPage::Rules& rules,
                     const VisitFileOrKept& visit) {
  if (files.isAtEnd()) return;
  const std::string from = keptInodeKey(files.position()) + '\0';
  ScanPage page(rules);
  files.advance(view, page, [&](const InodeRecord& file) { page.addWork(visit(file, nullptr)); });
  const InodeId last = files.isAtEnd() ? InodeId{UINT64_MAX} : files.position();
  size_t records = 0, work = 0;
  view.scan(from, kKeptInodesPrefix, [&](std::string_view key, std::string_view value) {
    const auto inode = inodeOfTrashKey(key);
    if (!inode) return true;
    if (*inode > last) return false;
    if (records++ == rules.recordsMax || work >= rules.workMax) {
      files = FileCursor(InodeId{inode->value - 1});
      return false;
    }
    const auto kept = decodeKeptInode(value);
    const auto file = kept ? recordOfKept(*inode, *kept) : std::nullopt;
    if (file && file->isRegular() && striping::decodeLayout(file->layout).ok())
      work += visit(*file, &*kept);
    return true;
  });
}

}  // namespace trainfs::mds
