// Releases that wait for the MDS thread at the same time are one call: a release joins the last one
// of its MDT until that is sent. None waits for others to come. Any thread.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "client/mds/mds_call.h"

namespace trainfs::client {

class MdsReleases {
 public:
  explicit MdsReleases(MdsInbox& inbox) : inbox_(inbox) {}  // and outlives its calls

  void add(InodeId inode, Answer<Done> answer);

 private:
  struct Release {
    InodeId inode;
    Answer<Done> answer;
  };
  using Group = std::vector<Release>;
  class Call;

  void close(uint16_t mdt, const Group& group);  // nobody joins it any more
  void askAlone(Release release);

  MdsInbox& inbox_;
  std::mutex mutex_;
  std::map<uint16_t, std::shared_ptr<Group>> open_;  // by MDT
};

}  // namespace trainfs::client
