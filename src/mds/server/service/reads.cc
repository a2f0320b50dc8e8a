// What Operations answers to questions: nodes as they are, with the true sizes of files that others
// are writing.
#include <dirent.h>
#include <sys/stat.h>

#include <algorithm>

#include "mds/replica/net/session_access.h"
#include "mds/server/service/operations.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {

namespace {

// Whether a writer of the file has died, so that only the OSTs know its size.
bool isSizeToBeAsked(const View& view, InodeId inode) {
  return related(view, Relation::kWriter, kMdsItself, inode);
}

// Asks on behalf of several sessions.
constexpr SessionId kNoAsker{UINT64_MAX};

// The file has been moved since `node` was read, or may have been truncated.
bool isGlimpseStale(const View& view, const Node& node, bool wasAnyFileTruncated) {
  const auto present = loadNode(view, node.attributes.inode);
  if (!present) return false;
  return present->layout().generation != node.layout().generation ||
         (wasAnyFileTruncated && present->attributes.settings != node.attributes.settings);
}

size_t countWriters(const View& view, InodeId inode, size_t most) {
  size_t count = 0;
  auto prefix = byInodePrefix(Relation::kWriter, inode);
  view.scan(prefix, prefix, [&](std::string_view, std::string_view) { return ++count < most; });
  return count;
}

}  // namespace

bool Operations::hasManyWriters(InodeId inode) const {
  return countWriters(*parts_.store.snapshot(), inode, kWritersAskedMax + 1) > kWritersAskedMax;
}

void Operations::lend(const Session& session, Node& node, InodeId directory, bool listed) {
  if (node.elsewhere) return;
  const InodeId inode = node.attributes.inode;
  // A file without links goes when those who have it open close it, and nobody else is asked then.
  if (node.attributes.links == 0 && !isOrphanOf(session, inode)) return;
  // The client could queue the rename of a file that it caches, and the rename has to fail.
  if (S_ISREG(node.attributes.mode) &&
      parts_.leases.holds().guards().refusesRenameOf(inode, session.clientName))
    return;
  InodeId shown = directory;
  if (directory == kNoInode) {
    directory = node.parent == kNoInode ? inode : node.parent;
    shown = session.access ? session.access->leaseFor(directory, inode) : directory;
    if (shown == kNoInode) return;
  }
  bool may = parts_.leases.keepInode(session, directory, inode, listed);
  node.lease = may ? shown : kNoInode;
  if (may && S_ISREG(node.attributes.mode))
    parts_.leases.table().noteFile(session.id, directory, node.attributes.sizeBytes);
  if (S_ISDIR(node.attributes.mode)) parts_.leases.table().noteSubdirectory(session.id, directory);
}

Operations::StoredNode Operations::withWriters(const View& view, const Session& session,
                                               Result<Node> node) {
  const bool others = node && writtenByOthers(view, session.id, *node);
  return {std::move(node), others};
}

LookedUp Operations::grantEntry(const Session& session, InodeId parent, std::string_view name,
                                StoredNode stored, bool& others) {
  others = false;
  LookedUp found{.node = std::move(stored.node)};
  auto& node = found.node;
  // Other MDTs' directories may have names of it that have come or gone.
  if (node && parts_.participant.isUncertain(node->attributes.inode)) {
    node = nodeElsewhere(node->attributes.inode, IFTODT(node->attributes.mode));
    return found;
  }
  others = stored.isWrittenByOthers;
  if (node || node.error() == Errno(ENOENT))
    found.keepName = parts_.leases.keepName(session, parent, std::string(name), node.ok());
  if (node && !others) lend(session, *node, parent);
  return found;
}

std::optional<LookedUp> Operations::lookupAtOnce(const Session& session, InodeId parent,
                                                 std::string_view name) {
  if (parts_.promised.has(parent)) return std::nullopt;
  auto stored = parts_.readers.readAtOnce([&](const View& view) {
    return withWriters(view, session, mds::lookup(view, parent, name));
  });
  if (!stored) return std::nullopt;
  bool others = false;
  auto found = grantEntry(session, parent, name, *std::move(stored), others);
  if (others || holdAgainst(session.id, parent, found.node) != kNoInode) return std::nullopt;
  return found;
}

kj::Promise<LookedUp> Operations::lookup(std::shared_ptr<Session> session, InodeId parent,
                                         std::string_view name) {
  Reading reading(parts_.readers, [parent, name = std::string(name)](const View& view) {
    return mds::lookup(view, parent, name);
  });
  if (reading.isPending()) co_await reading.wait();
  bool others = false;
  LookedUp found{.node = Errno(ENOENT)};
  for (;;) {
    if (parts_.promised.has(parent)) co_await parts_.participant.certain(parent);
    auto view = parts_.store.snapshot();
    auto stored = withWriters(*view, *session, reading.take());
    view = nullptr;
    found = grantEntry(*session, parent, name, std::move(stored), others);
    const InodeId held = holdAgainst(session->id, parent, found.node);
    if (held == kNoInode) break;
    co_await parts_.leases.holds().returned(held);
  }
  // What is damaged can be looked up all the same, and so be removed.
  if (others) (void)co_await settle(session->id, *found.node);
  co_return found;
}

Result<Node> Operations::grantInode(const Session& session, StoredNode stored, bool& others) {
  others = stored.isWrittenByOthers;
  if (stored.node && !others) lend(session, *stored.node);
  return std::move(stored.node);
}

std::optional<Result<Node>> Operations::getattrAtOnce(const Session& session, InodeId inode) {
  if (parts_.promised.has(inode)) return std::nullopt;
  auto stored = parts_.readers.readAtOnce(
      [&](const View& view) { return withWriters(view, session, loadNode(view, inode)); });
  if (!stored) return std::nullopt;
  bool others = false;
  auto node = grantInode(session, *std::move(stored), others);
  if (others || holdAgainst(session.id, inode, node) != kNoInode) return std::nullopt;
  return std::optional<Result<Node>>(std::in_place, std::move(node));
}

kj::Promise<Result<Node>> Operations::getattr(std::shared_ptr<Session> session, InodeId inode,
                                              Size size) {
  Reading reading(parts_.readers, [inode](const View& view) { return loadNode(view, inode); });
  if (reading.isPending()) co_await reading.wait();
  for (;;) {
    if (parts_.promised.has(inode)) co_await parts_.participant.certain(inode);
    const InodeId held = holdAgainst(session->id, inode);
    if (held == kNoInode) break;
    co_await parts_.leases.holds().returned(held);
  }
  bool others = false;
  auto view = parts_.store.snapshot();
  auto node = grantInode(*session, withWriters(*view, *session, reading.take()), others);
  view = nullptr;
  if (others) {
    if (auto settled = co_await settle(session->id, *node, size); !settled)
      co_return settled.error();
  }
  co_return node;
}

kj::Promise<Result<Node>> Operations::sizeOf(InodeId inode) {
  auto node = loadNode(*parts_.store.snapshot(), inode);
  if (!node || !writtenByOthers(*parts_.store.snapshot(), kNoAsker, *node)) co_return node;
  if (auto settled = co_await settle(kNoAsker, *node, Size::kExact); !settled)
    co_return settled.error();
  co_return node;
}

kj::Promise<Result<DirPage>> Operations::readdir(std::shared_ptr<Session> session, InodeId inode,
                                                 uint64_t cookie, uint32_t entriesMax,
                                                 Listed listed, bool mayOmitSnapshots) {
  Reading reading(parts_.readers, [=](const View& view) {
    return mds::readdir(view, inode, cookie, entriesMax, listed, mayOmitSnapshots);
  });
  if (reading.isPending()) co_await reading.wait();
  for (;;) {
    if (parts_.promised.has(inode)) co_await parts_.participant.certain(inode);
    if (!parts_.leases.holds().isHeldByOther(session->id, inode)) break;
    co_await parts_.leases.holds().returned(inode);
  }
  auto view = parts_.store.snapshot();  // before the page; see withWriters()
  auto page = reading.take();
  if (!page) co_return page;
  std::vector<Node*> unsettled;
  page->keepNames = parts_.leases.keepNames(*session, inode);
  page->clients = parts_.leases.table().index().holdersOf(inode);
  page->isSoleClient = page->keepNames && page->clients == 1;
  for (auto& entry : page->entries) {
    if (parts_.participant.isUncertain(entry.inode))
      entry.node = nodeElsewhere(entry.inode, IFTODT(entry.node.attributes.mode));
    else if (writtenByOthers(*view, session->id, entry.node))
      unsettled.push_back(&entry.node);
    else
      lend(*session, entry.node, inode, true);
  }
  view = nullptr;
  for (size_t begin = 0; begin < unsettled.size(); begin += kGlimpsesAtOnce) {
    size_t count = std::min(kGlimpsesAtOnce, unsettled.size() - begin);
    auto glimpses = kj::heapArrayBuilder<kj::Promise<Status>>(count);
    for (size_t i = 0; i < count; ++i) glimpses.add(settle(session->id, *unsettled[begin + i]));
    co_await kj::joinPromisesFailFast(glimpses.finish());
  }
  co_return page;
}

kj::Promise<Result<NamesPage>> Operations::names(InodeId inode, InodeId root, NameCursor after) {
  Reading reading(parts_.readers,
                  [=](const View& view) { return namesOf(view, inode, root, after); });
  if (reading.isPending()) co_await reading.wait();
  auto found = reading.take();
  if (!found) co_return found.error();
  auto page = std::move(found->page);
  auto names = std::exchange(page.names, {});
  for (size_t i = 0; i < names.size(); ++i) {
    auto& name = names[i];
    if (auto& above = found->above[i]) {
      auto way = co_await parts_.participant.pathFrom(*above, root);
      if (!way) continue;  // it has gone meanwhile, or is not below the root
      if (name.name.empty()) name.name = way->name;
      bool fits = way->path.size() + name.path.size() <= kPathBytesMax;
      name.path = fits ? way->path + name.path : std::string();
    }
    page.names.push_back(std::move(name));
  }
  co_return page;
}

bool Operations::isOrphanOf(const Session& session, InodeId inode) const {
  return related(*parts_.store.snapshot(), Relation::kOrphan, session.id, inode);
}

bool Operations::writtenByOthers(const View& view, SessionId asker, const Node& node) {
  if (!S_ISREG(node.attributes.mode) || node.elsewhere) return false;
  if (parts_.truncations.has(node.attributes.inode)) return true;
  if (!parts_.sessions.mayBeOpen(node.attributes.inode) && !parts_.recovery.pending()) return false;
  size_t writers = countWriters(view, node.attributes.inode, 2);
  return writers > 1 ||
         (writers == 1 && !related(view, Relation::kWriter, asker, node.attributes.inode));
}

std::optional<LeaseService::Writers> Operations::otherWriters(SessionId asker, InodeId inode) {
  LeaseService::Writers writers;
  for (auto id : writersOf(*parts_.store.snapshot(), inode)) {
    if (id == asker || id == kMdsItself) continue;
    auto writer = parts_.sessions.find(id);
    if (!writer || writer->ending) return std::nullopt;
    writers.push_back(std::move(writer));
  }
  return writers;
}

kj::Promise<bool> Operations::fill(std::shared_ptr<Session> session, InodeId inode) {
  // Others may begin to write it meanwhile.
  for (int attempt = 0; attempt < kGlimpsesOfOneFile; ++attempt) {
    auto writers = otherWriters(session->id, inode);
    if (!writers || isSizeToBeAsked(*parts_.store.snapshot(), inode)) co_return false;
    if (parts_.leases.fill(session->id, inode, *writers)) co_return true;
    if (!co_await parts_.leases.haveTell(inode, std::move(*writers))) co_return false;
  }
  co_return false;
}

kj::Promise<std::optional<FileTruth>> Operations::askWriters(SessionId asker, InodeId inode) {
  // None of them buffers writes: that needs the file's data, which the next writer has recalled.
  if (hasManyWriters(inode)) co_return std::nullopt;
  if (auto writers = otherWriters(asker, inode))
    if (auto told = co_await parts_.glimpse.askWriters(inode, std::move(*writers))) co_return told;
  const auto writers = writersOf(*parts_.store.snapshot(), inode);
  const auto deadline = parts_.glimpse.patience();
  const auto node = loadNode(*parts_.store.snapshot(), inode);
  const auto layout = node ? node->layout() : Layout{};
  for (auto writer : writers) {
    const auto session = parts_.sessions.find(writer);
    if (writer == asker || !session || !session->writesBack) continue;
    co_await parts_.leases.writtenBack(writer, inode, deadline)
        .exclusiveJoin(parts_.glimpse.failWhenDown(layout));
  }
  co_return std::nullopt;
}

// A writer is not asked on its own behalf, so its answer cannot be shared unless no writer is
// asked.
kj::Promise<Status> Operations::settle(SessionId asker, Node& node, Size size) {
  const InodeId inode = node.attributes.inode;
  auto& truncations = parts_.truncations;
  try {
    if (size == Size::kMayEstimate && truncations.has(inode))
      co_await awaitTruncation(node, truncations.shortDeadline());
    const bool alone = related(*parts_.store.snapshot(), Relation::kWriter, asker, inode) &&
                       !hasManyWriters(inode);
    co_return co_await (alone ? settleAlone(asker, node) : settleTogether(node));
  } catch (const kj::Exception& exception) {
    if (size == Size::kExact || exception.getType() != kj::Exception::Type::OVERLOADED) throw;
  }
  co_return estimate(node);
}

// Throws OVERLOADED after the deadline, or as soon as an OST of the file is down.
kj::Promise<void> Operations::awaitTruncation(Node node, kj::TimePoint deadline) {
  while (parts_.truncations.has(node.attributes.inode))
    co_await parts_.truncations.changed(deadline).exclusiveJoin(
        parts_.glimpse.failWhenDown(node.layout()));
}

Status Operations::estimate(Node& node) {
  auto recorded = loadNode(*parts_.store.snapshot(), node.attributes.inode);
  if (!recorded) return recorded.error();
  node = *std::move(recorded);
  node.estimated = true;
  if (auto sizeBytes = parts_.truncations.pendingSize(node.attributes.inode)) {
    node.attributes.sizeBytes = *sizeBytes;
    ++node.attributes.settings;
  }
  return Done{};
}

kj::Promise<Status> Operations::settleTogether(Node& node) {
  const InodeId inode = node.attributes.inode;
  auto& rounds = sizeRounds_[inode];
  ++rounds.askers;
  KJ_DEFER(if (--rounds.askers == 0) sizeRounds_.erase(inode));
  // A failure may be shared with later requests too: the client retries.
  const uint64_t wanted = rounds.begun + 1, finishedBefore = rounds.finished;
  while (rounds.finished < wanted && !(rounds.failure && rounds.finished > finishedBefore)) {
    if (rounds.running) {
      co_await rounds.ended.wait();
      continue;
    }
    rounds.running = true;
    KJ_DEFER(rounds.running = false; rounds.ended.notify());
    const uint64_t round = ++rounds.begun;
    Node settled = node;
    try {
      auto status = co_await settleAlone(kNoAsker, settled);
      rounds.status = status;
      rounds.node = std::move(settled);
      rounds.failure.reset();
    } catch (const kj::Exception& exception) {
      rounds.failure.emplace(exception);
    }
    rounds.finished = round;
  }
  if (rounds.failure) kj::throwFatalException(kj::cp(*rounds.failure));
  if (rounds.status || rounds.status.error() == Errno(EIO)) node = rounds.node;
  co_return Status(rounds.status);
}

kj::Promise<Status> Operations::settleAlone(SessionId asker, Node& node) {
  const InodeId inode = node.attributes.inode;
  auto& truncations = parts_.truncations;
  const auto deadline = truncations.deadline();
  bool wasTruncated = false;  // by a truncation that began after this request
  for (int attempt = 0; attempt < kGlimpsesOfOneFile; ++attempt) {
    if (truncations.has(inode)) co_await awaitTruncation(node, deadline);
    auto told = co_await askWriters(asker, inode);
    {
      auto view = parts_.store.snapshot();
      auto present = loadNode(*view, inode);
      if (!present) co_return present.error();
      node = *std::move(present);
      if (!writtenByOthers(*view, asker, node)) co_return Done{};
      bool wrote = told && (told->sizeBytes != 0 || told->mtime != Time{});
      bool current = !wrote || told->settings == node.attributes.settings;
      if (told && !told->exists.empty() && told->generation < node.layout().generation)
        current = false;
      if (told && !told->overtaken && current && !isSizeToBeAsked(*view, inode)) {
        mergeTruth(node, *told);
        co_return Done{};
      }
    }
    if (truncations.has(inode)) {
      wasTruncated = true;
      continue;
    }
    auto begun = truncations.begun();
    auto truth = co_await parts_.glimpse.ask(inode, node.layout(), parts_.glimpse.patience());
    // The OSTs' clocks are others than the one that the writer will report by.
    if (told && told->mtime != Time{}) truth.mtime = told->mtime;
    mergeTruth(node, truth);
    // After a truncation, some objects may have shown the old size and some the new one.
    wasTruncated |= truncations.has(inode);
    if (truncations.has(inode) ||
        isGlimpseStale(*parts_.store.snapshot(), node, truncations.begun() != begun))
      continue;
    if (truth.error != 0) co_return Errno(EIO);
    co_return Done{};
  }
  if (!wasTruncated)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "the layout or size of a file keeps changing"));
  // The record then lacks only writes that are concurrent with this request.
  co_await awaitTruncation(node, deadline);
  auto recorded = loadNode(*parts_.store.snapshot(), inode);
  if (!recorded) co_return recorded.error();
  node = *std::move(recorded);
  co_return Done{};
}

}  // namespace trainfs::mds
