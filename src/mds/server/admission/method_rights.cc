#include "mds/server/admission/method_rights.h"

#include <capnp/dynamic.h>
#include <kj/debug.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <string_view>
#include <utility>
#include <vector>

#include "auth/audit.h"
#include "auth/rpc_stream.h"
#include "mds.capnp.h"

namespace trainfs::mds {
namespace {

enum class Callers : uint8_t {
  kNobody,
  kAll,  // every connection that the policy admits; the method may check more
  kAdmins,
  kAdminCommand,  // the same, and the call is audited
  kServers,
  kOsss,  // a server key, or no key: an OSS has never needed a reserved port
  kAdminsAndServers,
};

struct MethodRule {
  std::string_view method;
  Callers callers = Callers::kNobody;
  bool onLeader = false;  // see runsOnLeader()
};
constexpr bool kOnLeader = true;

// A method of rpc::Mds that is not listed here is refused.
constexpr std::array kMethodRules = std::to_array<MethodRule>({
    {"hello", Callers::kAll},
    {"openSession", Callers::kAll},
    {"status", Callers::kAll},
    {"quotas", Callers::kAll},
    {"activity", Callers::kAll, kOnLeader},

    {"registerOst", Callers::kOsss, kOnLeader},
    {"reportDiskFault", Callers::kOsss},
    {"replica", Callers::kServers},
    {"registerMdt", Callers::kServers, kOnLeader},
    {"peer", Callers::kServers, kOnLeader},
    {"chainKeeper", Callers::kServers, kOnLeader},

    {"replicas", Callers::kAdminsAndServers},
    {"config", Callers::kAdminsAndServers, kOnLeader},

    {"changelog", Callers::kAdmins},
    {"changelogUsers", Callers::kAdmins},
    {"changelogPosition", Callers::kAdmins, kOnLeader},
    {"statistics", Callers::kAdmins, kOnLeader},
    {"authStatus", Callers::kAdmins},
    {"ostAdmin", Callers::kAdmins},
    {"managerService", Callers::kAdmins},
    {"drainService", Callers::kAdmins},
    {"tierService", Callers::kAdmins},
    {"keyService", Callers::kAdmins},

    {"registerChangelog", Callers::kAdminCommand, kOnLeader},
    {"deregisterChangelog", Callers::kAdminCommand, kOnLeader},
    {"clearChangelog", Callers::kAdminCommand, kOnLeader},
    {"setQuota", Callers::kAdminCommand, kOnLeader},
    {"setQuotaGrace", Callers::kAdminCommand, kOnLeader},
    {"addReplica", Callers::kAdminCommand, kOnLeader},
    {"removeReplica", Callers::kAdminCommand, kOnLeader},
    {"handOver", Callers::kAdminCommand},
    {"checkStore", Callers::kAdminCommand},
    {"checkObjects", Callers::kAdminCommand},
    {"checkNames", Callers::kAdminCommand},
    {"mendStore", Callers::kAdminCommand},
    {"mendObjects", Callers::kAdminCommand},
    {"mendNames", Callers::kAdminCommand},
    {"dumpStore", Callers::kAdminCommand, kOnLeader},
    {"releaseReplaced", Callers::kAdminCommand, kOnLeader},
    {"compareObjects", Callers::kAdminCommand},
    {"upgrade", Callers::kAdminCommand, kOnLeader},
    {"evictSession", Callers::kAdminCommand, kOnLeader},
});

// Methods of the administrative capabilities that only read or wait. All others are audited.
constexpr std::array kQueries =
    std::to_array<std::string_view>({"awaitGarbage", "awaitSpace", "bucketStatus", "follow", "lead",
                                     "list", "paths", "scan", "scanFiles", "state", "status"});

using Method = capnp::InterfaceSchema::Method;

std::string_view nameOfMethod(const Method& method) {
  return method.getProto().getName().cStr();
}

// By ordinal.
const std::vector<MethodRule>& rulesOfMethods() {
  static const std::vector<MethodRule> rules = [] {
    std::vector<MethodRule> all;
    for (const auto method : capnp::Schema::from<rpc::Mds>().getMethods()) {
      const auto* rule = std::ranges::find(kMethodRules, nameOfMethod(method), &MethodRule::method);
      all.push_back(rule == kMethodRules.end() ? MethodRule{} : *rule);
    }
    return all;
  }();
  return rules;
}

// What the peer lacks. Null: nothing.
const char* missingRight(const Peer& peer, Callers callers) {
  switch (callers) {
    case Callers::kAll:
      return nullptr;
    case Callers::kAdmins:
    case Callers::kAdminCommand:
      return peer.is(auth::Role::kAdmin) ? nullptr : "an admin key";
    case Callers::kServers:
      return peer.is(auth::Role::kServer) ? nullptr : "a server key";
    case Callers::kOsss:
      return !peer.key || peer.is(auth::Role::kServer) ? nullptr : "a server key";
    case Callers::kAdminsAndServers:
      return peer.isPrivileged() ? nullptr : "an admin or server key";
    case Callers::kNobody:
      break;
  }
  return "a right that no key has";
}

std::string actionOf(const Method& method) {
  return std::string(method.getContainingInterface().getShortDisplayName().cStr()) + "." +
         std::string(nameOfMethod(method));
}

bool hasField(const capnp::StructSchema& schema, const char* name) {
  return schema.findFieldByName(name) != nullptr;
}

kj::Promise<void> refuseCall(const Peer& peer, const Method& method, AnyCall call,
                             const char* needed, Statistics& statistics) {
  const std::string reason =
      std::string("this needs ") + (peer.key ? needed : "a source port below 1024, as root has");
  statistics.accessDenied.add();
  auth::auditRefusal(peer.actor(), actionOf(method), reason);
  const auto schema = method.getResultType();
  const auto message = kj::str(auth::kAccessDenied, reason.c_str());
  if (!hasField(schema, "error"))
    return kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::str(message));
  auto results = call.getResults().initAs<capnp::DynamicStruct>(schema);
  results.set("error", EPERM);
  if (hasField(schema, "message")) results.set("message", capnp::Text::Reader(message));
  return kj::READY_NOW;
}

AuditedCall describeCall(const Method& method, AnyCall call) {
  const auto arguments = call.getParams().getAs<capnp::DynamicStruct>(method.getParamType());
  return {.action = actionOf(method), .arguments = kj::str(arguments).cStr()};
}

void auditErrorOf(const auth::Actor& actor, const Method& method, AnyCall call) {
  const auto schema = method.getResultType();
  if (!hasField(schema, "error")) return;
  const auto results = call.getResults().asReader().getAs<capnp::DynamicStruct>(schema);
  const int error = results.get("error").as<uint16_t>();
  if (error == 0) return;
  std::string reason;
  if (hasField(schema, "message")) reason = results.get("message").as<capnp::Text>().cStr();
  auth::auditRefusal(actor, actionOf(method), reason.empty() ? std::strerror(error) : reason);
}

class GuardedCapability final : public capnp::Capability::Server {
 public:
  GuardedCapability(capnp::Capability::Client inner, capnp::InterfaceSchema schema, Peer peer,
                    Statistics& statistics)
      : inner_(kj::mv(inner)), schema_(schema), peer_(std::move(peer)), statistics_(statistics) {}

  // The inner capability decides whether its call can be cancelled.
  DispatchCallResult dispatchCall(uint64_t interface, uint16_t method, AnyCall call) override {
    return {.promise = forward(interface, method, call),
            .isStreaming = false,
            .allowCancellation = true};
  }

 private:
  kj::Promise<void> forward(uint64_t interface, uint16_t ordinal, AnyCall call) {
    if (interface != schema_.getProto().getId() || ordinal >= schema_.getMethods().size())
      return KJ_EXCEPTION(UNIMPLEMENTED, "unknown method", interface, ordinal);
    const auto method = schema_.getMethods()[ordinal];
    const auto name = nameOfMethod(method);
    if (!peer_.is(auth::Role::kAdmin) && name != "follow")
      return refuseCall(peer_, method, call, "an admin key", statistics_);
    const bool isCommand = std::ranges::find(kQueries, name) == kQueries.end();
    if (isCommand) {
      const auto command = describeCall(method, call);
      auth::auditCommand(peer_.actor(), command.action, command.arguments);
    }
    auto request = inner_.typelessRequest(interface, ordinal, call.getParams().targetSize(), {});
    request.set(call.getParams());
    call.releaseParams();
    if (!isCommand) return call.tailCall(kj::mv(request));
    return request.send().then([actor = peer_.actor(), method, call](auto&& response) mutable {
      call.getResults(response.targetSize()).set(response);
      auditErrorOf(actor, method, call);
    });
  }

  capnp::Capability::Client inner_;
  capnp::InterfaceSchema schema_;
  Peer peer_;
  Statistics& statistics_;
};

}  // namespace

std::optional<kj::Promise<void>> refuseUnlessAllowed(const Peer& peer, uint16_t method,
                                                     AnyCall call, Statistics& statistics) {
  const auto& rules = rulesOfMethods();
  const char* needed = method < rules.size() ? missingRight(peer, rules[method].callers) : nullptr;
  if (needed == nullptr) return std::nullopt;
  return refuseCall(peer, capnp::Schema::from<rpc::Mds>().getMethods()[method], call, needed,
                    statistics);
}

bool runsOnLeader(uint16_t method) {
  return method < rulesOfMethods().size() && rulesOfMethods()[method].onLeader;
}

std::optional<AuditedCall> describeCommand(uint16_t method, AnyCall call) {
  const auto& rules = rulesOfMethods();
  if (method >= rules.size() || rules[method].callers != Callers::kAdminCommand)
    return std::nullopt;
  const auto schema = capnp::Schema::from<rpc::Mds>().getMethods()[method];
  if (nameOfMethod(schema) == "upgrade" &&
      call.getParams().getAs<rpc::Mds::UpgradeParams>().getStep() == rpc::UpgradeStep::CHECK)
    return std::nullopt;
  return describeCall(schema, call);
}

void auditFailure(const auth::Actor& actor, uint16_t method, AnyCall call) {
  auditErrorOf(actor, capnp::Schema::from<rpc::Mds>().getMethods()[method], call);
}

capnp::Capability::Client guardCapability(capnp::Capability::Client inner,
                                          capnp::InterfaceSchema schema, Peer peer,
                                          Statistics& statistics) {
  return kj::heap<GuardedCapability>(kj::mv(inner), schema, std::move(peer), statistics);
}

}  // namespace trainfs::mds
