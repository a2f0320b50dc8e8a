// Chooses the file systems that a command works on: those of the paths given, else all that are
// mounted.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"

namespace trainfs::tfs {

// Calls `use` with each file system, once; complains about paths on none. Returns the exit code of
// the first complaint, else the first that `use` returned.
int forEachMount(const char* command, const std::vector<std::string>& paths,
                 const std::function<int(const Mount&)>& use);

// True for HOST[,HOST...]:/FSNAME[/DIRECTORY], and for mistakes that look like it.
bool isSource(const std::string& word);

// Two file systems can have the same name, but not at the same server.
bool isSameFileSystem(const Mount& one, const Mount& other);

// As forEachMount(), but each word may also be a source, which needs no mount.
int forEachPlace(const char* command, const std::vector<std::string>& words,
                 const std::function<int(const Mount&)>& use);

// The same, but a file system that is mounted several times is used once.
int forEachSource(const char* command, const std::vector<std::string>& words,
                  const std::function<int(const Mount&)>& use);

// The same for a command that must not act on more than one file system.
int withOneSource(const char* command, const std::vector<std::string>& words,
                  const std::function<int(const Mount&)>& use);

// As forEachPlace(), with its status without the chains (whose `error` may be set).
int forEachFileSystem(const char* command, const std::vector<std::string>& paths,
                      const std::function<int(const Mount&, const ClusterStatus&)>& use);

// The status of the file system of `path`. It prints nothing.
ClusterStatus askClusterAt(const std::string& path, StatusSections sections = kStatusTargets);

// What df, osts and mdts say when no MDS answered.
int unreachable(const char* command, const Mount& mount, const ClusterStatus& status);

}  // namespace trainfs::tfs
