#include "client/file/io/file_changes.h"

#include <algorithm>
#include <utility>

#include "client/dirops/async_dirops.h"
#include "striping/layout.h"

namespace trainfs::client {
namespace {

// Each holds a request slot for as long as an OST hangs.
constexpr uint32_t kCutsMax = 128;

// Sets Inode::truncating until the answer. The caller has exclusive access.
Answer<Inodes::Taken> whileTruncating(const InodePtr& inode, Answer<Inodes::Taken> answer) {
  const MutexLock lock(inode->mutex);
  inode->truncating = true;
  return [inode, answer = std::move(answer)](Result<Inodes::Taken> taken) {
    {
      const MutexLock again(inode->mutex);
      inode->truncating = false;
      if (!taken) inode->known = false;  // a part of it may have happened
    }
    answer(taken);
  };
}

bool isSharedUpTo(Inode& inode, uint64_t sizeBytes) {
  const MutexLock lock(inode.mutex);
  return inode.layout && inode.layout->isShared() && sizeBytes <= inode.present().sizeBytes;
}

}  // namespace

// The reply to a change lacks the size if another client has set attributes since one of this
// client's writes was sent.
Answer<Inodes::Taken> FileChanges::withSize(const InodePtr& inode, Answer<Inodes::Taken> answer) {
  return [=, this](Result<Inodes::Taken> taken) {
    if (!taken || taken->current || taken->estimated) return answer(taken);
    attributes_.getOrEstimate(
        inode, [=](Result<Inodes::Taken> newest) { answer(newest ? newest : taken); });
  };
}

void FileChanges::setAttributes(InodePtr inode, Identity identity, SetAttrOp op,
                                Answer<Inodes::Taken> answer, std::function<bool()> isUnwanted) {
  answer = withSize(inode, std::move(answer));
  if ((op.mask & (kSetSizeOrMtime | kSetFlags)) == 0)
    return setAttributesNow(inode, identity, op, std::move(answer));
  answer = layouts_.orAgain(inode, answer,
                            [=, this] { setAttributes(inode, identity, op, answer, isUnwanted); });
  if (auto* dirops = io_.mds.asyncDirops()) dirops->hurry(inode->id);
  // Alone on the inode: no write across a new size or new flags, and no report under way.
  exclusively(inode, [=, this, answer = std::move(answer)](Pass pass) {
    auto set = [=, this](Result<Inodes::Taken> taken) {
      if (!taken) return answer(taken.error());
      inode->syncs->exclusive([=, this](Pass syncPass) {
        auto finish = [answer, pass, syncPass](Result<Inodes::Taken> set) { answer(set); };
        io_.writeBack.flush(inode, [=, this] {
          if (isUnwanted && isUnwanted()) return finish(Errno(EINTR));
          setAttributesNow(inode, identity, op, finish);
        });
      });
    };
    if (op.mask & kSetSize) return attributes_.get(inode, set);
    set(Inodes::Taken{});
  });
}

void FileChanges::setAttributesNow(const InodePtr& inode, const Identity& identity, SetAttrOp op,
                                   Answer<Inodes::Taken> answer) {
  if ((op.mask & (kSetSize | kGrowSize)) && op.sizeBytes != 0 && seemsReleased(*inode))
    return answer(Errno(kFileIsReleased));
  if (op.mask & (kSetSize | kGrowSize)) cutIfNeeded(*inode, op);
  const bool cuts = (op.mask & kCutObjects) != 0;
  if (cuts && (op.mask & kSetSize) && (cuts_ >= kCutsMax || io_.needsDownOst(*inode)))
    return answer(Errno(EHOSTDOWN));
  cuts_ += cuts;
  if (op.mask & (kSetSize | kGrowSize)) answer = whileTruncating(inode, std::move(answer));
  io_.mds.execute(
      identity, op,
      [=, this, askedAt = io_.inodes.now(), answer = std::move(answer)](Result<Outcome> outcome) {
        cuts_ -= cuts;
        if (outcome.errnoOrZero() == kObjectsAreShared || outcome.errnoOrZero() == kFileIsReleased)
          return answer(outcome.error());
        if (!outcome) {
          const MutexLock lock(inode->mutex);
          inode->cutUnknown |= (op.mask & kCutObjects) != 0;
        }
        if (!outcome) return answer(outcome.error());
        if (!outcome->node) return answer(Errno(ESTALE));
        if (op.mask & (kSetSizeOrMtime | kGrowSize)) {
          // The MDS's values count from here on. Only the new objects remain to be reported.
          const MutexLock lock(inode->mutex);
          if (op.mask & kSetSizeOrMtime)
            inode->unreported.noteSet(op.mask & kSetSize, outcome->node->attributes.settings);
          else  // growth is not counted, so a higher count is another client's
            inode->unreported.mtime = {};
          if (op.mask & (kSetSize | kGrowSize)) inode->unsynced.noteResized();
          if ((op.mask & kSetSize) && op.sizeBytes == 0 && !io_.inodes.lossLedger().isEmpty())
            io_.inodes.lossLedger().noteEmptied(inode->id);
        }
        if (op.mask & (kSetAtime | kSetAtimeNow)) {
          const MutexLock lock(inode->mutex);
          inode->lastRead.at.reset();
        }
        answer(io_.inodes.takeChange(*inode, *outcome->node, askedAt));
      });
}

// Objects that reach beyond the new size are truncated first. Growing truncates nothing, unless a
// failed write may have left bytes beyond the present end.
void FileChanges::cutIfNeeded(Inode& inode, SetAttrOp& op) {
  const MutexLock lock(inode.mutex);
  uint64_t present = inode.present().sizeBytes;
  inode.allocation.noteSeek(op.sizeBytes, present);
  if (!inode.layout || (op.sizeBytes >= present && !inode.unsynced.hasStrayBytes())) return;
  if ((op.mask & kGrowSize) && op.sizeBytes < present) return;  // another client has extended it
  op.keepBytes = std::min(op.sizeBytes, present);
  bool alone = io_.coherence.mayCache() && inode.isLent() && !inode.unsynced.hasStrayBytes();
  auto objects = striping::objectsOf(inode.id, *inode.layout, alone);
  auto reachesBeyond = [&](const striping::PlacedObject& placed) {
    auto size = [&](uint64_t fileBytes) {
      return striping::objectSize(*inode.layout, placed.object.component, placed.object.stripe,
                                  fileBytes);
    };
    return !alone || size(op.keepBytes) < size(present);
  };
  // A released file may have been restored since.
  if (inode.isReleased() || std::ranges::any_of(objects, reachesBeyond)) op.mask |= kCutObjects;
}

void FileChanges::punch(InodePtr inode, FileRange range, bool extend, Answer<Done> answer) {
  answer = layouts_.orAgain(inode, answer, [=, this] { punch(inode, range, extend, answer); });
  exclusively(inode, [=, this, answer = std::move(answer)](Pass pass) {
    attributes_.get(inode, [=, this](Result<Inodes::Taken> taken) {
      if (!taken) return answer(taken.error());
      auto finish = [answer, pass](Status status) { answer(status); };
      if (!extend) return punchNow(inode, range, finish);
      extendNow(inode, range.endBytes(), [=, this](Status extended) {
        if (!extended) return finish(extended);
        punchNow(inode, range, finish);
      });
    });
  });
}

void FileChanges::punchNow(const InodePtr& inode, FileRange range, Answer<Done> answer) {
  bool cutUnknown;
  {
    const MutexLock lock(inode->mutex);
    cutUnknown = inode->cutUnknown;
  }
  if (cutUnknown)
    return writes_.whenCutIsKnown(inode, [=, this, answer = std::move(answer)](Status known) {
      if (!known) return answer(known);
      punchNow(inode, range, answer);
    });
  writes_.zeroOnMdt(inode, range, [=, this, answer = std::move(answer)](Status zeroed) {
    if (!zeroed) return answer(zeroed);
    io_.writeBack.flush(inode, [=, this] { punchObjects(inode, range, answer); });
  });
}

void FileChanges::punchObjects(const InodePtr& inode, FileRange range, Answer<Done> answer) {
  std::vector<ObjectExtent> extents;
  bool placed;
  bool isShared = false, isReleased = false;
  const auto whenEvicted = layouts_.evicted(inode->id.birthMdt());
  LayoutGuard::Ticket ticket;
  {
    const MutexLock lock(inode->mutex);
    ticket = inode->layoutGuard.admit();
    uint64_t size = inode->present().sizeBytes;
    placed = inode->layout != nullptr;
    isReleased = inode->isReleased();
    if (placed && !isReleased && range.offsetBytes < size) {
      FileRange inside{range.offsetBytes,
                       std::min(range.lengthBytes, roundUpToAllocation(size) - range.offsetBytes)};
      extents = striping::objectRanges(inode->id, *inode->layout, inside, true);
      isShared = inode->layout->isShared() && !extents.empty();
    }
    inode->allocation.noteHole();
  }
  if (!placed) return answer(Errno(EIO));
  if (isReleased) return answer(Errno(kFileIsReleased));
  if (!ticket || isShared) {
    auto again = [=, this](Status ready) {
      if (!ready) return answer(ready);
      punchObjects(inode, range, answer);
    };
    if (!std::exchange(ticket, nullptr)) return layouts_.confirmLayout(inode, again);
    return layouts_.unshare(inode, again);
  }
  std::vector<ObjectRef> objects;
  for (auto& extent : extents) objects.push_back({extent.object, extent.chain});
  auto punched = [=, this, ticket = std::move(ticket)](Result<Verifiers> verifiers) {
    {
      const MutexLock lock(inode->mutex);
      if (!verifiers) inode->unsynced.noteFailure();
      for (size_t i = 0; verifiers && i < objects.size(); ++i)
        inode->noteUnsynced(objects[i], (*verifiers)[i]);
    }
    if (!verifiers) {
      if (*whenEvicted && !io_.data.isRemoved(inode->id)) return punchObjects(inode, range, answer);
      writes_.noteMaybeModified(inode);
      return answer(verifiers.error());
    }
    writes_.noteModified(inode);
    reports_.tellPages(inode, answer);
  };
  if (extents.empty()) return punched(Verifiers{});
  io_.data.punchUnless(whenEvicted, std::move(extents), punched);
}

void FileChanges::extend(InodePtr inode, uint64_t sizeBytes, Answer<Done> answer) {
  answer = layouts_.orAgain(inode, answer, [=, this] { extend(inode, sizeBytes, answer); });
  inode->access->exclusive([=, this, answer = std::move(answer)](Pass pass) {
    attributes_.get(inode, [=, this](Result<Inodes::Taken> taken) {
      if (!taken) return answer(taken.error());
      if (seemsReleased(*inode)) return answer(Errno(kFileIsReleased));
      // The report of a new mtime counts as a write, and would make a bucket's clean file dirty.
      if (isSharedUpTo(*inode, sizeBytes)) return answer(Done{});
      extendNow(inode, sizeBytes, [=, this](Status status) {
        (void)pass;
        if (status)
          writes_.noteModified(inode);  // as local file systems do, also if it was long enough
        answer(status);
      });
    });
  });
}

// No object records the new size, so the MDS must know it before the caller does. It needs
// exclusive access.
void FileChanges::extendNow(const InodePtr& inode, uint64_t sizeBytes, Answer<Done> answer) {
  bool grows;
  {
    const MutexLock lock(inode->mutex);
    grows = sizeBytes > inode->present().sizeBytes;
    if (grows) inode->allocation.noteHole();
  }
  if (!grows) return answer(Done{});  // not under the lock: what comes next takes it
  inode->syncs->exclusive([=, this, answer = std::move(answer)](Pass pass) {
    SetAttrOp op{.inode = inode->id, .mask = kGrowSize, .sizeBytes = sizeBytes};
    auto finish = [answer, pass](Result<Inodes::Taken> set) {
      answer(set ? Status(Done{}) : Status(set.error()));
    };
    io_.writeBack.flush(inode, [=, this] { setAttributesNow(inode, {}, op, finish); });
  });
}

}  // namespace trainfs::client
