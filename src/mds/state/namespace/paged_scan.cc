#include "mds/state/namespace/paged_scan.h"

#include <kj/exception.h>

#include "mds/state/model/keys.h"

namespace trainfs::mds {

std::string ScanPage::read(const View& view, std::string_view from, std::string_view prefix,
                           const Visit& visit) {
  std::string next;
  view.scan(from, prefix, [&](std::string_view key, std::string_view value) {
    if (records_ >= rules_.recordsMax || bytes_ >= rules_.bytesMax || work_ >= rules_.workMax) {
      next = key;
      return false;
    }
    ++records_;
    bytes_ += value.size();
    if (rules_.skipsCorrupt)
      (void)kj::runCatchingExceptions([&] { visit(key, value); });
    else
      visit(key, value);
    return true;
  });
  return next;
}

FileCursor FileCursor::atEnd() {
  FileCursor cursor;
  cursor.isAtEnd_ = true;
  return cursor;
}

void FileCursor::advance(const View& view, ScanPage& page,
                         const std::function<void(InodeRecord&)>& visit) {
  if (isAtEnd_) return;
  InodeId last = after_;
  const auto decodeAndVisit = [&](std::string_view key, std::string_view value) {
    last = inodeOfKey(key);
    if (auto record = decodeInode(last, value); record.isRegular()) visit(record);
  };
  isAtEnd_ = page.read(view, inodeKey(after_) + '\0', kInodesPrefix, decodeAndVisit).empty();
  after_ = last;
}

}  // namespace trainfs::mds
