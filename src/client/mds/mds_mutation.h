// A call that changes something. MDS thread, once it is put into the inbox.
#pragma once

#include <functional>
#include <string_view>

#include "client/mds/mds_call.h"

namespace trainfs::client {

// What says which MDT is asked: a name, or an inode.
struct Place {
  InodeId inode;
  std::string_view name = {};  // the operation's
};
Place placeOf(const Operation& op);
// The inodes that an operation changes, as far as the caller knows.
std::vector<InodeId> inodesOf(const Operation& operation);

struct Change {
  Identity identity;
  Operation op;
};

class Mutation final : public MdsCall {
 public:
  // With the change, for it may have to go to another MDT.
  using Answered = std::function<void(Result<Outcome> outcome, const Change& change)>;

  Mutation(Change change, Answered answer);

  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& leases) override;
  void fail(int code) override { answerOnce(Errno(code)); }

 private:
  // After a failure it may still be sent, and what comes of that nobody asks any more.
  void answerOnce(Result<Outcome> outcome);

  Change change_;
  Answered answer_;
  bool sent_ = false;
};

}  // namespace trainfs::client
