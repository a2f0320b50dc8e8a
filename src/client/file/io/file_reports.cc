#include "client/file/io/file_reports.h"

#include <algorithm>
#include <utility>

#include "client/cache/attribute_view.h"
#include "client/cache/layout_view.h"
#include "client/cache/open_view.h"
#include "client/cache/report_view.h"
#include "client/cache/write_view.h"
#include "client/dirops/async_dirops.h"
#include "client/file/only_once.h"
#include "striping/layout.h"
#include "trainfs/base/logging.h"

namespace trainfs::client {
namespace {

// How long other files and other clients wait for the OSTs of a file that has to be reported.
constexpr std::chrono::milliseconds kFlushTimeout{500};
constexpr size_t kReportsAtOnce = 1024;

// A request of the MDS to be notified of writes or growth, as it was when the call was sent.
class Subscription {
 public:
  Subscription(InodePtr inode, OpenState::Event event)
      : inode_(std::move(inode)), event_(event), since_(OpenView(*inode_).subscribedAt(event)) {}
  bool isActive() const { return since_ != 0; }
  void end() const { OpenView(*inode_).unsubscribe(event_, since_); }

 private:
  InodePtr inode_;
  OpenState::Event event_;
  Instant since_;
};

}  // namespace

void FileReports::send(const InodePtr& inode, bool stillWriting, Measured measured,
                       MdsClient::Urgency urgency, Answer<Done> answer) {
  ReportOp op;
  ReportBasis basis = ReportView(*inode).beginReport(stillWriting, measured, op);
  const Misplaced lost = std::move(basis.lost);
  op.stillWriting = stillWriting;
  auto reported = [=, this, askedAt = io_.inodes.now(),
                   answer = std::move(answer)](Result<Outcome> outcome) {
    // A file that is gone has nothing to be reported any more.
    bool gone = isGone(outcome.errnoOrZero());
    if (!outcome && !gone) return answer(outcome.error());
    // First: between the two the file must not be as if nothing had been written.
    if (!gone && outcome->node) io_.inodes.takeChange(*inode, *outcome->node, askedAt);
    answer(ReportView(*inode).endReport(basis, measured, outcome, io_.inodes, rooms_));
  };
  io_.writeBack.flush(inode,
                      [=, this, op = std::move(op), reported = std::move(reported)]() mutable {
                        if (lost && *lost) return reported(Errno(EIO));
                        ReportView(*inode).addCreatedObjects(op);
                        io_.mds.execute({}, std::move(op), std::move(reported), urgency);
                      });
}

void FileReports::reportInTurn(const InodePtr& inode, Measured measured, bool always,
                               Answer<Done> answer) {
  inode->syncs->exclusive([=, this, answer = std::move(answer)](Pass pass) {
    if (!Inodes::isUnreported(*inode) && !always) return answer(Done{});
    send(inode, true, measured, MdsClient::Urgency::kOrdinary,
         [answer, pass](Status status) { answer(status); });
  });
}

void FileReports::reportWithUse(const InodePtr& inode, bool always, Answer<Done> answer) {
  measure(inode, [=, this, answer = std::move(answer)](Measured measured) {
    reportInTurn(inode, measured, always, answer);
  });
}

void FileReports::measure(const InodePtr& inode, std::function<void(Measured)> next) {
  const LocalUse local = ReportView(*inode).measureLocally();
  const Measured measured = local.measured;
  if (!local.isSparse) return next(measured);
  auto asked = [measured, next](Result<std::vector<ObjectFigures>> figures) {
    // One that is missing may belong to a layout that has just been replaced.
    if (!figures || !std::ranges::all_of(*figures, &ObjectFigures::exists)) return next({});
    auto sum = measured;
    for (auto& figure : *figures) sum.usedBytes += figure.usedBytes;
    // Objects without any data take space, too.
    sum.usedBytes = std::max(sum.usedBytes, kAllocationBytes);
    next(sum);
  };
  io_.writeBack.flush(inode, [=, this] {
    const auto refs = LayoutView(*inode).objects(/*onlyExisting=*/true);
    if (refs.empty()) return next(measured);
    io_.data.stat(refs, asked);
  });
}

QuotaRooms::Verdict FileReports::takeRoom(Inode& inode, FileRange range, QuotaRooms::Claim& claim) {
  return WriteView(inode).takeRoom(range, rooms_, claim);
}

void FileReports::reportForRoom(const InodePtr& inode, Answer<Done> answer) {
  auto ownersOf = [](Inode& file) { return QuotaRooms::ownersOf(AttributeView(file).lastKnown()); };
  auto others = io_.inodes.unreported();
  std::erase_if(others, [&, owners = ownersOf(*inode)](const InodePtr& other) {
    return other == inode || ownersOf(*other) != owners || io_.needsDownOst(*other);
  });
  auto left = std::make_shared<std::atomic<size_t>>(others.size() + 1);
  auto next = [=, this, answer = std::move(answer)](Status) {
    if (--*left != 0) return;
    auto report = [=, this] { reportWithUse(inode, true, answer); };
    // A queued unlink frees its space only when the MDS has it.
    AsyncDirops* dirops = io_.mds.asyncDirops();
    if (dirops == nullptr) return report();
    dirops->queue().afterMdt(inode->id.birthMdt(), std::move(report));
  };
  for (auto& other : others) {
    auto once = onlyOnce([next] { next(Done{}); });
    io_.alarms.after(2 * kFlushTimeout, once);
    reportWithUse(other, false, [once](Status) { once(); });
  }
  next(Done{});
}

void FileReports::reportInPassing(const InodePtr& inode) {
  if (!ReportView(*inode).beginPeriodic()) return;
  report(inode, [inode](Status) { ReportView(*inode).endPeriodic(); });
}

// The file stays marked as being written, so the MDS asks this client before others use its data.
void FileReports::reportForRecall(const InodePtr& inode, std::function<void()> done) {
  if (!io_.writeBack.isEmpty()) {
    if (io_.writeBack.isStuck(*inode)) return done();
    done = onlyOnce(std::move(done));
    io_.alarms.after(kFlushTimeout, [inode, done] {
      if (WriteView(*inode).hasBufferedWrites()) done();
    });
  }
  reportUrgently(inode, [done = std::move(done)](Status) { done(); });
}

// One part after another, so that the mutations of callers get their turn in between.
void FileReports::reportAll(std::vector<InodePtr> files, Reason reason,
                            std::function<void()> done) {
  if (files.empty()) return done();
  const auto first = files.end() - static_cast<ptrdiff_t>(std::min(files.size(), kReportsAtOnce));
  const std::vector<InodePtr> some(first, files.end());
  files.erase(first, files.end());
  const Waiter waiter =
      makeWaiter([this, reason, rest = std::move(files), done = std::move(done)]() mutable {
        reportAll(std::move(rest), reason, std::move(done));
      });
  for (const InodePtr& inode : some) {
    if (reason == Reason::kRecall)
      reportForRecall(inode, [waiter] {});
    else
      reportUrgently(inode, [waiter](Status) {});
  }
}

void FileReports::exclusivelyReported(InodePtr inode, std::function<void(Status, Pass)> next) {
  exclusively(inode, [=, this](Pass pass) {
    report(inode, [next, pass](Status status) { next(status, pass); });
  });
}

void FileReports::loseUnreported(uint16_t mdt) {
  size_t lost = 0;
  for (auto& inode : io_.inodes.all()) {
    if (inode->id.birthMdt() != mdt) continue;
    io_.writeBack.flush(inode, [] {});  // nothing of it is sent, and its memory is free
    if (ReportView(*inode).loseSession(rooms_)) ++lost;
  }
  if (lost != 0)
    spdlog::error(
        "the session ended with unreported changes to {} files; their next fsync or close returns "
        "EIO",
        lost);
}

// The write of a killed caller may have happened.
void FileReports::tellOthers(const InodePtr& inode, Result<size_t> written, uint64_t grownBytes,
                             Answer<size_t> answer) {
  if (!written && written.error() != Errno(EINTR)) return answer(written);
  tellPages(inode, [=, this, answer = std::move(answer)](Status told) {
    if (!written) return answer(written);
    if (!told) return answer(told.error());
    if (grownBytes == 0) return answer(written);
    const Subscription openers(inode, OpenState::Event::kGrowth);
    if (!openers.isActive()) return answer(written);
    // An older MDS does not have this call.
    io_.mds.grew(inode->id, grownBytes, [openers, written, answer](Result<bool> goOn) {
      if (!goOn || !*goOn) openers.end();
      answer(written);
    });
  });
}

void FileReports::tellPages(const InodePtr& inode, Answer<Done> answer) {
  const Subscription readers(inode, OpenState::Event::kWrite);
  if (!readers.isActive()) return answer(Done{});
  io_.mds.wrote(inode->id, [readers, answer = std::move(answer)](Result<bool> goOn) {
    if (!goOn) return answer(goOn.error());
    if (!*goOn) readers.end();
    answer(Done{});
  });
}

}  // namespace trainfs::client
