// One page of a directory listing, and the positions in it. Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "client/base/outstanding.h"
#include "client/cache/inodes.h"
#include "client/mds/mds_client.h"

namespace trainfs::client {

struct ListingPage {
  // The cookies of the MDS are greater than these.
  static constexpr uint64_t kCookieDot = 1, kCookieDotDot = 2;
  // A directory that fits into the first page costs one request.
  static constexpr uint32_t kEntriesFirst = 64;

  uint64_t after = 0;  // the cookie that the page follows
  Listed listed = Listed::kNodes;
  Instant askedAt = 0;
  DirPage content = {};
  std::shared_ptr<void> inodes = {};  // from Inodes::takeAhead()
  // In a page of packed names: the last name returned, and the offset behind it.
  uint64_t lastCookie = after;
  size_t lastEnd = 0;

  static uint64_t mdsCookieOf(uint64_t cookie) { return cookie <= kCookieDotDot ? 0 : cookie; }
  void fill(InodeId directory, DirPage reply, Inodes& known);
  uint64_t endCookie() const;  // of the last entry; 0 if there is none
  // What follows the cookie, or nothing if the page does not contain the cookie.
  std::optional<std::span<const DirEntry>> entriesAfter(uint64_t cookie) const;
  std::optional<std::string_view> namesAfter(uint64_t cookie) const;
  // True if the page has the next entry, or shows that there is none.
  bool covers(uint64_t cookie) const;
};

// Read `page` only after `inFlight` has settled. It stays empty if the request fails.
struct PrefetchedListing {
  ListingPage page;
  Outstanding inFlight;
  InodePtr directory;  // held, so that it records the changes since the request
};

}  // namespace trainfs::client
