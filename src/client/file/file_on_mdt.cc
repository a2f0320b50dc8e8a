// FileIo's dealings with data that is on a file's MDT instead of on OSTs: the beginning of it, by
// its layout. What is written there is durable, and known to the MDS, when it is answered.
#include <sys/stat.h>

#include <algorithm>

#include "client/file/file_io.h"
#include "striping/layout.h"

namespace trainfs::client {

namespace {

// Quotas are the owner's, and who writes matters only so far.
constexpr uint32_t kNotRoot = 1;

std::string_view partOf(std::string_view data, FileRange range) {
  return data.substr(std::min<size_t>(range.offsetBytes, data.size()), range.lengthBytes);
}

}  // namespace

// What came with the file's name is given once: then the kernel has it.
void FileIo::readOnMdt(const InodePtr& inode, FileRange range, Answer<std::string_view> answer) {
  std::shared_ptr<const std::string> told;
  {
    std::lock_guard lock(inode->mutex);
    if (inode->known && inode->kept && coherence_.mayCache()) told = inode->data;
    if (told && range.endBytes() >= told->size()) inode->data.reset();
  }
  if (told) return answer(partOf(*told, range));
  mds_.read(inode->id, [range, answer = std::move(answer)](Result<std::string> data) {
    if (!data) return answer(data.error());
    answer(partOf(*data, range));
  });
}

void FileIo::writeOnMdt(const InodePtr& inode, WriteOp op, Writer writer, Answer<Done> answer) {
  bool privileged;
  {
    std::lock_guard lock(inode->mutex);
    if (op.offsetBytes > inode->present().sizeBytes) inode->grownInOrder = false;
    privileged = op.killPrivileges && (inode->attributes.mode & (S_ISUID | S_ISGID)) != 0;
  }
  auto written = [=, this, askedAt = inodes_.now(),
                  answer = std::move(answer)](Result<Outcome> outcome) {
    if (!outcome) return answer(outcome.error());
    if (outcome->node) inodes_.takeChange(*inode, *outcome->node, askedAt);
    if (!privileged) return answer(Done{});
    forgetMode_(inode->id, [answer] { answer(Done{}); });
  };
  Identity who{.uid = writer.ignoresQuotas ? 0 : kNotRoot};
  mds_.execute(std::move(who), std::move(op), std::move(written));
}

// Of a hole nothing is left here.
void FileIo::zeroOnMdt(const InodePtr& inode, FileRange range, Answer<Done> answer) {
  uint64_t bytes = 0;
  {
    std::lock_guard lock(inode->mutex);
    uint64_t size = inode->present().sizeBytes;
    range.lengthBytes = std::min(range.lengthBytes, size - std::min(size, range.offsetBytes));
    if (inode->layout) bytes = striping::bytesOnMdt(*inode->layout, range);
  }
  if (bytes == 0) return answer(Done{});
  WriteOp zeros{
      .inode = inode->id, .offsetBytes = range.offsetBytes, .data = std::string(bytes, '\0')};
  writeOnMdt(inode, std::move(zeros), {.ignoresQuotas = true}, std::move(answer));
}

}  // namespace trainfs::client
