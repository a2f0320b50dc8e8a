#include "client/prefetch/listing_page.h"

#include <utility>

#include "trainfs/protocol/packed_names.h"

namespace trainfs::client {

uint64_t ListingPage::endCookie() const {
  uint64_t cookie = content.entries.empty() ? 0 : content.entries.back().cookie;
  for (std::string_view names = content.names; auto name = unpack(names);) cookie = name->cookie;
  return cookie;
}

void ListingPage::fill(InodeId directory, DirPage reply, Inodes& known) {
  content = std::move(reply);
  inodes = known.takeAhead(directory, content, askedAt);
}

std::optional<std::span<const DirEntry>> ListingPage::entriesAfter(uint64_t cookie) const {
  std::span<const DirEntry> entries(content.entries);
  cookie = mdsCookieOf(cookie);
  if (cookie == after) return entries;
  for (size_t i = 0; i < entries.size(); ++i)
    if (entries[i].cookie == cookie) return entries.subspan(i + 1);
  return std::nullopt;
}

std::optional<std::string_view> ListingPage::namesAfter(uint64_t cookie) const {
  std::string_view names(content.names);
  cookie = mdsCookieOf(cookie);
  if (cookie == after) return names;
  if (cookie == lastCookie) return names.substr(lastEnd);
  while (auto name = unpack(names))
    if (name->cookie == cookie) return names;
  return std::nullopt;
}

bool ListingPage::covers(uint64_t cookie) const {
  auto suffices = [this](const auto& rest) { return rest && (!rest->empty() || content.end); };
  return listed == Listed::kNames ? suffices(namesAfter(cookie)) : suffices(entriesAfter(cookie));
}

}  // namespace trainfs::client
