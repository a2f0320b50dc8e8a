// A rename, a hard link, or the unlink of a second name, that the client carries out itself in the
// directories that it holds (docs/design/async-dirops.md, "Renames and links"). It decides by its
// caches, and produces the outcome that the MDS will come to. Used by one Task.
#pragma once

#include <optional>
#include <vector>

#include "base/task.h"
#include "client/dirops/async_dirops.h"
#include "client/ops/mutation.h"

namespace trainfs::client::ops {

class LocalRename {
 public:
  // The file's attributes; the caches have the outcome. Keep this object until the caller has its
  // answer. Nothing: the mutation needs the MDS, and this object has to end first.
  using Attempt = std::optional<Result<Inodes::Taken>>;

  explicit LocalRename(const CallPtr& call)
      : call_(call), client_(call->client()), mutation_(call) {}

  // For RenameOp, LinkOp and UnlinkOp.
  template <typename Op>
  Task<Attempt> attempt(const Op& op);

 private:
  struct Plan {
    AsyncDirops::RenameTickets tickets;
    BatchedChange change;
    InodePtr file;
    Node node;
    std::vector<Node> directories;
  };

  std::optional<Plan> plan(const RenameOp& op);
  std::optional<Plan> plan(const LinkOp& op);
  std::optional<Plan> plan(const UnlinkOp& op);
  std::optional<Plan> begin(BatchedChange change);
  bool readFile(Plan& plan, InodeId id, uint32_t links);
  std::optional<InodeId> findEntry(InodeId directory, const std::string& name);
  std::optional<Outcome> queue(Plan& plan);
  Inodes::Taken updateCaches(Inode& file, const Outcome& outcome, Instant askedAt);

  const CallPtr call_;
  Client& client_;
  Mutation mutation_;
};

}  // namespace trainfs::client::ops
