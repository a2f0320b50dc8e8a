// The client's side of asynchronous directory operations: the directories that it holds, and the
// inode numbers that are reserved for them. It decides when to ask for a hold and when to return
// it. Owned by MdsClient. Thread-safe; nothing blocks. See docs/design/async-dirops.md.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <vector>

#include "client/dirops/batch_queue.h"
#include "client/dirops/hold_request.h"

namespace trainfs::client {

class AsyncDirops {
 public:
  // The client asks for a hold at this many creates and unlinks, none more than kIdleTime apart.
  static constexpr uint32_t kStreak = 4;
  static constexpr std::chrono::milliseconds kIdleTime{1000};
  // After a refusal or a recall.
  static constexpr std::chrono::milliseconds kPause{2000};
  // Older layouts may ignore new quota limits, pool changes and full OSTs.
  static constexpr std::chrono::milliseconds kGrantAgeMax{5000};
  // Held or watched.
  static constexpr size_t kDirectoriesMax = 4096;
  // For this long after an rmdir, a directory that is opened is expected to be removed too.
  static constexpr std::chrono::milliseconds kRemovalTime{200};
  // With queued renames, a hold lasts this long without a change while its parent is in use.
  static constexpr std::chrono::milliseconds kIdleTimeInTree{30'000};

  // Files whose two names the client keeps track of.
  static constexpr size_t kLinkedFilesMax = 65'536;

  // Without any, it only finishes the work of a predecessor.
  struct Switches {
    bool asyncDirops = false;
    std::function<bool()> writesBehind, queuesRenames;  // must take no lock
  };

  // It queues the changes that a predecessor has left in `records`, which may be null, and then the
  // end of its holds.
  AsyncDirops(MdsInbox& inbox, MdsEvents& events, const BatchQueue::Later& later, Switches switches,
              RecordFile* records = nullptr);

  bool writesBehind() const { return switches_.writesBehind(); }
  bool queuesRenames() const { return writesBehind() && switches_.queuesRenames(); }
  bool isOn() const { return switches_.asyncDirops || writesBehind(); }
  BatchQueue& queue() { return queue_; }
  std::string_view brokenInvariant();  // see client/invariants.h

  // Identifies the present hold of a directory; 0: there is none. Take it before reading the caches
  // that a local change relies on.
  using Ticket = uint64_t;
  // With `allKinds`, the hold must admit the changes of write-behind.
  Ticket ticketFor(InodeId directory, bool allKinds = false);

  // These queue the change, and fill in its time and the inode of a create. Nothing: the caller has
  // to take the synchronous path.
  struct Created {
    InodeId inode;
    std::shared_ptr<const Layout> layout;
    Time time;
    uint64_t room = UINT64_MAX;  // see Node::room; it may be some seconds old
  };
  std::optional<Created> create(Ticket ticket, BatchedChange change,
                                const std::function<bool(const Layout&)>& isUsable);
  // `failures` is that of the queue, from before the caller has read the entry.
  std::optional<Time> unlink(Ticket ticket, uint64_t failures, BatchedChange change);

  std::optional<Time> rmdir(Ticket ticket, Ticket ofVictim, BatchedChange change);
  // What new attributes change, apart from times.
  enum class Rights : uint8_t {
    kSame,
    kOther,
    kOtherGroup,  // new files in the directory may also get another group afterwards
  };
  // The change is not dated before `change.time`.
  std::optional<Time> setAttributes(Ticket ticket, BatchedChange change, Rights rights);

  // For a change that keeps its inode. `failures`: see BatchQueue::addUnlessFailed().
  struct RenameTickets {
    Ticket ticket = 0, ofOther = 0;
    uint64_t failures = 0;
  };
  std::optional<Time> rename(const RenameTickets& tickets, BatchedChange change);
  // Where the other name of a file is, if the present holds cover both. Otherwise kNoInode.
  InodeId otherDirectoryOf(InodeId file, InodeId directory);

  // An entry is about to be added or removed, and may have to take the synchronous path. `creator`
  // is null unless the change needs an inode number. `parent` may be kNoInode.
  void noteUse(InodeId directory, InodeId parent, const Identity* creator);
  // Runs `next` once no request is in flight whose reply the next local change there needs.
  void afterRequest(InodeId directory, bool needsNumber, std::function<void()> next);
  // The MDS has made the directory for this client, so its first use asks for the hold.
  void noteMade(InodeId directory);
  void noteRmdir() { lastRmdirAt_ = Clock::now(); }
  bool isRemovingTree() const { return Clock::now() - lastRmdirAt_.load() < kRemovalTime; }
  // Asks for the hold at once, if the client has just worked in the parent. That is a guess, so it
  // costs no other client its delegation.
  void expectRemoval(InodeId directory, InodeId parent);

  // These queue the request if the file was created under the present hold, so that no other client
  // knows it. False: they have not taken `answer`.
  bool report(const ReportOp& op, Answer<Outcome>& answer);
  bool release(InodeId file, Answer<Done>& answer);
  // A caller is about to wait for the file's last report or release, so they do not gather.
  void hurry(InodeId file);
  // Other clients may learn of the file, or of files of the directory, by another path.
  void expose(InodeId inode);

  void recalled(InodeId directory);
  // The session has ended, and its holds with it.
  void lose(uint16_t mdt);
  // Returns all holds, and takes none for that long.
  void suspend(std::chrono::milliseconds duration);
  // Returns all holds and takes no more. Runs `done` when the queue is empty.
  void close(std::function<void()> done);

 private:
  using Clock = std::chrono::steady_clock;

  enum class State : uint8_t {
    kWatched,    // not held; counts towards a streak
    kAsked,      // the first request is in flight
    kHeld,       // a request for more numbers may be in flight
    kUnwanted,   // to be returned when the request in flight has its reply
    kReturning,  // its end is in the queue
  };
  using Waiters = std::vector<std::function<void()>>;
  struct Owner {
    uint32_t uid = 0, gid = 0;
    bool operator==(const Owner&) const = default;
  };
  struct Directory {
    State state = State::kWatched;
    bool asking = false;
    bool isGuess = false;  // the request in flight is for changes that may never come
    uint32_t streak = 0;
    Ticket ticket = 0;
    uint64_t filesTag = 0;  // see Home
    Clock::time_point usedAt = Clock::now(), pausedUntil, grantedAt;
    std::optional<Owner> owner;  // the MDS has checked the quotas of this one
    std::deque<NumberGrant> grants;
    uint32_t numbersLeft = 0, lastAsked = 0;
    bool allKinds = false, withRenames = false;
    bool isNew = false;  // made locally under this hold, so no other client has looked it up
    InodeId parent;      // if known; it counts as used whenever this one is
    // A new directory uses the numbers of an ancestor, for as long as that has the same hold.
    InodeId lender;
    Ticket lenderTicket = 0;
    std::weak_ptr<Waiters> waiters;  // the request in flight owns them, and may drop them
    Recorded<HoldRecord> record;     // from the first request until the hold has ended
  };
  // Where a file has a name. It counts while the directory has the same tag.
  struct Home {
    InodeId directory;
    uint64_t tag = 0;
  };
  // Created here and not released.
  struct File {
    Home home;
    bool awaited = false;
  };

  // These need mutex_.
  Directory* heldBy(Ticket ticket, InodeId id);
  bool isPrivate(const Home& home) const;
  void noteRenamed(BatchedChange::Kind kind, InodeId file, const Home& home, const Home& other);
  std::optional<BatchQueue::Pace> paceOf(InodeId file);  // nothing: others may know the file
  using Entry = std::pair<const InodeId, Directory>;
  Entry& numbersFor(Entry& entry);  // its lender, or itself
  void markUsed(Directory& directory);
  void holdMade(InodeId id, InodeId parent, const Entry& lender);
  size_t holdsMax() const;
  bool makeRoomForHold();
  bool isIdle(const Directory& directory, Clock::time_point now) const;
  Directory& watch(InodeId id);
  void beginHold(InodeId id, Directory& directory);
  void ask(InodeId id, Directory& directory);
  void giveBack(InodeId id, Directory& directory, Clock::duration pause = {},
                BatchQueue::Pace pace = BatchQueue::Pace::kAtOnce);
  void reset(Directory& directory);
  void takeGrant(InodeId id, Directory& directory, Result<NumberGrant> grant);

  void granted(InodeId id, Result<NumberGrant> grant, Waiters& waiters);
  void tick();

  MdsInbox& inbox_;
  const BatchQueue::Later later_;
  const Switches switches_;
  RecordFile* const records_;
  std::atomic<Clock::time_point> lastRmdirAt_{};
  BatchQueue queue_;
  std::mutex mutex_;  // before that of the queue
  std::unordered_map<InodeId, Directory> directories_;
  std::unordered_map<InodeId, File> files_;
  std::unordered_map<InodeId, std::array<Home, 2>> linked_;  // by a queued link
  size_t active_ = 0;  // directories that are more than watched
  uint64_t tags_ = 0;
  Clock::time_point suspendedUntil_;
  bool ticking_ = false, closed_ = false, warned_ = false;
  bool hasNewMdss_ = false;  // a grant has shown that all of them support kLevelSmallFiles
};

}  // namespace trainfs::client
