// The checks that the services call for the session of a restricted key. Session::access is null
// for any other session. Implemented in mds/access. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <memory>
#include <optional>
#include <vector>

#include "mds/replica/net/wire.h"

namespace trainfs::mds {

// The check of one mutation or batch. It may need facts from another MDT. The caller then calls
// wait() and asks again.
class ChangeCheck {
 public:
  virtual ~ChangeCheck() = default;

  // Returns an errno, 0 if the request may run, or nothing if it has to wait. It rewrites the
  // request so that it stays within the key's rights. A request that its slot has a reply for is
  // never refused, but may be replaced by one without effect.
  virtual std::optional<int> admit(ChangeRequest& request, bool isRepeated) = 0;
  // The error for the client, if the rewritten request has failed with `error`.
  virtual int translate(int error) const = 0;
  // Rewrites the changes likewise, and makes the forbidden ones fail. False: it has to wait.
  virtual bool screen(std::vector<BatchedChange>& changes) = 0;
  // Throws OVERLOADED if the facts do not arrive in time.
  virtual kj::Promise<void> wait() = 0;
};

struct SessionAccess {
  virtual ~SessionAccess() = default;

  // The result must not outlive this object.
  virtual std::unique_ptr<ChangeCheck> beginCheck() = 0;
  // Replaces a claimed identity by the one that the key acts as.
  virtual void mapIdentity(Identity& identity) const = 0;
  // Whether the session may open the inode that a create has returned. If the client has reused a
  // sequence number, that is the inode of another request.
  virtual bool admitCreated(InodeId inode, bool writing) = 0;
  // The file has set-ID bits or capabilities that must go before this session can write it.
  virtual bool hasForeignPrivileges(InodeId file) = 0;

  // What Node::lease shows if the inode is cached under the delegation of `directory`. No inode:
  // the session must not get that delegation.
  virtual InodeId leaseFor(InodeId directory, InodeId inode) = 0;
  // Recalls that invalidate at least as much, without names that the key cannot list.
  virtual std::vector<Recall> censor(std::vector<Recall> recalls) = 0;
  virtual bool maySeeProject(uint32_t project) const = 0;
};

}  // namespace trainfs::mds
