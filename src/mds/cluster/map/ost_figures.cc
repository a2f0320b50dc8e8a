#include "mds/cluster/map/ost_figures.h"

#include <cerrno>

namespace trainfs::mds {

namespace {

constexpr kj::Duration kFiguresMax = 500 * kj::MILLISECONDS;

kj::Promise<OstFigures> ask(rpc::OssControl::Client control, kj::Timer& timer) {
  try {
    auto answer = co_await timer.timeoutAfter(kFiguresMax, control.statisticsRequest().send());
    co_return OstFigures{.text = answer.getText().cStr()};
  } catch (const kj::Exception& exception) {
    bool old = exception.getType() == kj::Exception::Type::UNIMPLEMENTED;
    bool lost = exception.getType() == kj::Exception::Type::DISCONNECTED;
    co_return OstFigures{.error = old ? EOPNOTSUPP : lost ? ENOTCONN : ETIMEDOUT};
  }
}

}  // namespace

kj::Promise<std::vector<OstFigures>> figuresOf(OstTable& osts, kj::Timer& timer,
                                               std::vector<uint32_t> indexes) {
  auto answers = kj::heapArrayBuilder<kj::Promise<OstFigures>>(indexes.size());
  for (uint32_t index : indexes) {
    KJ_IF_MAYBE (control, osts.control(index))
      answers.add(ask(*control, timer));
    else
      answers.add(OstFigures{.error = ENOTCONN});
  }
  std::vector<OstFigures> figures;
  for (auto& each : co_await kj::joinPromises(answers.finish())) figures.push_back(std::move(each));
  co_return figures;
}

}  // namespace trainfs::mds
