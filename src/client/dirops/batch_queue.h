// The changes that this client has made locally, until the MDS has them. Each MDT gets them in
// order, one batch at a time. Other requests wait here for the changes that they depend on.
// Thread-safe; nothing blocks, and callbacks run on the MDS thread without a lock.
#pragma once

#include <kj/function.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/dirops/change_clock.h"
#include "client/dirops/recorded_change.h"
#include "client/mds/mds_call.h"
#include "client/mds/mds_client.h"
#include "trainfs/protocol/batch.h"

namespace trainfs::client {

class BatchQueue {
 public:
  // Per MDT. Beyond it, callers take the synchronous path.
  static constexpr size_t kChangesMax = 8192;
  // How long a change that has no waiter stays here, so that others can join its batch.
  static constexpr std::chrono::milliseconds kGatherTime{25};
  // The same after a batch of at least kStreamChangesMin changes. Most of what a small batch costs
  // the MDS does not depend on its size.
  static constexpr std::chrono::milliseconds kStreamGatherTime{100};
  static constexpr size_t kStreamChangesMin = 8;

  // Runs the function on the MDS thread after the delay.
  using Later = std::function<void(std::chrono::milliseconds, std::function<void()>)>;
  using Next = kj::Function<void()>;
  enum class Pace : uint8_t { kGather, kAtOnce };

  // `records` may be null.
  BatchQueue(MdsInbox& inbox, MdsEvents& events, Later later, RecordFile* records = nullptr)
      : inbox_(inbox),
        events_(events),
        later_(std::move(later)),
        records_(records),
        lastRecorded_(RecordFile::firstNumber(records)) {}

  // Queues the changes of a predecessor, which are in order. Call it before anything else, and
  // before the MDS thread starts.
  void inherit(std::vector<RecordedChange> changes);
  // Returns the batches that the predecessor had in flight. They are resent in their old slots, so
  // the MDS thread has to call this before any other request takes a slot.
  using HoldSlot = std::function<MdsSlots::Slot(uint16_t mdt, uint16_t slot)>;
  std::vector<std::unique_ptr<MdsCall>> resumeBatches(const HoldSlot& holdSlot);
  // On the MDS thread, before any request of that session is sent.
  void noteSession(SessionId session);

  bool isFull(uint16_t mdt);
  bool isEmpty();
  // The queue counts as full until each suspend() has had its resume().
  void suspend() { ++suspensions_; }
  void resume() { --suspensions_; }
  bool isSuspended() const { return suspensions_ != 0; }
  // The changes that applications have made and the MDS has not acknowledged.
  bool hasMutations();
  std::vector<BatchedChange> mutations();
  std::string_view brokenInvariant();  // see client/invariants.h
  // Those with queued changes, except the ones that a queued change removes.
  std::vector<InodeId> changedDirectories();
  // `answer` may be empty. It gets a node only for a report.
  void add(BatchedChange change, Pace pace = Pace::kGather, Answer<Outcome> answer = nullptr);
  // Counts the batches that have failed, once the ledger has their changes.
  uint64_t failures() const { return failures_; }
  // For a change that must not outlive the loss of an earlier one. False: a batch has failed since
  // failures() returned `seen`, and nothing was queued.
  bool addUnlessFailed(BatchedChange change, uint64_t seen);

  // These run `next` when the changes that are queued now are durable or have failed: those of a
  // file or of a directory's entries, those of one entry or one MDT, or all. Without any it runs at
  // once. Every entry, even the empty name, also waits for the mkdir of its directory and for new
  // attributes in it.
  void afterInode(InodeId inode, Next next);
  void afterInodes(std::vector<InodeId> inodes, Next next);
  void afterEntry(InodeId directory, std::string_view name, Next next);
  void afterMdt(uint16_t mdt, Next next);
  void afterAll(Next next);
  // Runs `next` when the ledger has all changes that were lost with an earlier session.
  void afterLost(uint16_t mdt, Next next);

  // For a request that has not waited for a directory, but whose reply describes it. Take `mark`
  // before the request is sent.
  uint64_t mark() const { return settled_; }
  bool mayBeOutdated(InodeId directory, uint64_t mark);

  // The time for a local change.
  Time now(uint16_t mdt);
  void noteClock(uint16_t mdt, const ChangeClock::Reading& reading);

  // The session has ended. What is queued fails, and is never sent in the next one.
  void lose(uint16_t mdt);
  // The MDS thread has ended. Drops what waits; the queue counts as full from now on.
  void stop();

 private:
  class Call;
  using Clock = std::chrono::steady_clock;
  using Numbers = std::unordered_map<uint64_t, uint64_t>;

  struct Waiting {
    BatchedChange change;
    Answer<Outcome> answer;
    RecordedChange record;
  };
  struct Batch {
    uint64_t first = 0;  // the number of the first change
    std::vector<BatchedChange> changes;
    std::vector<Answer<Outcome>> answers;
    std::vector<RecordedChange> records;
  };
  struct Reply {
    int error = 0;
    bool retimed = false;
    std::vector<Result<Outcome>> reports = {};
  };
  // Changes are numbered from 1, in the order in which they are added.
  struct Lane {
    std::deque<Waiting> waiting;
    std::span<const BatchedChange> inFlight;  // its Batch owns them
    uint64_t lastMutation = 0;
    SessionId session;
    uint64_t added = 0, settled = 0, lost = 0, wanted = 0;  // each up to that number
    uint64_t lastCancelled = 0;
    Numbers inodes, entries, directories;  // their last unsettled change
    std::multimap<uint64_t, Next> waiters;
    size_t batchMax = kBatchChangesMax;
    std::chrono::milliseconds gatherTime = kGatherTime;
    bool sending = false, gathering = false, posted = false;
    bool isFailing = false;  // the batch in flight has failed, and the ledger may lack its changes
    ChangeClock clock;
  };

  static constexpr size_t kSettledSlots = 1024;

  static size_t slotOf(InodeId inode) { return inode.value % kSettledSlots; }
  void after(uint16_t mdt, Numbers Lane::* numbers, std::initializer_list<uint64_t> keys,
             Next next);
  void afterLanes(uint16_t firstMdt, Next next);
  void addLocked(BatchedChange change, Pace pace, Answer<Outcome> answer);
  static void append(Lane& lane, Waiting waiting);
  static Batch takeBatch(Lane& lane, size_t count);
  void schedule(uint16_t mdt, Lane& lane);  // mutex_ held
  SessionId sessionOf(uint16_t mdt);
  void sendNext(uint16_t mdt, bool Lane::* trigger);
  bool isLost(uint16_t mdt, const Batch& batch);
  void putBack(uint16_t mdt, Batch batch);
  Batch cancelDependents(uint16_t mdt);
  void settle(uint16_t mdt, Batch& batch, Reply reply);
  std::vector<Next> advance(uint16_t mdt, const Batch& batch, bool retimed);

  MdsInbox& inbox_;
  MdsEvents& events_;
  const Later later_;
  RecordFile* const records_;
  std::atomic<uint64_t> settled_{0};  // batches
  std::atomic<uint64_t> failures_{0};
  std::atomic<uint32_t> suspensions_{0};
  std::mutex mutex_;
  std::map<uint16_t, Lane> lanes_;
  std::array<uint64_t, kSettledSlots> settledAt_{};  // `settled_` after a directory's last change
  uint64_t lastRecorded_;
  bool stopped_ = false;
};

}  // namespace trainfs::client
