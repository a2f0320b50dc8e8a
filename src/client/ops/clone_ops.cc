#include "client/ops/clone_ops.h"

#include <chrono>
#include <memory>
#include <mutex>
#include <utility>

#include "base/status_of.h"
#include "client/base/realtime.h"
#include "client/cache/attribute_view.h"
#include "client/file/layout_calls.h"
#include "client/ops/attribute_ops.h"
#include "client/ops/namespace_ops.h"
#include "striping/layout.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::client::ops {
namespace {

constexpr std::chrono::milliseconds kCloneRetryDelay{50};
// Longer than the eviction of a writer that has died.
constexpr std::chrono::seconds kClonePatience{90};

struct Cloning {
  CallPtr call;
  InodePtr target;
  FileClone clone;
  Answer<Done> answer;
  Alarms::Clock::time_point deadline = Alarms::Clock::now() + kClonePatience;
};
using CloningPtr = std::shared_ptr<Cloning>;

// The pause has synced what open writers wrote, but not a file that was closed without fsync.
void syncClone(const CloningPtr& cloning, const Node& node) {
  std::vector<ObjectRef> objects;
  const Time now = std::min(realtime(), node.attributes.ctime);  // either clock may be ahead
  if (node.layout && node.attributes.mtime.seconds > now.seconds - kMayBeUnsyncedSeconds)
    for (const auto& placed : striping::objectsOf(cloning->target->id, *node.layout, true))
      objects.push_back({placed.object, placed.chain});
  if (objects.empty()) return cloning->answer(Done{});
  cloning->call->client().data().sync(std::move(objects), [cloning](Result<Verifiers> synced) {
    cloning->answer(statusOf(synced));
  });
}

void startCloning(const CloningPtr& cloning) {
  auto& client = cloning->call->client();
  if (cloning->call->hasGivenUp()) return cloning->answer(Errno(EINTR));
  client.files().reports().exclusivelyReported(cloning->target, [cloning, &client](Status reported,
                                                                                   Pass pass) {
    if (!reported) return cloning->answer(reported);
    auto replied = [cloning, &client, pass, askedAt = client.inodes().now()](Result<Node> node) {
      const InodeId id = cloning->target->id;
      if (node.errnoOrZero() == EAGAIN && Alarms::Clock::now() < cloning->deadline)
        return client.alarms().after(kCloneRetryDelay, [cloning] { startCloning(cloning); });
      if (!node) {
        client.inodes().forgetState(id);  // it may have taken effect
        return cloning->answer(node.error());
      }
      AttributeView(*cloning->target).noteCloned(node->attributes.settings);
      client.inodes().takeChange(*cloning->target, *node, askedAt);
      client.upperCache().invalidateAcls(id);
      client.upperCache().invalidateAttributes(
          id, [cloning, cloned = *std::move(node)] { syncClone(cloning, cloned); });
    };
    client::cloneFile(client.mds(), cloning->clone, std::move(replied));
  });
}

}  // namespace

void cloneFile(const CallPtr& call, InodeId source, const InodePtr& target, bool seal,
               Answer<Done> answer) {
  if (!onSameMdt(source, target->id)) return answer(Errno(EXDEV));
  FileClone clone{.source = source, .target = target->id, .seal = seal};
  clone.caller = call->identity().uid == 0 ? call->identity() : call->identityWithGroups();
  clone.settings = AttributeView(*target).lastKnown().settings;
  startCloning(std::make_shared<Cloning>(call, target, std::move(clone), std::move(answer)));
}

void changeMarks(const CallPtr& call, SetAttrOp op, std::string name, Answer<Done> answer) {
  auto& inodes = call->client().inodes();
  if (name.empty())
    return setAttributesAndInvalidate(call, inodes.obtain(op.inode), op, std::move(answer));
  if (name == "." || name == ".." || name.find('/') != std::string::npos)
    return answer(Errno(EINVAL));
  lookup(call, op.inode, std::move(name), [call, op, answer, &inodes](Result<Entry> entry) mutable {
    if (!entry || !entry->inode) return answer(entry ? Errno(ENOENT) : entry.error());
    op.inode = entry->inode->id;
    setAttributesAndInvalidate(call, entry->inode, op,
                               [answer, id = op.inode, &inodes](Status set) {
                                 inodes.dropIfUnused(id);
                                 answer(set);
                               });
  });
}

}  // namespace trainfs::client::ops
