#include "client/ops/totals_ops.h"

#include <kj/debug.h>

#include <utility>

#include "client/dirops/async_dirops.h"
#include "client/mds/mds_question.h"
#include "client/mds/mds_wire.h"

namespace trainfs::client::ops {
namespace {

TotalsReport decodeTotalsReport(rpc::Session::DirectoryTotalsResults::Reader reply) {
  TotalsReport report{.isCurrent = reply.getCurrent()};
  const auto counters = reply.getCounters();
  KJ_REQUIRE(counters.size() >= kTotalsCounters.size(), "too few counters in directory totals");
  for (size_t i = 0; i < kTotalsCounters.size(); ++i)
    report.totals.*kTotalsCounters[i] = counters[i];
  return report;
}

void requestTotals(const CallPtr& call, InodeId directory, bool waits,
                   Answer<TotalsReport> answer) {
  auto question = makeQuestion<TotalsReport>(
      MdsCallKind::kOther,
      [directory, waits, caller = call->identity()](rpc::Session::Client& session) {
        auto request = session.directoryTotalsRequest();
        request.setInode(directory.value);
        request.setWaits(waits);
        encodeIdentity(caller, request.initIdentity());
        return request.send();
      },
      [](const auto& reply) { return decodeTotalsReport(reply); }, std::move(answer));
  question->mdt = directory.birthMdt();
  question->waits = waits;  // for other MDTs
  auto& mds = call->client().mds();
  if (waits) mds.hurry();  // the reports of closed files
  mds.call(std::move(question));
}

}  // namespace

void getTotals(const CallPtr& call, InodeId directory, bool waits, Answer<TotalsReport> answer) {
  auto* dirops = call->client().mds().asyncDirops();
  if (dirops == nullptr || !waits) return requestTotals(call, directory, waits, std::move(answer));
  dirops->queue().afterAll([call, directory, answer = std::move(answer)] {
    requestTotals(call, directory, true, answer);
  });
}

void isCountedIn(const CallPtr& call, InodeId directory, InodeId file, Answer<bool> answer) {
  if (!call->client().knowsMdt(file.birthMdt())) return answer(Errno(ESTALE));
  const auto onNames = [directory, answer = std::move(answer)](const Result<NamesPage>& page) {
    if (!page) return answer(page.error());
    answer(!page->names.empty() && page->names.front().parent == directory);
  };
  call->client().mds().names(file, call->client().inodes().root(), {}, onNames);
}

}  // namespace trainfs::client::ops
