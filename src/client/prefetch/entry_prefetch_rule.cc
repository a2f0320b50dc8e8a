#include "client/prefetch/entry_prefetch_rule.h"

#include <algorithm>
#include <utility>

namespace trainfs::client {

namespace {

constexpr uint64_t kCookieSpace = uint64_t{1} << 63;

// Cookies are uniformly distributed. `entries` of them lie within `span`, the last one at its end.
uint64_t sizeByCookies(uint64_t entries, uint64_t span) {
  constexpr double kSizeMax = 1e12;
  if (entries == 0 || span == 0) return entries;
  const double size = static_cast<double>(entries - 1) * static_cast<double>(kCookieSpace) /
                      static_cast<double>(span);
  return std::max(entries + 1, static_cast<uint64_t>(std::min(size, kSizeMax)));
}

}  // namespace

EntryPrefetchRule::Terms EntryPrefetchRule::Family::terms() const {
  if (!hasFewClients) return kManyClients;
  return withData ? kFewClientsWithData : kFewClients;
}

uint64_t EntryPrefetchRule::Family::budget() const {
  const uint64_t earned = uses * terms().entriesPerUse;
  return earned - std::min(earned, spent);
}

std::optional<uint64_t> EntryPrefetchRule::Family::usualSize() const {
  constexpr uint64_t kSizedLeast = 4;
  if (sized < kSizedLeast) return std::nullopt;
  return sizes / sized;
}

EntryPrefetchRule::Directory& EntryPrefetchRule::use(InodeId id) {
  auto& directory = directories_.use(id);
  directory.idleTicks = 0;
  return directory;
}

std::optional<EntryPrefetchRule::Request> EntryPrefetchRule::missed(InodeId id, InodeId parent,
                                                                    size_t room) {
  auto& directory = use(id);
  if (directory.family == kNoInode) directory.family = parent == kNoInode ? id : parent;
  auto& family = families_.use(directory.family);
  family.idleTicks = 0;
  ++family.uses;
  ++directory.pass.uses;
  ++directory.misses;
  if (directory.fetching || room < kProbeEntries || directory.misses < directory.missesWanted)
    return std::nullopt;
  const uint32_t entries = std::min<size_t>(entriesDue(directory, family), room);
  if (entries == 0) return std::nullopt;
  directory.fetching = true;
  directory.misses = 0;
  directory.reserved = entries;
  family.spent += entries;
  family.withData |= directory.withData;
  return Request{directory.pass.next, entries, family.withData};
}

uint32_t EntryPrefetchRule::entriesDue(const Directory& directory, const Family& family) {
  constexpr uint64_t kOwnHitsLeast = 2, kFamilyHitsLeast = 16;
  constexpr uint64_t kPagesPerPass = 16, kAwaitedEntriesMax = 256;
  const auto& pass = directory.pass;
  const uint64_t budget = std::min<uint64_t>(family.budget(), kPageEntriesMax);
  if (budget < kProbeEntries) return 0;
  if (pass.yield.isGood(kOwnHitsLeast)) return budget;
  // The use of its siblings says little about a directory that is larger than they are.
  if (!directory.wasFetched && family.yield.isGood(kFamilyHitsLeast) &&
      pass.fetched <= family.usualSize().value_or(0))
    return std::min<uint64_t>(budget, std::max<uint64_t>(pass.fetched, kWholeEntriesMax));
  const auto size = directory.size != 0 ? std::optional(directory.size) : family.usualSize();
  if (size && pass.uses * family.terms().shareToBuy >= *size) {
    // Waiting for a larger budget saves requests.
    const uint64_t rest = *size - std::min(*size, pass.fetched);
    const uint64_t awaited = *size <= kWholeEntriesMax / 4
                                 ? rest
                                 : std::min({rest, *size / kPagesPerPass, kAwaitedEntriesMax});
    if (budget >= awaited) return std::min(budget, std::max<uint64_t>(*size * 2, kProbeEntries));
  }
  const bool isProbeDue = pass.fetched == 0 && !directory.wasFetched && pass.uses >= kMissesLeast;
  return isProbeDue ? kProbeEntries : 0;
}

void EntryPrefetchRule::fetched(InodeId id, const Page& page) {
  auto* directory = directories_.find(id);
  if (directory == nullptr || !std::exchange(directory->fetching, false)) return;
  auto& family = families_.use(directory->family);
  // Only what has arrived is paid for.
  family.spent -= std::min<uint64_t>(family.spent, directory->reserved);
  family.spent += page.entries;
  if (page.isRefused) {
    directory->missesWanted = kMissesMost;
    return;
  }
  if (page.entries == 0 && !page.end) {
    directory->missesWanted = std::max(directory->missesWanted, kMissesLeast);
    return;
  }
  auto& pass = directory->pass;
  family.hasFewClients = page.clients <= kFewClientsMax;
  family.yield.added += page.added;
  pass.yield.added += page.added;
  pass.fetched += page.entries;
  pass.next = page.lastCookie;
  if (!page.end) {
    const uint64_t span = pass.next - std::min(pass.next, pass.first);
    return setSize(*directory, family, sizeByCookies(pass.fetched, span));
  }
  setSize(*directory, family, std::max<uint64_t>(pass.fetched, 1));
  // Misses after a whole pass mean that entries are recalled or evicted. The next pass starts
  // later.
  directory->missesWanted =
      std::min(2 * std::max(directory->missesWanted, kMissesLeast), kMissesMost);
  directory->wasFetched = true;
  pass = {};
}

void EntryPrefetchRule::setSize(Directory& directory, Family& family, uint64_t size) {
  const uint64_t before = std::exchange(directory.size, size);
  family.sized += before == 0 ? 1 : 0;
  family.sizes = family.sizes - std::min(before, family.sizes) + size;
}

void EntryPrefetchRule::hit(InodeId id) {
  auto* directory = directories_.find(id);
  if (directory == nullptr || directory->size == 0) return;
  directory->idleTicks = 0;
  auto& family = families_.use(directory->family);
  family.idleTicks = 0;
  ++family.uses;
  ++family.yield.hits;
  if (directory->pass.fetched == 0) return;  // the entry is from a pass that has ended
  ++directory->pass.uses;
  ++directory->pass.yield.hits;
}

void EntryPrefetchRule::listedNames(InodeId id, uint64_t after) {
  auto& directory = use(id);
  auto& pass = directory.pass;
  if (std::exchange(directory.wasListed, true) || directory.fetching || pass.fetched != 0) return;
  pass.first = pass.next = after;
}

void EntryPrefetchRule::wantData(InodeId id) {
  if (auto* directory = directories_.find(id)) directory->withData = true;
}

uint32_t EntryPrefetchRule::missedAbsent(InodeId id, size_t known) {
  constexpr uint32_t kBackOff = 6, kEntriesPerMiss = 4;
  if (known > kWholeEntriesMax) return 0;
  auto& directory = use(id);
  const bool isLarge = directory.isTooLarge || directory.size > uint64_t{2} * kWholeEntriesMax;
  if (isLarge || ++directory.absent < directory.absentWanted) return 0;
  // Further misses mean that the directory is larger, or that other clients are modifying it.
  const uint32_t earned = std::exchange(directory.absent, 0) * kEntriesPerMiss;
  directory.absentWanted = std::min(directory.absentWanted * kBackOff, kMissesMost);
  return std::min<size_t>(known + earned, kWholeEntriesMax);
}

void EntryPrefetchRule::fetchedPart(InodeId id, const Page& page) {
  if (auto* directory = directories_.find(id))
    directory->isTooLarge =
        sizeByCookies(page.entries, page.lastCookie) > uint64_t{2} * kWholeEntriesMax;
}

size_t EntryPrefetchRule::unknownEntries(InodeId id, size_t known) const {
  const auto* directory = directories_.find(id);
  if (directory == nullptr) return 0;
  uint64_t size = directory->size;
  if (const auto* family = families_.find(directory->family); size == 0 && family != nullptr)
    size = family->sizes / std::max<uint64_t>(family->sized, 1);
  return size - std::min<uint64_t>(size, known);
}

void EntryPrefetchRule::tick() {
  const auto isIdle = [](auto& each) { return ++each.idleTicks > kIdleTicks; };
  directories_.eraseIf(isIdle);
  families_.eraseIf(isIdle);
}

}  // namespace trainfs::client
