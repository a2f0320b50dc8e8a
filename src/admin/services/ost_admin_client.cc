#include "admin/services/ost_admin_client.h"

#include <algorithm>
#include <cerrno>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mds_connection.h"
#include "admin/output/plain_text.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kForcedAtOnce = 256;

using AdminCall = std::function<ConfigAnswer(MdsConnection&, rpc::OstAdmin::Client)>;

ConfigAnswer withAdmin(const Mount& mount, const AdminCall& call) {
  ConfigAnswer answer;
  auto open = [&](MdsConnection& connection, const MdsAddress& /*server*/) {
    try {
      auto opened = connection.call(connection.mds().ostAdminRequest());
      answer = {opened.getError(), onlyAdminMay(mount, "change the state of an OST")};
      if (answer.code == 0) answer = call(connection, opened.getAdmin());
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED || !connection.leads()) throw;
      answer = {EOPNOTSUPP, "the leading MDS is too old for this command; upgrade it"};
    }
  };
  if (auto errors = askServers(mount, open, AskAs::kRoot); !errors.empty())
    return {errnoOfFailure(errors), "cannot query the MDS: " + errors};
  return answer;
}

template <typename Reply>
ConfigAnswer answerOf(const Reply& reply) {
  return {reply.getError(), printable(reply.getMessage().cStr())};
}

// Several requests in flight together, in the form that callWithPatience() takes.
struct ForceBatch {
  rpc::OstAdmin::Client admin;
  kj::ArrayPtr<const ForcedHead> heads;

  kj::Promise<kj::Array<ConfigAnswer>> send() {
    auto promises = kj::heapArrayBuilder<kj::Promise<ConfigAnswer>>(heads.size());
    for (const auto& head : heads) {
      auto request = admin.forceChainRequest();
      request.setChain(head.chain.value);
      request.setIndex(head.ost);
      promises.add(request.send().then([](auto&& reply) { return answerOf(reply); }));
    }
    return kj::joinPromises(promises.finish());
  }
};

}  // namespace

ConfigAnswer declareOstLost(const Mount& mount, uint32_t index) {
  return withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    auto request = admin.declareLostRequest();
    request.setIndex(index);
    return answerOf(connection.callWithPatience(request));
  });
}

ConfigAnswer declareOstFound(const Mount& mount, uint32_t index) {
  return withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    auto request = admin.declareFoundRequest();
    request.setIndex(index);
    return answerOf(connection.callWithPatience(request));
  });
}

ConfigAnswer setOstMaintenance(const Mount& mount, uint32_t index, bool on) {
  return withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    auto request = admin.setMaintenanceRequest();
    request.setIndex(index);
    request.setOn(on);
    return answerOf(connection.callWithPatience(request));
  });
}

ConfigAnswer startScrub(const Mount& mount, const std::vector<uint32_t>& osts) {
  return withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    auto request = admin.startScrubRequest();
    request.setOsts(kj::arrayPtr(osts.data(), osts.size()));
    return answerOf(connection.callWithPatience(request));
  });
}

std::vector<ConfigAnswer> forceChains(const Mount& mount, const std::vector<ForcedHead>& heads) {
  std::vector<ConfigAnswer> answers;
  const auto last = withAdmin(mount, [&](MdsConnection& connection, rpc::OstAdmin::Client admin) {
    while (answers.size() < heads.size()) {
      const size_t count = std::min(kForcedAtOnce, heads.size() - answers.size());
      ForceBatch batch{admin, kj::arrayPtr(&heads[answers.size()], count)};
      for (auto& answer : connection.callWithPatience(batch)) answers.push_back(std::move(answer));
    }
    return ConfigAnswer{};
  });
  answers.resize(heads.size(), last);
  return answers;
}

}  // namespace trainfs::tfs
