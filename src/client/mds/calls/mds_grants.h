// Fetches grants from the MDS. Requests that wait for the MDS thread at the same time share a call.
// They do not wait for local changes, because the MDS also answers for reserved inode numbers. Any
// thread.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "auth/grants.h"
#include "client/mds/mds_call.h"

namespace trainfs::client {

// It must outlive the inbox's calls.
class MdsGrants {
 public:
  void fetch(MdsInbox& inbox, InodeId file, Answer<auth::Grant> answer);

 private:
  struct Wanted {
    InodeId file;
    Answer<auth::Grant> answer;
  };
  using Batch = std::vector<Wanted>;
  class Call;

  void seal(uint16_t mdt, const Batch& batch);

  std::mutex mutex_;
  std::map<uint16_t, std::shared_ptr<Batch>> open_;  // not yet sent, by MDT
};

}  // namespace trainfs::client
