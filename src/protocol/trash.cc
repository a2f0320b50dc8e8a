#include "trainfs/protocol/trash.h"

#include <algorithm>

#include "trainfs/base/codec.h"

namespace trainfs {
namespace {

constexpr uint8_t kTrashMessageVersion = 1;

void putTrashCounts(Writer& out, const TrashCounts& counts) {
  out.put(counts.files).put(counts.directories).put(counts.bytes);
}

TrashCounts getTrashCounts(Reader& in) {
  return {in.get<uint64_t>(), in.get<uint64_t>(), in.get<uint64_t>()};
}

std::string getTrashPath(Reader& in) {
  const auto path = in.getString(kTrashPathBytesMax);
  if (!isValidTrashPath(path)) in.fail();
  return std::string(path);
}

Reader beginTrashMessage(std::string_view bytes) {
  Reader in(bytes);
  if (in.get<uint8_t>() != kTrashMessageVersion || bytes.size() > kTrashMessageBytesMax) in.fail();
  return in;
}

// The length of the longest path that both begin with.
size_t commonPathBytes(std::string_view one, std::string_view other) {
  const size_t same = std::ranges::mismatch(one, other).in1 - one.begin();
  const auto endsName = [same](std::string_view path) {
    return same == path.size() || path[same] == '/';
  };
  if (endsName(one) && endsName(other)) return same;
  const size_t slash = one.substr(0, same).rfind('/');
  return slash == std::string_view::npos ? 0 : slash;
}

}  // namespace

void TrashLine::merge(const TrashLine& more) {
  firstNs = std::min(firstNs, more.firstNs);
  lastNs = std::max(lastNs, more.lastNs);
  counts += more.counts;
  const size_t common = commonPathBytes(path, more.path);
  if (common < path.size()) type = 0;
  if (type == 0 && common == more.path.size()) type = more.type;
  path.resize(common);
}

bool isValidTrashPath(std::string_view path) {
  if (path.size() > kTrashPathBytesMax || path.find('\0') != std::string_view::npos) return false;
  for (size_t begin = 0; !path.empty() && begin <= path.size();) {
    const auto name = path.substr(begin, path.find('/', begin) - begin);
    if (name.empty() || name == "." || name == ".." || name.size() > kNameBytesMax) return false;
    begin += name.size() + 1;
  }
  return true;
}

std::string encodeTrashRequest(const TrashRequest& request) {
  Writer out;
  out.put(kTrashMessageVersion).putString(request.path).putString(request.to);
  out.put(request.filter.removal).put(request.filter.sinceNs).put(request.filter.untilNs);
  out.put(request.depthMax).put<uint8_t>(request.listsEntries ? 1 : 0).putString(request.cursor);
  return out.take();
}

std::optional<TrashRequest> decodeTrashRequest(std::string_view bytes) {
  Reader in = beginTrashMessage(bytes);
  TrashRequest request{.path = getTrashPath(in),
                       .to = getTrashPath(in),
                       .filter = {in.get<uint64_t>(), in.get<uint64_t>(), in.get<uint64_t>()},
                       .depthMax = in.get<uint16_t>(),
                       .listsEntries = in.get<uint8_t>() != 0,
                       .cursor = std::string(in.getString(kTrashCursorBytesMax))};
  if (!in.finished()) return std::nullopt;
  return request;
}

std::string encodeTrashPage(const TrashPage& page) {
  Writer out;
  out.put(kTrashMessageVersion).putString(page.cursor).put(page.visited);
  putTrashCounts(out, page.done);
  out.put(static_cast<uint16_t>(page.lines.size()));
  for (const auto& line : page.lines) {
    out.put(line.removal).put(line.uid).putString(line.node).put(line.firstNs).put(line.lastNs);
    putTrashCounts(out, line.counts);
    out.putString(line.path).put(line.type);
  }
  out.put(static_cast<uint16_t>(page.notices.size()));
  for (const auto& notice : page.notices)
    out.put<uint8_t>(notice.kind).putString(notice.path).put(notice.number);
  return out.take();
}

std::optional<TrashPage> decodeTrashPage(std::string_view bytes) {
  Reader in = beginTrashMessage(bytes);
  TrashPage page{.cursor = std::string(in.getString(kTrashCursorBytesMax)),
                 .visited = in.get<uint64_t>(),
                 .done = getTrashCounts(in)};
  for (auto count = in.get<uint16_t>(); count > 0 && in.ok(); --count)
    page.lines.push_back({.removal = in.get<uint64_t>(),
                          .uid = in.get<uint32_t>(),
                          .node = std::string(in.getString(kTrashNodeBytesMax)),
                          .firstNs = in.get<uint64_t>(),
                          .lastNs = in.get<uint64_t>(),
                          .counts = getTrashCounts(in),
                          .path = getTrashPath(in),
                          .type = in.get<uint8_t>()});
  for (auto count = in.get<uint16_t>(); count > 0 && in.ok(); --count) {
    const auto kind = in.get<uint8_t>();
    if (kind > TrashNotice::kStillLinked) return std::nullopt;
    page.notices.push_back(
        {static_cast<TrashNotice::Kind>(kind), getTrashPath(in), in.get<uint64_t>()});
  }
  if (!in.finished()) return std::nullopt;
  return page;
}

}  // namespace trainfs
