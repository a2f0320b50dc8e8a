// An open directory. Thread-safe. The rules for all operations are in call_context.h.
//
// The reader caches one page of entries, so that several small reads cost one MDS request. It uses
// the page only while the directory is unchanged: the upper cache stores the entries that it reads,
// and an entry that was removed meanwhile must not come back. The next page is prefetched, and in
// a tree walk the first one too (WalkAhead).
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>

#include "client/ops/call_context.h"
#include "client/ops/namespace_ops.h"
#include "client/prefetch/listing_page.h"

namespace trainfs::client::ops {

// Receives entries in order. `cookie` is the position after the entry. Both methods return false if
// the sink is full and has not taken the entry.
class DirectorySink {
 public:
  virtual ~DirectorySink() = default;
  // An entry without attributes. Only the type bits of `mode` count.
  virtual bool addName(const char* name, InodeId inode, uint32_t mode, uint64_t cookie) = 0;
  virtual bool addEntry(Entry entry, uint64_t cookie) = 0;
};

class DirectoryReader : public std::enable_shared_from_this<DirectoryReader> {
 public:
  // Where to read. Listed::kNodes also returns the attributes that may be cached.
  struct Position {
    uint64_t cookie = 0;  // 0: the start
    Listed listed = Listed::kNames;
  };

  // The entries that are ready at a position: none at the end of the directory. Valid until the
  // answer that receives it returns; that answer must not call the reader.
  class Batch {
   public:
    Batch(DirectoryReader& reader, Position position) : reader_(reader), position_(position) {}
    // EIO if the page is malformed.
    Status copyTo(DirectorySink& sink) const { return reader_.copyTo(sink, position_); }

   private:
    DirectoryReader& reader_;
    Position position_;
  };

  // Opens the directory; `flags` are those of open(2). Create it with std::make_shared.
  DirectoryReader(Client& client, InodeId directory, int flags);
  // Call exactly once. A read whose caller gave up may outlive it.
  void close();

  void read(const CallPtr& call, Position position, Answer<Batch> answer);
  // Makes this client's changes of the entries durable. An error, once: one of them was lost.
  void sync(const CallPtr& call, Answer<Done> answer);
  // The value of its Losses::Mark, for another process that takes the handle over.
  uint64_t lossMark() const;
  void inheritLossMark(uint64_t earlier);

 private:
  Answer<Batch> againUnlessWhole(const CallPtr& call, Position position, Answer<Batch> answer);
  std::shared_ptr<PrefetchedListing> takePrefetch(Position position);
  void answerOrFetch(Position position, PrefetchedListing* arrived, const Answer<Batch>& answer);
  // These need mutex_.
  bool isPageValid(Listed listed) const;
  void fetch(Position position, const Answer<Batch>& answer);
  void prefetch();
  void request(const ListingPage& page, Answer<DirPage> answer);
  Status copyTo(DirectorySink& sink, Position position);
  bool copyDots(DirectorySink& sink, uint64_t cookie) const;
  Status copyNames(DirectorySink& sink, uint64_t cookie);
  void copyEntries(DirectorySink& sink, Position position) const;

  Client& client_;
  const InodePtr directory_;
  const int flags_;
  Losses::Mark losses_;
  std::mutex mutex_;
  ListingPage page_;
  std::shared_ptr<PrefetchedListing> next_;
  bool hasBegun_ = false;
  bool changing_ = false;  // the last prefetched page was stale when it was needed
  uint32_t nextEntries_ = ListingPage::kEntriesFirst;
};

}  // namespace trainfs::client::ops
