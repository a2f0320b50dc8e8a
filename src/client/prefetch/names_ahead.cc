#include "client/prefetch/names_ahead.h"

#include <utility>

#include "client/dirops/async_dirops.h"

namespace trainfs::client {

namespace {

EntryPrefetchRule::Page summaryOfPage(const DirPage& page) {
  return {.entries = page.entries.size(),
          .lastCookie = page.entries.empty() ? 0 : page.entries.back().cookie,
          .end = page.end || page.entries.empty(),
          .isRefused = !page.keepNames,  // other clients are modifying the directory
          .clients = page.clients};
}

}  // namespace

void NamesAhead::note(Use use) {
  if (uses_.push(use) >= kUsesPerStripeMax) lockRule();
}

std::unique_lock<StripedMutex> NamesAhead::lockRule() {
  std::unique_lock lock(mutex_);
  for (const Use& use : uses_.takeAll())
    use.wantsData ? rule_.wantData(use.directory) : rule_.hit(use.directory);
  return lock;
}

void NamesAhead::lookedUp(InodeId id) {
  if (!coherence_.mayCache()) return;
  const InodeId parent = inodes_.parentOf(id);
  // With a dataset larger than the table, pages would only displace each other.
  const size_t room = inodes_.entries().room();
  auto lock = lockRule();
  const auto request = rule_.missed(id, parent, room);
  lock.unlock();
  if (!request) return;
  const bool withData = request->withData && *dataBytes_ < kDataBytesMax;
  mds_.readdir(id, request->after, request->entries,
               withData ? Listed::kNodesWithData : Listed::kNodes,
               [this, id, askedAt = inodes_.now()](Result<DirPage> page) {
                 fetched(id, askedAt, std::move(page));
               });
}

void NamesAhead::lookedUpAbsent(InodeId id) {
  if (!coherence_.mayCache() || !inodes_.entries().hasRoomFor(EntryPrefetchRule::kWholeEntriesMax))
    return;
  if (AsyncDirops* dirops = mds_.asyncDirops(); dirops != nullptr && dirops->ticketFor(id) != 0)
    return census_.missed(id);
  const size_t known = inodes_.entries().countOf(id);
  auto lock = lockRule();
  const uint32_t entries = rule_.missedAbsent(id, known);
  lock.unlock();
  if (entries == 0) return;
  mds_.readdir(id, 0, entries, Listed::kNodes,
               [this, id, askedAt = inodes_.now()](const Result<DirPage>& page) {
                 fetchedWhole(id, askedAt, page);
               });
}

void NamesAhead::fetchedWhole(InodeId id, Instant askedAt, const Result<DirPage>& page) {
  if (!page || !page->keepNames) return;
  if (!page->whole) {
    const auto lock = lockRule();
    return rule_.fetchedPart(id, summaryOfPage(*page));
  }
  inodes_.takeAhead(id, *page, askedAt);
  inodes_.takeWhole(id, *page, askedAt);
}

void NamesAhead::fetched(InodeId id, Instant askedAt, Result<DirPage> page) {
  EntryPrefetchRule::Page summary{.isRefused = page.errnoOrZero() == EACCES};  // by the key
  if (page) summary = summaryOfPage(*page);
  if (page && page->keepNames) {
    for (auto& entry : page->entries) {
      if (entry.data) entry.node.data = counted(*std::move(entry.data));
      summary.added += inodes_.entries().has({id, entry.name}) ? 0 : 1;
    }
  }
  // A lookup can hit an entry as soon as the table has it, so the rule learns of the page first.
  {
    const auto lock = lockRule();
    rule_.fetched(id, summary);
  }
  if (page && page->keepNames) inodes_.takeAhead(id, *page, askedAt);
}

void NamesAhead::hit(InodeId id) {
  note({.directory = id});
}

void NamesAhead::listedNames(InodeId id, uint64_t after) {
  const auto lock = lockRule();
  rule_.listedNames(id, after);
}

size_t NamesAhead::unknownEntries(InodeId id) {
  const size_t known = inodes_.entries().countOf(id);
  const auto lock = mutex_.share();
  return rule_.unknownEntries(id, known);
}

std::shared_ptr<const std::string> NamesAhead::counted(std::string data) {
  size_t bytes = data.size();
  *dataBytes_ += bytes;
  return {new std::string(std::move(data)), [count = dataBytes_, bytes](const std::string* gone) {
            *count -= bytes;
            delete gone;
          }};
}

void NamesAhead::openedOnMdt(InodeId id) {
  note({.directory = id, .wantsData = true});
}

void NamesAhead::dropIdle() {
  if (*dataBytes_ >= kDataBytesMax) inodes_.dropData();
  census_.tick();
  const auto lock = lockRule();
  rule_.tick();
}

}  // namespace trainfs::client
