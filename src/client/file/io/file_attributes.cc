#include "client/file/io/file_attributes.h"

#include <sys/stat.h>

#include "client/cache/attribute_view.h"
#include "client/cache/report_view.h"

namespace trainfs::client {
namespace {

// Another report is needed only if other clients have set the size meanwhile. The limit keeps one
// that does so all the time from blocking the request.
constexpr uint32_t kReportsPerQuestion = 3;

}  // namespace

void FileAttributes::get(InodePtr inode, Answer<Inodes::Taken> answer) {
  ask(inode, false, kReportsPerQuestion, std::move(answer));
}

void FileAttributes::getOrEstimate(InodePtr inode, Answer<Inodes::Taken> answer) {
  ask(inode, true, kReportsPerQuestion, std::move(answer));
}

void FileAttributes::getForStat(InodePtr inode, Answer<Inodes::Taken> answer) {
  getOrEstimate(inode, [inode, answer = std::move(answer)](Result<Inodes::Taken> taken) {
    if (!isGone(taken.errnoOrZero())) return answer(taken);
    Inodes::Taken last;
    const auto state = AttributeView(*inode).snapshot();
    // An open file that is gone was lost, with what was written into it.
    const bool lost = S_ISREG(state.attributes.mode) && state.hasHandles;
    if (!lost) last.attributes = state.attributes;
    if (last.attributes.mode == 0) return answer(taken);
    last.attributes.links = 0;
    answer(last);
  });
}

// Writes that another client's truncation has overtaken are reported first. The MDS then knows that
// it must glimpse the objects.
void FileAttributes::ask(const InodePtr& inode, bool mayEstimate, uint32_t reportsLeft,
                         Answer<Inodes::Taken> answer) {
  const auto cached = AttributeView(*inode).tryCache(io_.coherence);
  if (cached.taken) return answer(*cached.taken);
  const bool overtaken = reportsLeft != 0 && cached.isOvertaken;
  // The report could be queued behind an fsync or a flush.
  const bool skipsReport = overtaken && mayEstimate && io_.needsDownOst(*inode);
  if (skipsReport) {
    reportsLeft = 0;
  } else if (overtaken) {
    return reports_.report(inode, [=, this, answer = std::move(answer)](Status reported) {
      if (!reported) return answer(reported.error());
      ask(inode, mayEstimate, reportsLeft - 1, answer);
    });
  }
  auto askedAt = io_.inodes.now();
  auto replied = [=, this, answer = std::move(answer)](Result<Node> node) {
    if (!node) return answer(node.error());
    auto taken = io_.inodes.take(*inode, *node, askedAt);
    const bool isOvertaken = ReportView(*inode).isOvertaken();
    const bool again = reportsLeft != 0 && isOvertaken;
    taken.estimated |= skipsReport && isOvertaken;
    if (again) return ask(inode, mayEstimate, reportsLeft, answer);
    answer(taken);
  };
  if (mayEstimate) return io_.mds.getattrOrEstimate(inode->id, std::move(replied));
  io_.mds.getattr(inode->id, std::move(replied));
}

}  // namespace trainfs::client
