#include "admin/cluster/call_leader.h"

#include <cerrno>

namespace trainfs::tfs {

Failure noReply(const std::string& reasons) {
  if (reasons.empty()) return {};
  Failure error(errnoOfFailure(reasons), "cannot query the MDS: " + reasons);
  error.reasons = reasons;
  return error;
}

Failure callLeader(const Mount& mdt, const LeaderCall& call, const CallOptions& options) {
  Failure outcome;
  const auto ask = [&](MdsConnection& connection) {
    try {
      outcome = call(connection);
    } catch (const Failure& error) {
      outcome = error;
    } catch (const kj::Exception& exception) {
      const bool isUnknown = exception.getType() == kj::Exception::Type::UNIMPLEMENTED;
      if (!isUnknown || !connection.leads() || options.tooOld == nullptr) throw;
      outcome = {EOPNOTSUPP, options.tooOld};
    }
  };
  const auto reasons = askServers(mdt, ask, AskAs::kRoot, options.retry, options.timeout);
  return reasons.empty() ? outcome : noReply(reasons);
}

}  // namespace trainfs::tfs
