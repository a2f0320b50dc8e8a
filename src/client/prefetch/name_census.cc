#include "client/prefetch/name_census.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "trainfs/protocol/packed_names.h"

namespace trainfs::client {

// Pages double in size, and each is paid for before the next is fetched.
void NameCensus::missed(InodeId directory) {
  MutexLock lock(mutex_);
  if (listings_.size() == kDirectoriesMax && !listings_.contains(directory)) return;
  const auto [at, isNew] = listings_.try_emplace(directory);
  Listing& listing = at->second;
  if (isNew) listing.census = entries_.beginCensus(directory);
  listing.isRecent = true;
  listing.earned += kNamesPerMiss;
  if (listing.isFetching || listing.isGivenUp || listing.earned <= listing.spent) return;
  const auto names =
      static_cast<uint32_t>(std::min<uint64_t>(listing.spent + kNamesPerMiss, kPageNamesMax));
  listing.spent += names;
  listing.isFetching = true;
  const uint64_t cookie = listing.cookie;
  lock.unlock();
  mds_.readdir(directory, cookie, names, Listed::kNames,
               [this, directory](const Result<DirPage>& page) { fetched(directory, page); });
}

void NameCensus::fetched(InodeId directory, const Result<DirPage>& page) {
  MutexLock lock(mutex_);
  Listing& listing = listings_.at(directory);
  listing.isFetching = false;
  if (!page || !page->keepNames || !take(listing, *page)) {
    listing.isGivenUp = true;
    return void(takeHashes(listing));
  }
  if (!page->end) return;
  auto hashes = takeHashes(listing);
  const uint64_t census = listing.census;
  listings_.erase(directory);
  lock.unlock();
  std::ranges::sort(hashes);
  hashes.shrink_to_fit();
  entries_.endCensus(directory, census, std::move(hashes));
}

// False: there are too many names, or the page is malformed.
bool NameCensus::take(Listing& listing, const DirPage& page) {
  if (!page.entries.empty() || (page.names.empty() && !page.end)) return false;
  for (std::string_view names = page.names; !names.empty(); ++names_) {
    const auto name = unpack(names);
    if (!name || names_ == kNamesMax) return false;
    listing.hashes.push_back(EntryTable::hashOfName(name->name));
    listing.cookie = name->cookie;
  }
  return true;
}

std::vector<uint32_t> NameCensus::takeHashes(Listing& listing) {
  names_ -= listing.hashes.size();
  return std::exchange(listing.hashes, {});
}

void NameCensus::tick() {
  const MutexLock lock(mutex_);
  for (auto at = listings_.begin(); at != listings_.end();) {
    if (std::exchange(at->second.isRecent, false) || at->second.isFetching) {
      ++at;
      continue;
    }
    takeHashes(at->second);
    at = listings_.erase(at);
  }
}

}  // namespace trainfs::client
