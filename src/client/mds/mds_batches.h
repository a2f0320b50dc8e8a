// Requests for grants, and releases. Those of one kind that wait for the MDS thread at the same
// time share a call: a request joins the last call to its MDT until that is sent. None waits for
// others to come. Thread-safe.
#pragma once

#include <map>
#include <memory>

#include "auth/grants.h"
#include "client/base/grant_table.h"
#include "client/mds/mds_call.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

// It must outlive the inbox's calls.
class MdsBatches {
 public:
  explicit MdsBatches(MdsInbox& inbox) : inbox_(inbox) {}

  // It does not wait for local changes, because the MDS also answers for reserved inode numbers.
  void fetchGrant(const auth::ObjectAccess& wanted, Answer<FetchedGrants> answer);
  void release(InodeId inode, Answer<Done> answer);

 private:
  template <typename T>
  class Call;
  class GrantCall;
  class ReleaseCall;
  template <typename T>
  struct Unsent {
    Mutex mutex;
    std::map<uint16_t, Call<T>*> byMdt GUARDED_BY(mutex);  // null: the next request starts a call
  };

  // Returns the call if the request has started one.
  template <typename Kind, typename T>
  std::unique_ptr<MdsCall> join(Unsent<T>& unsent, typename Call<T>::Request request);

  MdsInbox& inbox_;
  Unsent<FetchedGrants> grants_;
  Unsent<Done> releases_;
};

}  // namespace trainfs::client
