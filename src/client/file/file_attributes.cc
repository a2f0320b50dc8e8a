// FileIo's attributes: asked for, and set, with the size among them.
#include <sys/stat.h>

#include <algorithm>

#include "client/dirops/async_dirops.h"
#include "client/file/file_io.h"
#include "striping/layout.h"

namespace trainfs::client {

namespace {

// Each is needed only if others have set the size meanwhile; who sets it all the time is not waited
// for.
constexpr uint32_t kReportsPerQuestion = 3;

// Each holds a request slot for as long as an OST hangs.
constexpr uint32_t kCutsMax = 128;

// Sets Inode::truncating until the answer. The caller has exclusive access.
Answer<Inodes::Taken> whileTruncating(const InodePtr& inode, Answer<Inodes::Taken> answer) {
  const std::lock_guard lock(inode->mutex);
  inode->truncating = true;
  return [inode, answer = std::move(answer)](Result<Inodes::Taken> taken) {
    {
      const std::lock_guard again(inode->mutex);
      inode->truncating = false;
      if (!taken) inode->known = false;  // a part of it may have happened
    }
    answer(std::move(taken));
  };
}

}  // namespace

void FileIo::attributes(InodePtr inode, Answer<Inodes::Taken> answer) {
  askAttributes(inode, false, kReportsPerQuestion, std::move(answer));
}

void FileIo::attributesOrEstimate(InodePtr inode, Answer<Inodes::Taken> answer) {
  askAttributes(inode, true, kReportsPerQuestion, std::move(answer));
}

void FileIo::attributesForStat(InodePtr inode, Answer<Inodes::Taken> answer) {
  attributesOrEstimate(inode, [inode, answer = std::move(answer)](Result<Inodes::Taken> taken) {
    if (!isGone(taken.errnoOrZero())) return answer(std::move(taken));
    Inodes::Taken last;
    {
      std::lock_guard lock(inode->mutex);
      // An open file that is gone was lost, with what was written into it.
      bool lost = S_ISREG(inode->attributes.mode) && inode->handles != 0;
      if (!lost) last.attributes = inode->attributes;
    }
    if (last.attributes.mode == 0) return answer(std::move(taken));
    last.attributes.links = 0;
    answer(last);
  });
}

// What others have overtaken is reported first: with that the MDS knows that it has to ask the
// objects.
void FileIo::askAttributes(const InodePtr& inode, bool mayEstimate, uint32_t reportsLeft,
                           Answer<Inodes::Taken> answer) {
  bool overtaken;
  {
    std::unique_lock lock(inode->mutex);
    overtaken = reportsLeft != 0 && inode->overtaken();
    if (inode->hasValidSize() && coherence_.mayCache()) {
      Inodes::Taken taken{inode->present(), true, inode->changedAt};
      lock.unlock();
      return answer(taken);
    }
  }
  // The report could be queued behind an fsync or a flush.
  if (overtaken && mayEstimate && needsDownOst(*inode)) {
    reportsLeft = 0;
  } else if (overtaken) {
    return report(inode, [=, this, answer = std::move(answer)](Status reported) {
      if (!reported) return answer(reported.error());
      askAttributes(inode, mayEstimate, reportsLeft - 1, answer);
    });
  }
  auto askedAt = inodes_.now();
  auto replied = [=, this, answer = std::move(answer)](Result<Node> node) {
    if (!node) return answer(node.error());
    auto taken = inodes_.take(*inode, *node, askedAt);
    bool again;
    {
      std::lock_guard lock(inode->mutex);
      again = reportsLeft != 0 && inode->overtaken();
    }
    if (again) return askAttributes(inode, mayEstimate, reportsLeft, answer);
    answer(taken);
  };
  if (mayEstimate) return mds_.getattrOrEstimate(inode->id, std::move(replied));
  mds_.getattr(inode->id, std::move(replied));
}

// The answer to a change cannot say how long the file is when others have set something since some
// of what was written here was sent.
Answer<Inodes::Taken> FileIo::withSize(const InodePtr& inode, Answer<Inodes::Taken> answer) {
  return [=, this](Result<Inodes::Taken> taken) {
    if (!taken || taken->current || taken->estimated) return answer(std::move(taken));
    attributesOrEstimate(inode,
                         [=](Result<Inodes::Taken> newest) { answer(newest ? newest : taken); });
  };
}

void FileIo::setAttributes(InodePtr inode, Identity identity, SetAttrOp op,
                           Answer<Inodes::Taken> answer, std::function<bool()> isUnwanted) {
  answer = withSize(inode, std::move(answer));
  if ((op.mask & (kSetSizeOrMtime | kSetFlags)) == 0)
    return setAttributesNow(inode, std::move(identity), op, std::move(answer));
  answer = orAgain(inode, answer, [=, this] { setAttributes(inode, identity, op, answer, isUnwanted); });
  if (auto* dirops = mds_.asyncDirops()) dirops->hurry(inode->id);
  // Alone on the inode: no write across a new size or new flags, and no report under way.
  exclusively(inode, [=, this, answer = std::move(answer)](Pass pass) {
    auto set = [=, this](Result<Inodes::Taken> taken) {
      if (!taken) return answer(taken.error());
      inode->syncs->exclusive([=, this](Pass syncPass) {
        auto finish = [answer, pass, syncPass](Result<Inodes::Taken> set) { answer(set); };
        writeBack_.flush(inode, [=, this] {
          if (isUnwanted && isUnwanted()) return finish(Errno(EINTR));
          setAttributesNow(inode, identity, op, finish);
        });
      });
    };
    if (op.mask & kSetSize) return attributes(inode, set);
    set(Inodes::Taken{});
  });
}

void FileIo::setAttributesNow(const InodePtr& inode, const Identity& identity, SetAttrOp op,
                              Answer<Inodes::Taken> answer) {
  if (op.mask & (kSetSize | kGrowSize)) cutIfNeeded(*inode, op);
  const bool cuts = (op.mask & kCutObjects) != 0;
  if (cuts && (op.mask & kSetSize) && (cuts_ >= kCutsMax || needsDownOst(*inode)))
    return answer(Errno(EHOSTDOWN));
  cuts_ += cuts;
  if (op.mask & (kSetSize | kGrowSize)) answer = whileTruncating(inode, std::move(answer));
  mds_.execute(
      identity, op,
      [=, this, askedAt = inodes_.now(), answer = std::move(answer)](Result<Outcome> outcome) {
        cuts_ -= cuts;
        if (outcome.errnoOrZero() == kObjectsAreShared) return answer(outcome.error());
        if (!outcome) {
          std::lock_guard lock(inode->mutex);
          inode->cutUnknown |= (op.mask & kCutObjects) != 0;
        }
        if (!outcome) return answer(outcome.error());
        if (!outcome->node) return answer(Errno(ESTALE));
        if (op.mask & (kSetSizeOrMtime | kGrowSize)) {
          // From here on the MDS's word counts; what it was not told yet is only which objects
          // exist.
          std::lock_guard lock(inode->mutex);
          if (op.mask & kSetSizeOrMtime)
            inode->unreported.noteSet(op.mask & kSetSize, outcome->node->attributes.settings);
          else  // growth is not counted, so a higher count is another client's
            inode->unreported.mtime = {};
          if (op.mask & (kSetSize | kGrowSize)) inode->strayBytes = false;
        }
        if (op.mask & (kSetAtime | kSetAtimeNow)) {
          std::lock_guard lock(inode->mutex);
          inode->lastRead.at.reset();
        }
        answer(inodes_.takeChange(*inode, *outcome->node, askedAt));
      });
}

// Before the file may have that size, objects that reach beyond it are cut. Growing cuts nothing,
// unless a failed write may have left something behind the present end.
void FileIo::cutIfNeeded(Inode& inode, SetAttrOp& op) {
  std::lock_guard lock(inode.mutex);
  uint64_t present = inode.present().sizeBytes;
  inode.grownInOrder &= op.sizeBytes <= present;
  if (!inode.layout || (op.sizeBytes >= present && !inode.strayBytes)) return;
  if ((op.mask & kGrowSize) && op.sizeBytes < present) return;  // another client has extended it
  op.keepBytes = std::min(op.sizeBytes, present);
  bool alone = coherence_.mayCache() && inode.isLent() && !inode.strayBytes;
  auto objects = striping::objectsOf(inode.id, *inode.layout, alone);
  auto reachesBeyond = [&](const striping::PlacedObject& placed) {
    auto size = [&](uint64_t fileBytes) {
      return striping::objectSize(*inode.layout, placed.object.component, placed.object.stripe,
                                  fileBytes);
    };
    return !alone || size(op.keepBytes) < size(present);
  };
  if (std::ranges::any_of(objects, reachesBeyond)) op.mask |= kCutObjects;
}

}  // namespace trainfs::client
