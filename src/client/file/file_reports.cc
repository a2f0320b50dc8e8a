// FileIo's dealings with the MDS about files being written: reports, fsync, open and close.
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "client/dirops/async_dirops.h"
#include "client/file/file_io.h"
#include "striping/layout.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::client {

namespace {

// How long other files and other clients wait for the OSTs of a file that has to be reported.
constexpr std::chrono::milliseconds kFlushTimeout{500};

// Runs `function` at the first call of any copy.
std::function<void()> onlyOnce(std::function<void()> function) {
  struct State {
    std::atomic_flag called;
    std::function<void()> function;
  };
  auto state = std::make_shared<State>();
  state->function = std::move(function);
  return [state] {
    if (!state->called.test_and_set()) std::exchange(state->function, nullptr)();
  };
}

Status takeLosses(Inode& inode, const Losses::Mark& mark) {
  std::lock_guard lock(inode.mutex);
  return inode.losses.take(mark);
}

}  // namespace

void FileIo::sendReport(const InodePtr& inode, bool stillWriting, Measured measured,
                        MdsClient::Urgency urgency, Answer<Done> answer) {
  ReportOp op;
  uint64_t upTo, taken;
  bool marked;
  Misplaced lost;  // with a session: then the file is not that long
  {
    std::lock_guard lock(inode->mutex);
    marked = inode->marked;
    inode->marked &= stillWriting;
    op = inode->report();
    if (!inode->held.empty()) lost = inode->held.front().lost;
    upTo = inode->unreported.changes;
    taken = inode->taken.bytes;
  }
  if (measured.usedBytes != 0) op.usedBytes = measured.usedBytes;
  if (op.usedBytes == 0) taken = 0;  // the MDS does not learn of it
  op.stillWriting = stillWriting;
  auto reported = [=, this, askedAt = inodes_.now(),
                   answer = std::move(answer)](Result<Outcome> outcome) {
    // A file that is gone has nothing to be reported any more.
    bool gone = isGone(outcome.errnoOrZero());
    if (!outcome && !gone) return answer(outcome.error());
    // First: between the two the file must not be as if nothing had been written.
    if (!gone && outcome->node) inodes_.takeChange(*inode, *outcome->node, askedAt);
    bool unknown;
    {
      std::lock_guard lock(inode->mutex);
      // With a writer it cannot be gone: the MDS does not know of this writer, and will not be
      // told the size.
      unknown = gone && marked && inode->writers != 0;
      if (unknown) inode->losses.add();
      inode->unreported.noteReported(upTo);
      inode->recordUnreported();
      if (outcome && outcome->node) {
        // takeChange() has ignored this reply, which may come from a leader whose clock is behind.
        if (outcome->node->attributes.ctime < inode->attributes.ctime) inode->known = false;
        // It does not count where others have set the size meanwhile.
        if (outcome->node->attributes.usedBytes == measured.usedBytes)
          inode->measured = std::max(inode->measured, measured.changes);
        noteRoom(*inode, outcome->node->room, taken);
      }
      // Not before: a server that starts anew is told of every writer whose last word it may
      // not have.
      if (!stillWriting) inode->toldWriting = false;
      if (gone || !outcome->node) {  // during a truncation the reply has no size
        inode->known = false;
        inode->changedAt = inodes_.tick();
      }
    }
    if (unknown) return answer(Errno(EIO));
    answer(Done{});
  };
  writeBack_.flush(inode, [=, this, op = std::move(op), reported = std::move(reported)]() mutable {
    if (lost && *lost) return reported(Errno(EIO));
    mds_.execute({}, std::move(op), std::move(reported), urgency);
  });
}

void FileIo::reportInTurn(const InodePtr& inode, Measured measured, bool always,
                          Answer<Done> answer) {
  inode->syncs->exclusive([=, this, answer = std::move(answer)](Pass pass) {
    bool any;
    {
      std::lock_guard lock(inode->mutex);
      any = inode->unreported.any();
    }
    if (!any && !always) return answer(Done{});
    sendReport(inode, true, measured, MdsClient::Urgency::kOrdinary,
               [answer, pass](Status status) { answer(status); });
  });
}

void FileIo::report(InodePtr inode, Answer<Done> answer) {
  reportInTurn(inode, {}, false, std::move(answer));
}

void FileIo::reportWithUse(const InodePtr& inode, bool always, Answer<Done> answer) {
  measure(inode, [=, this, answer = std::move(answer)](Measured measured) {
    reportInTurn(inode, measured, always, answer);
  });
}

void FileIo::reportForRoom(const InodePtr& inode, Answer<Done> answer) {
  auto ownersOf = [](Inode& file) {
    std::lock_guard lock(file.mutex);
    return QuotaRooms::ownersOf(file.attributes);
  };
  auto others = inodes_.unreported();
  std::erase_if(others, [&, owners = ownersOf(*inode)](const InodePtr& other) {
    return other == inode || ownersOf(*other) != owners || needsDownOst(*other);
  });
  auto left = std::make_shared<std::atomic<size_t>>(others.size() + 1);
  auto next = [=, this, answer = std::move(answer)](Status) {
    if (--*left == 0) reportWithUse(inode, true, answer);
  };
  for (auto& other : others) {
    auto once = onlyOnce([next] { next(Done{}); });
    alarms_.after(2 * kFlushTimeout, once);
    reportWithUse(other, false, [once](Status) { once(); });
  }
  next(Done{});
}

void FileIo::reportInPassing(const InodePtr& inode) {
  {
    std::lock_guard lock(inode->mutex);
    if (std::exchange(inode->reporting, true)) return;
  }
  report(inode, [inode](Status) {
    std::lock_guard lock(inode->mutex);
    inode->reporting = false;
  });
}

void FileIo::reportUrgently(InodePtr inode, Answer<Done> answer) {
  sendReport(inode, true, {}, MdsClient::Urgency::kUrgent, std::move(answer));
}

// The file stays marked as being written, so the MDS asks this client before others use its data.
void FileIo::reportForRecall(const InodePtr& inode, std::function<void()> done) {
  if (!writeBack_.isEmpty()) {
    if (writeBack_.isStuck(*inode)) return done();
    done = onlyOnce(std::move(done));
    alarms_.after(kFlushTimeout, [inode, done] {
      std::unique_lock lock(inode->mutex);
      const bool stuck = !inode->held.empty();
      lock.unlock();
      if (stuck) done();
    });
  }
  reportUrgently(inode, [done = std::move(done)](Status) { done(); });
}

void FileIo::exclusivelyReported(InodePtr inode, std::function<void(Status, Pass)> next) {
  exclusively(inode, [=, this](Pass pass) {
    report(inode, [next, pass](Status status) { next(status, pass); });
  });
}

// What a sync has to cover. mutex held.
UnsyncedObjects FileIo::takeUnsynced(Inode& inode) {
  UnsyncedObjects objects;
  objects.swap(inode.unsynced);
  std::erase_if(objects, [&](auto& entry) {  // the inode was forgotten, and the file moved since
    return inode.layout && entry.first.generation < inode.layout->generation;
  });
  if (inode.pastUnknown && inode.layout)
    for (auto& placed : striping::objectsOf(inode.id, *inode.layout, true))
      objects.emplace(placed.object, Unsynced{placed.chain});
  return objects;
}

// `verifiers`: those of the sync of `objects`. mutex held.
void FileIo::noteSynced(Inode& inode, const UnsyncedObjects& objects,
                        const Result<Verifiers>& verifiers) {
  if (verifiers) inode.pastUnknown = false;
  size_t i = 0;
  for (auto& [object, change] : objects) {
    bool known = change.verifier != 0;  // else it is one of the past
    // Of whose past nothing is known may be one of those that could not be remembered.
    uint64_t expected = known ? change.verifier : inodes_.forgotten().dropped(change.chain);
    if (!verifiers && known) {
      auto [at, added] = inode.unsynced.try_emplace(object, change);
      if (!added && at->second.verifier != change.verifier) inode.losses.add();
    } else if (verifiers && expected != 0 && expected != (*verifiers)[i]) {
      spdlog::error("file {:x}: object {}: the OSS lost data that was written but not yet synced",
                    inode.id.value, objectIdHex(object));
      inode.losses.add();
    }
    ++i;
  }
}

void FileIo::sync(InodePtr inode, Losses::Mark mark, Answer<Done> answer) {
  auto synced = [=, this](Status status, Pass pass) {
    reportSynced(inode, mark, status, [answer, pass](Status done) { answer(done); });
  };
  inode->writes.afterWriteBacks(PendingWrites::Stage::kVisible, [=, this] {
    writeBack_.flush(inode, [=, this] { syncObjects(inode, synced); });
  });
}

void FileIo::syncObjects(const InodePtr& inode, std::function<void(Status, Pass)> next) {
  inode->syncs->exclusive([=, this, next = std::move(next)](Pass pass) {
    UnsyncedObjects objects;
    std::shared_ptr<const Layout> layout;
    {
      std::lock_guard lock(inode->mutex);
      objects = takeUnsynced(*inode);
      layout = inode->layout;
    }
    std::vector<ObjectRef> refs;
    refs.reserve(objects.size());
    for (auto& [object, change] : objects) refs.push_back({object, change.chain});
    auto note = [=, this](Result<Verifiers> verifiers) {
      {
        std::lock_guard lock(inode->mutex);
        noteSynced(*inode, objects, verifiers);
      }
      next(verifiers ? Status(Done{}) : Status(verifiers.error()), pass);
    };
    if (refs.empty()) return note(Verifiers{});
    data_.sync(std::move(refs), [=, this](Result<Verifiers> verifiers) {
      if (!layout || (verifiers && std::ranges::count(*verifiers, 0) == 0)) return note(verifiers);
      // A mover syncs its copy before the old objects go.
      checkMoved(inode, layout, layout->isShared(), [=](Result<bool> moved) {
        if (moved && *moved) return next(Done{}, pass);
        note(verifiers);
      });
    });
  });
}

// The end of a sync: the MDS learns the size, and the handle what is lost.
void FileIo::reportSynced(const InodePtr& inode, Losses::Mark mark, Status synced,
                          Answer<Done> answer) {
  auto tell = [this, inode, mark = std::move(mark), answer = std::move(answer)](Status status) {
    mds_.afterLocalChanges(inode->id, [=] {
      auto whole = takeLosses(*inode, mark);
      answer(status ? whole : status);
    });
  };
  bool any;
  {
    std::lock_guard lock(inode->mutex);
    any = inode->unreported.any();
  }
  if (!synced || !any) return tell(synced);
  sendReport(inode, true, {}, MdsClient::Urgency::kOrdinary, tell);
}

// ---- handles ----

void FileIo::open(InodePtr inode, bool writing, Answer<Done> answer) {
  if (auto* dirops = mds_.asyncDirops()) dirops->hurry(inode->id);
  inodes_.addHandle(inode, writing);
  auto opened = [=, this](Status status) {
    if (!status) close(inode, writing);
    answer(status);
  };
  // After the handle is there: of it and a removal, one sees the other.
  bool mayNeedNobody = removals_ == 0;
  {
    std::lock_guard lock(inode->mutex);
    mayNeedNobody = mayNeedNobody && !writing && !inode->releasing && coherence_.mayCache() &&
                    (!inode->known || inode->kept);
  }
  if (!mayNeedNobody) return openInTurn(inode, writing, opened);
  // Reading needs no word of the MDS's where it asks before others change the file: it is told
  // then.
  attributes(inode, [=, this](Result<Inodes::Taken> taken) {
    if (!taken) return opened(taken.error());
    if (removals_ == 0 && isAlone(inode)) return needReadGrant(inode->id, opened);
    openInTurn(inode, writing, opened);
  });
}

// The grant proves the open to the MDS later, and a file must not open that cannot be read.
void FileIo::needReadGrant(InodeId id, const Answer<Done>& answer) {
  if (mayRead(id)) return answer(Done{});
  inodes_.grants()->fetch(id, [=, this](Status fetched) {
    answer(fetched && !mayRead(id) ? Errno(EACCES) : fetched);
  });
}

// Writers: after the last report of an earlier one, which says that nobody writes any more. That is
// the only report that says so, and the only one that is sent under exclusive access.
void FileIo::openInTurn(const InodePtr& inode, bool writing, Answer<Done> answer) {
  answer = orAgain(inode, answer, [=, this] { openInTurn(inode, writing, answer); });
  auto tell = [=, this](Pass pass) {
    OpenFile file{inode->id, writing};
    {
      std::unique_lock lock(inode->mutex);
      file.executing = !writing && inode->executors != 0;
      if (writing && inode->marked && inode->isLent() && coherence_.mayCache()) {
        lock.unlock();
        return answer(Done{});
      }
    }
    auto askedAt = inodes_.now();
    mds_.open(file, [=, this, pass = pass](Result<Node> node) {
      if (node.errnoOrZero() == EINPROGRESS) return answer(node.error());  // nobody was told
      {
        std::lock_guard lock(inode->mutex);
        inode->toldOpen = true;
        inode->toldWriting |= writing;
      }
      if (!node) return answer(node.error());
      inodes_.take(*inode, *node, askedAt);
      if (writing && node->shared) inodes_.tellGrowth(*inode);
      std::unique_lock lock(inode->mutex);
      inode->marked |= writing;
      // If a recall has overtaken the reply, writes must still be timed after the recorded mtime.
      if (writing && !inode->known && node->attributes.ctime >= inode->attributes.ctime) {
        inode->attributes.mtime = node->attributes.mtime;
        inode->attributes.ctime = node->attributes.ctime;
      }
      if (writing) noteRoom(*inode, node->room);
      if (!inode->unreported.any())
        inode->grownInOrder = inode->attributes.usedBytes >= inode->attributes.sizeBytes;
      lock.unlock();
      answer(Done{});
    });
  };
  if (writing)
    inode->access->exclusive(tell);
  else
    inode->access->shared(tell);
}

void FileIo::flush(InodePtr inode, bool writing, Losses::Mark mark, Answer<Done> answer) {
  auto flushed = [=, this, answer = std::move(answer)] {
    auto whole = takeLosses(*inode, mark);
    std::unique_lock lock(inode->mutex);
    const bool watched = inode->watched;
    lock.unlock();
    if (!whole || !writing || (isAlone(inode) && !watched)) return answer(whole);
    report(inode, answer);
  };
  inode->writes.afterWriteBacks(PendingWrites::Stage::kVisible,
                                [=, this] { writeBack_.flush(inode, flushed); });
}

// The last report has to cover the write-backs that were answered early.
void FileIo::close(InodePtr inode, bool writing) {
  if (!writing) return closeNow(inode, false);
  inode->writes.afterWriteBacks(PendingWrites::Stage::kStored,
                                [=, this] { closeNow(inode, true); });
}

void FileIo::closeNow(const InodePtr& inode, bool writing) {
  auto left = inodes_.dropHandle(inode, writing);
  // Without the last report the MDS recovers the size, which changes the file's times. So a planned
  // restart waits for it.
  auto record = shareRecord(left.lastWriter ? inode->records : nullptr,
                            ChangeRecord{inode->id, ChangeRecord::Stage::kClosing});
  auto report = [=, this] {
    inode->access->exclusive([=, this](Pass pass) {
      reportLast(inode, std::make_shared<std::pair<Pass, Pass>>(record, std::move(pass)));
    });
  };
  if (left.lastWriter && isAlone(inode) && !Inodes::isUnlinked(*inode))
    mds_.soon(report);
  else if (left.lastWriter)
    report();
  else if (left.last)
    releaseInTurn(inode);
}

// After the last report, which may not have got in line yet: the release takes away what that one
// needs.
void FileIo::releaseInTurn(const InodePtr& inode) {
  {
    std::lock_guard lock(inode->mutex);
    if (inode->handles != 0 || !(inode->toldOpen || inode->orphan)) return;
  }
  inode->access->exclusive([=, this](Pass pass) { reportLast(inode, std::move(pass)); });
}

void FileIo::reportLast(const InodePtr& inode, Pass pass) {
  if (staysOpenForLateChanges(inode)) return;
  bool report;
  {
    std::lock_guard lock(inode->mutex);
    if (inode->writers != 0) return;  // opened again meanwhile
    // With nothing to say, the release says that nobody writes any more; but that waits for the
    // readers. Each fsync has told the size; what a file with holes takes only this one does.
    report = inode->unreported.any() ||
             (inode->toldWriting && (inode->handles != 0 || inode->isUnmeasured()));
  }
  if (!report) return releaseIfClosed(inode, std::move(pass));
  measure(inode, [=, this](Measured measured) {
    // One report after another: with the last one the right to send any is gone.
    inode->syncs->exclusive([=, this](Pass syncPass) {
      sendReport(inode, false, measured, MdsClient::Urgency::kOrdinary, [=, this](Status status) {
        (void)syncPass;
        if (!status) {
          std::lock_guard lock(inode->mutex);
          inode->losses.add();
        }
        releaseIfClosed(inode, pass);
      });
    });
  });
}

// From the size where no hole can be, else from the OSTs.
void FileIo::measure(const InodePtr& inode, std::function<void(Measured)> next) {
  std::vector<ObjectRef> refs;
  Measured measured;
  {
    std::lock_guard lock(inode->mutex);
    measured.changes = inode->unreported.changes;
    if (inode->grownInOrder || !inode->layout) {
      measured.usedBytes = roundUpToAllocation(inode->present().sizeBytes);
    } else {
      auto onMdt = striping::bytesOnMdt(*inode->layout, {0, inode->present().sizeBytes});
      measured.usedBytes = roundUpToAllocation(onMdt);
      for (auto& placed : striping::objectsOf(inode->id, *inode->layout, true))
        refs.push_back({placed.object, placed.chain});
    }
  }
  if (refs.empty()) return next(measured);
  auto asked = [measured, next = std::move(next)](Result<std::vector<ObjectFigures>> figures) {
    // One that is missing may belong to a layout that has just been replaced.
    if (!figures || !std::ranges::all_of(*figures, &ObjectFigures::exists)) return next({});
    auto sum = measured;
    for (auto& figure : *figures) sum.usedBytes += figure.usedBytes;
    // Objects without any data take something, too.
    sum.usedBytes = std::max(sum.usedBytes, kAllocationBytes);
    next(sum);
  };
  writeBack_.flush(inode, [=, this] { data_.stat(refs, asked); });
}

void FileIo::noteUnlinked(const InodePtr& inode) {
  {
    std::lock_guard lock(inode->mutex);
    if (inode->attributes.links != 0) return;
    inode->orphan = true;
  }
  releaseInTurn(inode);  // it may have been closed while the unlink was under way
}

void FileIo::noteReplaced(InodeId id) {
  auto inode = inodes_.find(id);
  if (!inode) return;
  {
    std::lock_guard lock(inode->mutex);
    inode->orphan = true;
    inode->known = false;
    inode->changedAt = inodes_.tick();
  }
  releaseInTurn(inode);
}

void FileIo::loseUnreported(uint16_t mdt) {
  size_t lost = 0;
  for (auto& inode : inodes_.all()) {
    if (inode->id.birthMdt() != mdt) continue;
    writeBack_.flush(inode, [] {});  // nothing of it is sent, and its memory is free
    std::lock_guard lock(inode->mutex);
    inode->orphan = false;
    rooms_.drop(inode->taken);
    auto& unreported = inode->unreported;
    if (!unreported.any()) continue;
    inode->losses.add();
    unreported = {.changes = unreported.changes, .reported = unreported.changes};
    inode->recordUnreported();
    ++lost;
  }
  if (lost != 0)
    spdlog::error(
        "the session ended with unreported changes to {} files; their next fsync or close returns "
        "EIO",
        lost);
}

// Tells the MDS that no handle is left, if it was told of one or keeps the unlinked file for this
// client. Under exclusive access until it is answered, so that it cannot undo the next open.
void FileIo::releaseIfClosed(const InodePtr& inode, Pass pass) {
  {
    std::lock_guard lock(inode->mutex);
    if (inode->handles != 0 || !(inode->toldOpen || inode->orphan)) return;
    inode->toldOpen = inode->toldWriting = inode->marked = inode->orphan = false;
    inode->watched = inode->createdLocally = false;
    inode->tellsGrowthSince = 0;
    inode->releasing = true;
    rooms_.drop(inode->taken);
  }
  // Whoever has opened it meanwhile waits for the pass, and tells then.
  mds_.release(inode->id, [this, inode, pass](Status) {
    // An unlinked file goes now, and the MDS recalls nothing of it: somebody may still be about to
    // open it who has looked it up before.
    if (inodes_.isUnlinked(*inode)) inodes_.forgetRemoved(inode->id);
    std::lock_guard lock(inode->mutex);
    inode->toldOpen = inode->toldWriting = inode->releasing = false;
    if (inode->handles == 0) inode->grantPin.reset();
  });
}

}  // namespace trainfs::client
