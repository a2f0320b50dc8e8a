#include "client/ops/key_access.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "client/cache/attribute_view.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/open_file.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::client::ops {

namespace {

// Parents are where inodes were last seen, so after renames they may form a cycle.
constexpr int kCheckedAncestorsMax = 64;

class KeyCheck final : public std::enable_shared_from_this<KeyCheck> {
 public:
  KeyCheck(CallPtr call, auth::PeerKey key, Answer<Done> answer)
      : call_(std::move(call)), key_(std::move(key)), answer_(std::move(answer)) {}

  // The kernel has just refreshed the attributes for its own check.
  void start(InodePtr inode, uint8_t wanted) {
    inode_ = std::move(inode);
    wanted_ = wanted;
    const auto known = AttributeView(*inode_).ifKnown();
    if (known) return fetchAcl(*known);
    call_->client().files().attributes().getOrEstimate(
        inode_, [self = shared_from_this()](const Result<Inodes::Taken>& taken) {
          if (!taken) return self->fail(taken.error());
          self->fetchAcl(taken->attributes);
        });
  }

 private:
  void fetchAcl(const Attributes& attributes) {
    if ((attributes.acls & kHasAccessAcl) == 0) return decide(attributes, {});
    getXattr(call_, inode_->id, std::string(kAccessAclXattr),
             [self = shared_from_this(), attributes](const Result<std::string>& acl) {
               if (!acl && acl.error() != Errno(ENODATA)) return self->fail(acl.error());
               self->decide(attributes, acl ? *acl : std::string_view());
             });
  }

  void decide(const Attributes& attributes, std::string_view acl) {
    const auto& user = key_->user;
    const Credentials credentials = credentialsUnder(*key_);
    if (!permits({attributes.mode, attributes.uid, attributes.gid, acl}, credentials, wanted_))
      return answer_(Errno(EACCES));
    auto& inodes = call_->client().inodes();
    const bool hasOnePath = S_ISDIR(attributes.mode) || attributes.links == 1;
    if (user || !hasOnePath || inode_->id == inodes.root() || ancestors_++ == kCheckedAncestorsMax)
      return answer_(Done{});
    auto parent = inodes.find(inodes.parentOf(inode_->id));
    if (!parent) return answer_(Done{});
    start(std::move(parent), kMayExecute);
  }

  // The operation itself knows what to do about an inode that is gone.
  void fail(Errno error) { answer_(isGone(error.code()) ? Status(Done{}) : Status(error)); }

  const CallPtr call_;
  const auth::PeerKey key_;
  const Answer<Done> answer_;
  InodePtr inode_;
  uint8_t wanted_ = 0;
  int ancestors_ = 0;
};

}  // namespace

Credentials credentialsUnder(const auth::KeyInfo& key) {
  if (!key.user) return {auth::kNobody, auth::kNobody, {}};
  return {key.user->uid, key.user->gid, key.user->groups};
}

void checkKeyAccess(const CallPtr& call, InodeId id, uint8_t wanted, Answer<Done> answer) {
  auto key = call->client().key().get();
  if (!key) return answer(Done{});
  std::make_shared<KeyCheck>(call, std::move(key), std::move(answer))
      ->start(call->client().inodes().obtain(id), wanted);
}

uint8_t accessForOpen(int flags) {
  if ((flags & kOpenToExecute) != 0) return kMayExecute;
  const int mode = flags & O_ACCMODE;
  return (mode != O_WRONLY ? kMayRead : 0) | (mode != O_RDONLY ? kMayWrite : 0);
}

}  // namespace trainfs::client::ops
