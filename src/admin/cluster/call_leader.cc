#include "admin/cluster/call_leader.h"

#include <cerrno>

namespace trainfs::tfs {

AdminError noReply(const std::string& reasons) {
  if (reasons.empty()) return {};
  AdminError error(errnoOfFailure(reasons), "cannot query the MDS: " + reasons);
  error.reasons = reasons;
  return error;
}

AdminError callLeader(const Mount& mdt, const LeaderCall& call, const CallOptions& options) {
  AdminError outcome;
  const auto ask = [&](MdsConnection& connection, const MdsAddress& /*server*/) {
    try {
      outcome = call(connection);
    } catch (const AdminError& error) {
      outcome = error;
    } catch (const kj::Exception& exception) {
      const bool isUnknown = exception.getType() == kj::Exception::Type::UNIMPLEMENTED;
      if (!isUnknown || !connection.leads() || options.tooOld == nullptr) throw;
      outcome = {EOPNOTSUPP, options.tooOld};
    }
  };
  const auto reasons = askServers(mdt, ask, AskAs::kRoot, options.retry);
  return reasons.empty() ? outcome : noReply(reasons);
}

}  // namespace trainfs::tfs
