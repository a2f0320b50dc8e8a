#include "admin/services/activity_client.h"

#include <algorithm>
#include <cerrno>

#include "activity/wire.h"
#include "admin/cluster/cluster.h"
#include "admin/cluster/mds_connection.h"
#include "admin/cluster/relay_client.h"
#include "tfs/layout/fid.h"
#include "tiers.capnp.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kMdsTooOld =
    "the MDS is too old to collect activity; install the new programs";

ActivityReply replyOf(const Mount& mount, rpc::Mds::ActivityResults::Reader results) {
  if (results.getError() == EPERM)
    return {EPERM, onlyAdminMay(mount, "ask the MDS for activity; other users need a mount")};
  if (results.getError() != 0)
    return {results.getError(), "this server does not serve MDT0000, which collects the activity"};
  return {.view = activity::decodeView(results.getActivity())};
}

ActivityReply askActivityThroughMount(const Mount& mount, const activity::Query& query) {
  try {
    const auto reply = relayActivity(mount, query.profile, query.job);
    if (reply.code == ENOTTY) return {EOPNOTSUPP, kMdsTooOld};
    if (reply.code == EINVAL)
      return {EOPNOTSUPP, "the client of " + mount.relayPoint +
                              " is too old; as root, run `tfs client restart`"};
    if (reply.code != 0) return {reply.code == EACCES ? EPERM : ENOTCONN, reply.error};
    return replyOf(mount, reply.message->getRoot<rpc::Mds::ActivityResults>());
  } catch (const kj::Exception& exception) {
    return {EPROTO, "malformed reply from the MDS: " + words(exception)};
  }
}

}  // namespace

ActivityReply askActivity(const Mount& mount, const activity::Query& query) {
  if (!mount.relayPoint.empty() && !ownKey(mount) && !chooseKey(mount).named &&
      (mount.clientHasKey || !mayBindReservedPort()))
    return askActivityThroughMount(mount, query);
  ActivityReply reply;
  const auto ask = [&](MdsConnection& connection, const MdsAddress&) {
    auto request = connection.mds().activityRequest();
    activity::encode(query, request.getQuery());
    try {
      reply = replyOf(mount, connection.call(request));
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::UNIMPLEMENTED || !connection.leads()) throw;
      reply = {EOPNOTSUPP, kMdsTooOld};
    }
  };
  const auto error = askServers(mount, ask, AskAs::kRoot);
  if (!error.empty()) return {errnoOfFailure(error), "cannot query the MDS: " + error};
  return reply;
}

void fillMissingPaths(const Mount& mount, std::vector<activity::FileUse>& files) {
  const auto isMissing = [](const activity::FileUse& file) {
    return file.path.empty() && file.inode.birthMdt() != 0;
  };
  if (std::ranges::none_of(files, isMissing)) return;
  for (const Mount& mdt : askMdts(mount).mdts) {
    std::vector<activity::FileUse*> wanted;
    for (auto& file : files)
      if (isMissing(file) && file.inode.birthMdt() == mdt.mdt) wanted.push_back(&file);
    const auto ask = [&](MdsConnection& connection, const MdsAddress&) {
      const auto opened = connection.call(connection.mds().tierServiceRequest());
      if (opened.getError() != 0) return;
      auto request = opened.getService().castAs<rpc::TierService>().pathsRequest();
      auto inodes = request.initInodes(wanted.size());
      for (size_t i = 0; i < wanted.size(); ++i) inodes.set(i, wanted[i]->inode.value);
      const auto reply = connection.call(request);
      const auto paths = reply.getPaths();
      for (size_t i = 0; i < wanted.size() && i < paths.size(); ++i)
        wanted[i]->path.assign(paths[i].begin(), paths[i].end());
    };
    if (!wanted.empty()) askServers(mdt, ask, AskAs::kRoot);
  }
}

// A key that is limited to a directory gets paths from that directory, which is its mount's root.
std::string displayPath(const Mount& mount, const activity::FileUse& file) {
  if (file.path.empty()) return formatFid(file.inode);
  const bool showsRoot = mount.root == "/" && mount.source.ends_with(":/" + mount.fsname);
  return showsRoot && mount.point.size() > 1 ? mount.point + file.path : file.path;
}

std::chrono::milliseconds wholeIntervals(std::chrono::milliseconds wanted,
                                         const activity::View& view) {
  const std::chrono::milliseconds interval(view.intervalMilliseconds);
  return (wanted + interval - std::chrono::milliseconds(1)) / interval * interval;
}

}  // namespace trainfs::tfs
