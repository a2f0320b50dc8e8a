// How FileIo punches holes into files and extends them.
#include <algorithm>
#include <mutex>
#include <utility>
#include <vector>

#include "client/file/file_io.h"
#include "striping/layout.h"

namespace trainfs::client {

void FileIo::punch(InodePtr inode, FileRange range, bool extend, Answer<Done> answer) {
  answer = orAgain(inode, answer, [=, this] { punch(inode, range, extend, answer); });
  exclusively(inode, [=, this, answer = std::move(answer)](Pass pass) {
    attributes(inode, [=, this](Result<Inodes::Taken> taken) {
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

void FileIo::punchNow(const InodePtr& inode, FileRange range, Answer<Done> answer) {
  bool cutUnknown;
  {
    std::lock_guard lock(inode->mutex);
    cutUnknown = inode->cutUnknown;
  }
  if (cutUnknown)
    return whenCutIsKnown(inode, [=, this, answer = std::move(answer)](Status known) {
      if (!known) return answer(known);
      punchNow(inode, range, answer);
    });
  zeroOnMdt(inode, range, [=, this, answer = std::move(answer)](Status zeroed) {
    if (!zeroed) return answer(zeroed);
    writeBack_.flush(inode, [=, this] { punchObjects(inode, range, answer); });
  });
}

void FileIo::punchObjects(const InodePtr& inode, FileRange range, Answer<Done> answer) {
  std::vector<ObjectExtent> extents;
  bool placed;
  bool isShared = false;
  const auto whenEvicted = evicted(inode->id.birthMdt());
  LayoutGuard::Ticket ticket;
  {
    std::lock_guard lock(inode->mutex);
    ticket = inode->layoutGuard.admit();
    uint64_t size = inode->present().sizeBytes;
    placed = inode->layout != nullptr;
    if (placed && range.offsetBytes < size) {
      FileRange inside{range.offsetBytes,
                       std::min(range.lengthBytes, roundUpToAllocation(size) - range.offsetBytes)};
      extents = striping::objectRanges(inode->id, *inode->layout, inside, true);
      isShared = inode->layout->isShared() && !extents.empty();
    }
    inode->grownInOrder = false;
  }
  if (!placed) return answer(Errno(EIO));
  if (!ticket || isShared) {
    auto again = [=, this](Status ready) {
      if (!ready) return answer(ready);
      punchObjects(inode, range, answer);
    };
    if (!std::exchange(ticket, nullptr)) return confirmLayout(inode, again);
    return unshare(inode, again);
  }
  std::vector<ObjectRef> objects;
  for (auto& extent : extents) objects.push_back({extent.object, extent.chain});
  auto punched = [=, this, ticket = std::move(ticket)](Result<Verifiers> verifiers) {
    {
      std::lock_guard lock(inode->mutex);
      if (!verifiers) inode->noteFailedChange();
      for (size_t i = 0; verifiers && i < objects.size(); ++i)
        inode->noteUnsynced(objects[i], (*verifiers)[i]);
    }
    if (!verifiers) {
      if (*whenEvicted && !data_.isRemoved(inode->id)) return punchObjects(inode, range, answer);
      noteMaybeModified(inode);
      return answer(verifiers.error());
    }
    noteModified(inode);
    tellPages(inode, answer);
  };
  if (extents.empty()) return punched(Verifiers{});
  data_.punchUnless(whenEvicted, std::move(extents), punched);
}

void FileIo::extend(InodePtr inode, uint64_t sizeBytes, Answer<Done> answer) {
  answer = orAgain(inode, answer, [=, this] { extend(inode, sizeBytes, answer); });
  inode->access->exclusive([=, this, answer = std::move(answer)](Pass pass) {
    attributes(inode, [=, this](Result<Inodes::Taken> taken) {
      if (!taken) return answer(taken.error());
      extendNow(inode, sizeBytes, [=, this](Status status) {
        (void)pass;
        if (status) noteModified(inode);  // as local file systems do, also if it was long enough
        answer(status);
      });
    });
  });
}

// No object says how long the file is now: the MDS must know before the caller does. Under
// exclusive access.
void FileIo::extendNow(const InodePtr& inode, uint64_t sizeBytes, Answer<Done> answer) {
  bool grows;
  {
    std::lock_guard lock(inode->mutex);
    grows = sizeBytes > inode->present().sizeBytes;
    if (grows) inode->grownInOrder = false;
  }
  if (!grows) return answer(Done{});  // not under the lock: what comes next takes it
  inode->syncs->exclusive([=, this, answer = std::move(answer)](Pass pass) {
    SetAttrOp op{.inode = inode->id, .mask = kGrowSize, .sizeBytes = sizeBytes};
    auto finish = [answer, pass](Result<Inodes::Taken> set) {
      answer(set ? Status(Done{}) : Status(set.error()));
    };
    writeBack_.flush(inode, [=, this] { setAttributesNow(inode, {}, op, finish); });
  });
}

}  // namespace trainfs::client
