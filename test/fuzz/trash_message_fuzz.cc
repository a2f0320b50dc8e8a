// The messages of `tfs trash`: refused, or valid and the same after a round trip.
#include <dirent.h>

#include "target.h"
#include "trainfs/protocol/trash.h"

using namespace trainfs;
using fuzz::require;

std::vector<std::string> fuzz::seeds() {
  const TrashRequest request{.path = "runs/7", .to = "old", .filter = {1, 2, 3}, .cursor = "next"};
  const TrashLine line{.removal = 1, .node = "gpu1", .path = "runs/7", .type = DT_DIR};
  const TrashPage page{.cursor = "next",
                       .lines = {line, {.removal = 1, .path = "runs/70/a"}},
                       .notices = {{TrashNotice::kIncomplete, "runs/7", 2}}};
  return {encodeTrashRequest({}), encodeTrashRequest(request), encodeTrashPage({}),
          encodeTrashPage(page)};
}

namespace {

void checkRequest(const TrashRequest& request) {
  require(isValidTrashPath(request.path) && isValidTrashPath(request.to));
  require(request.cursor.size() <= kTrashCursorBytesMax);
  const std::string bytes = encodeTrashRequest(request);
  const auto again = decodeTrashRequest(bytes);
  require(again && encodeTrashRequest(*again) == bytes);
}

void checkPage(const TrashPage& page, std::string_view bytes) {
  require(encodeTrashPage(page) == bytes);
  for (const auto& notice : page.notices) require(isValidTrashPath(notice.path));
  if (page.lines.empty()) return;
  TrashLine merged = page.lines.front();
  for (const auto& line : page.lines) {
    merged.merge(line);
    require(isValidTrashPath(merged.path) && line.path.starts_with(merged.path));
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto bytes = fuzz::text(data, size);
  if (const auto request = decodeTrashRequest(bytes)) checkRequest(*request);
  if (const auto page = decodeTrashPage(bytes)) checkPage(*page, bytes);
  return 0;
}
