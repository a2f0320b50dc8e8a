// Files that a command line names as HOST[,HOST...]:/FSNAME[/PATH]. Owned by one command.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "admin/cluster/failure.h"
#include "tfs/volume/volume.h"

namespace trainfs::tfs {

// True if the word has that form, and is not the relative path of a directory "HOST:" here.
bool namesUnmountedFile(const std::string& word);

struct UnmountedFile {
  Mount fileSystem;  // its source ends with the name of the file system
  Volume& volume;
  VolumeFile file;
};

class UnmountedFiles {
 public:
  // Tries to connect to each file system once. Throws Failure.
  UnmountedFile open(const std::string& word, bool followsLink = true);

 private:
  std::map<std::string, std::unique_ptr<Volume>> volumes_;  // by source
  std::map<std::string, Failure> failures_;                 // likewise
};

}  // namespace trainfs::tfs
