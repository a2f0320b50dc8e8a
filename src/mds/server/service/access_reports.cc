#include "mds/server/service/access_reports.h"

#include <algorithm>
#include <utility>
#include <variant>

namespace trainfs::mds {
namespace {

// A client sends its reports one after another, so large ones must not wait.
constexpr size_t kMergedReportFilesMax = kAccessedMax / 4;

// A report without a time only waits for earlier commands. An invalid time must fail it alone.
bool mayMergeReport(const AccessedOp& op) {
  return !op.files.empty() && op.files.size() <= kMergedReportFilesMax &&
         std::ranges::all_of(op.files, [](const Accessed& file) {
           return file.time != Time{} && file.time.nanoseconds < kNanosecondsPerSecond;
         });
}

}  // namespace

kj::Promise<Outcome> AccessReports::append(Command command) {
  const auto& report = std::get<AccessedOp>(command.op);
  if (!mayMergeReport(report)) return log_.append(std::move(command));
  if (open_ == nullptr && (!windowEnd_ || *windowEnd_ <= timer_.now())) {
    windowEnd_ = timer_.now() + kAccessReportsWindow;
    return log_.append(std::move(command));
  }
  if (open_ != nullptr && open_->op.files.size() + report.files.size() > kAccessedMax)
    std::exchange(open_, nullptr)->full->fulfill();
  if (open_ == nullptr) openBatch();
  open_->op.files.insert(open_->op.files.end(), report.files.begin(), report.files.end());
  return outcome_->addBranch();
}

void AccessReports::openBatch() {
  auto full = kj::newPromiseAndFulfiller<void>();
  open_ = std::make_shared<Batch>(Batch{.full = kj::mv(full.fulfiller)});
  auto appendBatch = [this, batch = open_] {
    if (open_ == batch) open_ = nullptr;
    windowEnd_ = timer_.now() + kAccessReportsWindow;
    return log_.append({.session = kMdsItself, .now = now_(), .op = std::move(batch->op)});
  };
  outcome_ = timer_.atTime(*windowEnd_)
                 .exclusiveJoin(kj::mv(full.promise))
                 .then(kj::mv(appendBatch))
                 .fork();
}

}  // namespace trainfs::mds
