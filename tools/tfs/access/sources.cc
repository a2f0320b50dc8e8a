#include "tfs/access/sources.h"

#include <algorithm>
#include <cerrno>
#include <set>

#include "admin/cluster/mount_attributes.h"
#include "base/server_list.h"
#include "tfs/cli/command.h"

namespace trainfs::tfs {

int forEachMount(const char* command, const std::vector<std::string>& paths,
                 const std::function<int(const Mount&)>& use) {
  auto mounts = trainfsMounts();
  Failures failures(command);
  std::vector<const Mount*> chosen;
  for (const std::string& path : paths) {
    if (const Mount* mount = mountOf(mounts, path))
      chosen.push_back(mount);
    else
      failures.note(notOnTrainfs(command, path));
  }
  if (paths.empty())
    for (const Mount& mount : mounts) chosen.push_back(&mount);
  if (chosen.empty() && paths.empty())
    return failure(command, "no trainfs file system is mounted", ENODEV);
  std::set<const Mount*> seen;
  for (const Mount* mount : chosen)
    if (seen.insert(mount).second) failures.note(use(withPresentServers(*mount)));
  return failures.firstError();
}

bool isSource(const std::string& word) {
  const size_t colon = word.find(":/");
  return colon != std::string::npos && word.find('/') == colon + 1;
}

bool isSameFileSystem(const Mount& one, const Mount& other) {
  return one.fsname == other.fsname &&
         std::ranges::find_first_of(one.servers, other.servers) != one.servers.end();
}

int forEachPlace(const char* command, const std::vector<std::string>& words,
                 const std::function<int(const Mount&)>& use) {
  if (words.empty() && trainfsMounts().empty())
    return failure(command, "no trainfs file system is mounted; name one as HOST:/FSNAME", ENODEV);
  if (std::ranges::none_of(words, isSource)) return forEachMount(command, words, use);
  return firstErrorOf(words, [&](const std::string& word) {
    if (!isSource(word)) return forEachMount(command, {word}, use);
    if (word.find('@') < word.find(":/")) {
      std::vector<HostPort> servers;
      const auto wrong = parseServerList(word.substr(0, word.find(":/")), servers);
      if (!wrong.empty()) return usageError(command, wrong);
    }
    return use(withLocalRelay(mountFrom(word)));
  });
}

int forEachSource(const char* command, const std::vector<std::string>& words,
                  const std::function<int(const Mount&)>& use) {
  std::vector<Mount> distinct;
  int result = forEachPlace(command, words, [&](const Mount& mount) {
    const auto isSame = [&](const Mount& other) { return isSameFileSystem(other, mount); };
    auto same = std::ranges::find_if(distinct, isSame);
    if (same == distinct.end())
      distinct.push_back(mount);
    else if (!mount.failedPoints.empty())
      same->failedPoints.push_back(mount.point);
    return 0;
  });
  const int later = firstErrorOf(distinct, use);
  return result != 0 ? result : later;
}

int withOneSource(const char* command, const std::vector<std::string>& words,
                  const std::function<int(const Mount&)>& use) {
  std::vector<Mount> mounts;
  auto take = [&](const Mount& mount) { return mounts.push_back(mount), 0; };
  if (int code = forEachSource(command, words, take); code != 0) return code;
  if (mounts.size() != 1)
    return usageError(command, "specify one file system: a path on it, or HOST:/FSNAME");
  return use(mounts[0]);
}

int forEachFileSystem(const char* command, const std::vector<std::string>& paths,
                      const std::function<int(const Mount&, const ClusterStatus&)>& use) {
  return forEachPlace(command, paths, [&use](const Mount& mount) {
    return use(mount, askCluster(mount, kStatusOsts | kStatusRefused));
  });
}

ClusterStatus askClusterAt(const std::string& path, StatusSections sections) {
  const auto mounts = trainfsMounts();
  const Mount* mount = mountOf(mounts, path);
  if (mount == nullptr) return {.error = "the file system is not mounted"};
  return askCluster(withPresentServers(*mount), sections);
}

int unreachable(const char* command, const Mount& mount, const ClusterStatus& status) {
  return failure(command, mount.place() + ": cannot query the MDS: " + status.error, ENOTCONN);
}

}  // namespace trainfs::tfs
