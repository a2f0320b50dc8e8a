#include "admin/services/activity_client.h"

#include <algorithm>
#include <cerrno>

#include "activity/wire.h"
#include "admin/cluster/call_leader.h"
#include "admin/cluster/cluster.h"
#include "admin/cluster/relay_client.h"
#include "admin/output/plain_text.h"
#include "admin/services/tier_client.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kMdsTooOld =
    "the MDS is too old to collect activity; install the new programs";

Failure takeActivity(const Mount& mount, rpc::Mds::ActivityResults::Reader results,
                     activity::View& view) {
  if (results.getError() == EPERM)
    return {EPERM, onlyAdminMay(mount, "ask the MDS for activity; other users need a mount")};
  if (results.getError() != 0)
    return {results.getError(), "this server does not serve MDT0000, which collects the activity"};
  view = activity::decodeView(results.getActivity());
  return {};
}

Failure askActivityThroughMount(const Mount& mount, const activity::Query& query,
                                activity::View& view) {
  try {
    const auto reply = relayActivity(mount, query.profile, query.job);
    if (reply.code == ENOTTY) return {EOPNOTSUPP, kMdsTooOld};
    if (reply.code == EINVAL)
      return {EOPNOTSUPP, "the client of " + mount.relayPoint +
                              " is too old; as root, run `tfs client restart`"};
    if (reply.code != 0) return {reply.code == EACCES ? EPERM : ENOTCONN, reply.error};
    return takeActivity(mount, reply.message->getRoot<rpc::Mds::ActivityResults>(), view);
  } catch (const kj::Exception& exception) {
    return {EPROTO, "malformed reply from the MDS: " + words(exception)};
  }
}

}  // namespace

ActivityReply askActivity(const Mount& mount, const activity::Query& query) {
  ActivityReply reply;
  const auto call = [&](MdsConnection& connection) {
    auto request = connection.mds().activityRequest();
    activity::encode(query, request.getQuery());
    return takeActivity(mount, connection.call(request), reply.view);
  };
  const bool isRelayed = mayRelay(mount) && (mount.clientHasKey || !mayBindReservedPort());
  reply.error = isRelayed ? askActivityThroughMount(mount, query, reply.view)
                          : callLeader(mount, call, {.tooOld = kMdsTooOld});
  return reply;
}

void fillMissingPaths(const Mount& mount, std::vector<activity::FileUse>& files) {
  const auto isMissing = [](const activity::FileUse& file) {
    return file.path.empty() && file.inode.birthMdt() != 0;
  };
  if (std::ranges::none_of(files, isMissing)) return;
  for (const Mount& mdt : askMdts(mount).mdts) {
    std::vector<activity::FileUse*> wanted;
    std::vector<InodeId> inodes;
    for (auto& file : files) {
      if (!isMissing(file) || file.inode.birthMdt() != mdt.mdt) continue;
      wanted.push_back(&file);
      inodes.push_back(file.inode);
    }
    if (wanted.empty()) continue;
    const auto paths = askPaths(mdt, inodes);
    for (size_t i = 0; i < paths.size(); ++i) wanted[i]->path = paths[i];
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
