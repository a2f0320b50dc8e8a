#include "client/mds/mdt_router.h"

#include <sys/stat.h>

#include "client/mds/mds_wire.h"
#include "client/mds/snapshot_filter.h"
#include "striping/directory_stripes.h"

namespace trainfs::client {
namespace {

// Each redirect brings newer stripes, and entries move in large steps, so a few are enough.
constexpr int kMisledMax = 20;

bool isMisled(int error, int times) {
  return error == kNameIsElsewhere && times < kMisledMax;
}

// The kernel learns of a file's new owner only from a lookup. The MDT that has the file cannot
// force one, because it does not know which clients cache entries of other MDTs.
bool mayKeepNameOf(const Node& elsewhere) {
  return S_ISDIR(elsewhere.attributes.mode);
}

}  // namespace

// A reply can describe a directory that the request has not named, and so has not waited for.
bool MdtRouter::lacksLocalChanges(const Node& node, uint64_t mark) {
  return localChanges_ != nullptr && S_ISDIR(node.attributes.mode) &&
         localChanges_->mayBeOutdated(node.attributes.inode, mark);
}

// Fetches the stripes of the directory from its own MDT, and then runs `next`.
void MdtRouter::learn(InodeId directory, std::function<void()> next) {
  striped_.forget(directory);
  getattr(directory, /*mayEstimate=*/false, [next = std::move(next)](Result<Node>) { next(); });
}

void MdtRouter::send(Change change, bool urgent, Answer<Outcome> answer, int misled) {
  auto place = placeOf(change.op);
  auto mdt = striped_.mdtOf(place.inode, place.name);
  auto answered = [=, this, answer = std::move(answer)](Result<Outcome> outcome,
                                                        const Change& change) {
    auto directory = placeOf(change.op).inode;
    if (!isMisled(outcome.errnoOrZero(), misled))
      return completeOutcome(std::move(outcome), answer);
    learn(directory, [=, this] { send(change, urgent, answer, misled + 1); });
  };
  auto call = std::make_unique<Mutation>(std::move(change), std::move(answered));
  call->urgent = urgent;
  put(mdt, std::move(call));
}

// If another MDT has the inode, a getattr there follows. If the inode is gone by then, the name may
// lead to its replacement.
void MdtRouter::lookup(InodeId parent, std::string name, Answer<LookedUp> answer, int misled,
                       InodeId gone) {
  auto mdt = striped_.mdtOf(parent, name);
  auto whole = [=, this, mark = localMark(), answer = std::move(answer)](Result<LookedUp> found) {
    if (found && found->node && lacksLocalChanges(*found->node, mark))
      found->node->elsewhere = true;
    if (isMisled(found.errnoOrZero(), misled))
      return learn(parent, [=, this] { lookup(parent, name, answer, misled + 1, gone); });
    if (!found || !found->node || !found->node->elsewhere) return answer(std::move(found));
    auto inode = found->node->attributes.inode;
    if (inode == gone) return answer(LookedUp{});
    getattr(inode, /*mayEstimate=*/true, [=, this, found = *found](Result<Node> node) mutable {
      if (isGone(node.errnoOrZero())) return lookup(parent, name, answer, misled, inode);
      if (!node) return answer(node.error());
      found.foreignFile = found.keepName && !mayKeepNameOf(*node);
      found.keepName &= !found.foreignFile;
      found.node = *std::move(node);
      answer(std::move(found));
    });
  };
  ask<LookedUp>(
      MdsCallKind::kLookup, {mdt, parent, name},
      [parent, name](rpc::Session::Client& session) {
        auto request = session.lookupRequest();
        request.setParent(parent.value);
        request.setName({name.c_str(), name.size()});
        return request.send();
      },
      [parent](auto& response) { return decodeLookedUp(response, parent); }, std::move(whole));
}

void MdtRouter::readdir(InodeId inode, uint64_t cookie, uint32_t entriesMax, Listed listed,
                        Answer<DirPage> answer, int misled) {
  auto mdt = striped_.mdtAfter(inode, cookie);
  auto whole = [=, this, mark = localMark(), answer = std::move(answer)](Result<DirPage> page) {
    if (page && localChanges_ != nullptr)
      for (auto& entry : page->entries)
        if (lacksLocalChanges(entry.node, mark)) entry.node.lease = kNoInode;
    if (isMisled(page.errnoOrZero(), misled))
      return learn(inode,
                   [=, this] { readdir(inode, cookie, entriesMax, listed, answer, misled + 1); });
    if (page && page->next != 0 && page->isEmpty()) {
      // The next page also stands for this empty one, so it may be cached only if both may.
      auto joined = [answer, keepNames = page->keepNames](Result<DirPage> next) {
        if (next) next->keepNames &= keepNames;
        answer(std::move(next));
      };
      return readdir(inode, page->next, entriesMax, listed, std::move(joined), misled);
    }
    if (page && page->next != 0) page->end = false;
    answer(std::move(page));
  };
  ask<DirPage>(
      MdsCallKind::kReaddir, {mdt, inode},
      about(inode, &rpc::Session::Client::readdirRequest,
            [=](auto& request) {
              request.setCookie(cookie);
              request.setEntriesMax(entriesMax);
              request.setNamesOnly(listed == Listed::kNames);
              request.setWithData(listed == Listed::kNodesWithData);
              request.setMayOmitSnapshots(true);
            }),
      [=](auto& response) {
        auto page = decodePage(response, entriesMax);
        page.directory = inode;
        page.whole = cookie == 0 && page.end && page.next == 0;
        return page;
      },
      [this, whole = std::move(whole)](Result<DirPage> page) mutable {
        filterSnapshots(std::move(page), std::move(whole));
      });
}

// For an MDS that lists the entry. The directory gets its mark first, so attributes that are newer
// than the page have it. Cached attributes may be older.
void MdtRouter::filterSnapshots(Result<DirPage> page, Answer<DirPage> answer) {
  if (!page || page->omitsSnapshots || !listsSnapshotsName(*page)) return answer(std::move(page));
  const InodeId directory = page->directory;
  getattrAt(directory.birthMdt(), directory, /*mayEstimate=*/false,
            [page = *std::move(page), answer = std::move(answer)](Result<Node> node) mutable {
              if (!node) return answer(node.error());
              if ((node->attributes.flags & kHasSnapshots) != 0) dropSnapshotsName(page);
              answer(std::move(page));
            });
}

void MdtRouter::getattr(InodeId inode, bool mayEstimate, Answer<Node> answer, int misled) {
  auto whole = [=, this, answer = std::move(answer)](Result<Node> node) {
    if (!node || !S_ISDIR(node->attributes.mode)) return answer(std::move(node));
    striped_.learn(*node);
    auto mdts = striping::mdtsOf(node->stripes, inode);
    std::erase(mdts, inode.birthMdt());
    addParts(*std::move(node), std::move(mdts), answer, misled);
  };
  getattrAt(inode.birthMdt(), inode, mayEstimate, std::move(whole));
}

// Adds the attributes from the other MDTs that have entries of the directory.
void MdtRouter::addParts(Node node, std::vector<uint16_t> mdts, Answer<Node> answer, int misled) {
  if (mdts.empty()) return answer(std::move(node));
  struct Parts {
    Node node;
    size_t missing;
    int error = 0;
  };
  auto parts = std::make_shared<Parts>(Parts{std::move(node), mdts.size()});
  auto inode = parts->node.attributes.inode;
  for (auto mdt : mdts)
    getattrAt(mdt, inode, false, [=, this](Result<Node> part) {
      if (part)
        addPart(parts->node, *part);
      else
        parts->error = part.errnoOrZero();
      if (--parts->missing != 0) return;
      // The entries have moved to other MDTs in the meantime.
      if (parts->error == ESTALE && misled < kMisledMax)
        return getattr(inode, false, answer, misled + 1);
      if (parts->error != 0) return answer(Errno(parts->error));
      answer(parts->node);
    });
}

void MdtRouter::getattrAt(uint16_t mdt, InodeId inode, bool mayEstimate, Answer<Node> answer) {
  const auto fill = [=](auto& request) { request.setMayEstimate(mayEstimate); };
  ask<Node>(MdsCallKind::kGetattr, {mdt, inode},
            about(inode, &rpc::Session::Client::getattrRequest, fill), kNodeResult,
            std::move(answer));
}

// Fetches the attributes of an inode that another MDT has.
void MdtRouter::completeNode(std::optional<Node> node,
                             std::function<void(std::optional<Node>)> next) {
  if (!node || !node->elsewhere) return next(std::move(node));
  getattr(node->attributes.inode, /*mayEstimate=*/true,
          [next = std::move(next)](Result<Node> told) {
            next(told ? std::optional(*std::move(told)) : std::nullopt);
          });
}

void MdtRouter::completeOutcome(Result<Outcome> outcome, Answer<Outcome> answer) {
  bool whole = !outcome || !((outcome->node && outcome->node->elsewhere) ||
                             (outcome->exchanged && outcome->exchanged->elsewhere));
  if (whole) return answer(std::move(outcome));
  auto node = std::exchange(outcome->node, std::nullopt);
  completeNode(std::move(node), [this, outcome = *std::move(outcome),
                                 answer = std::move(answer)](std::optional<Node> node) mutable {
    outcome.keepName &= !node || mayKeepNameOf(*node);
    outcome.node = std::move(node);
    auto exchanged = std::exchange(outcome.exchanged, std::nullopt);
    completeNode(std::move(exchanged), [outcome = std::move(outcome), answer = std::move(answer)](
                                           std::optional<Node> exchanged) mutable {
      outcome.keepName &= !exchanged || mayKeepNameOf(*exchanged);
      outcome.exchanged = std::move(exchanged);
      answer(std::move(outcome));
    });
  });
}

}  // namespace trainfs::client
