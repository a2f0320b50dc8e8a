#include "mds/maintenance/buckets/bucket_names.h"

#include <utility>

#include "mds/cluster/services/mdt_table.h"
#include "mds/cluster/services/own_commands.h"
#include "mds/cluster/services/reaper.h"
#include "mds/coordination/leases/outdated.h"
#include "mds/maintenance/buckets/import_plan.h"
#include "mds/maintenance/buckets/origin_scan.h"
#include "mds/readers/readers.h"
#include "mds/replica/net/wire.h"
#include "mds/state/namespace/buckets/imports.h"
#include "mds/state/namespace/buckets/key_index.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/namespace.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

constexpr size_t kLinkSourceBytesMax = 2 * kKiB;
// Keeps a command far below kCommandBytesMax. After a failover, each session that has not resumed
// yet holds every file.
constexpr size_t kHoldersPerImportMax = 4096;
constexpr size_t kRemovalParentsMax = 1024, kVersionsPerCommandMax = 128;

BucketLink decodeLinkRequest(rpc::bucket::Link::Reader in) {
  return {.bucket = std::string(text(in.getBucket())),
          .directory = {in.getDirectory()},
          .source = std::string(text(in.getSource()).substr(0, kLinkSourceBytesMax)),
          .versioned = in.getVersioned(),
          .refreshedSeconds = in.getRefreshedSeconds(),
          .conflicts = in.getConflicts(),
          .skipped = in.getSkipped(),
          .endpoint = std::string(text(in.getEndpoint()).substr(0, kLinkSourceBytesMax))};
}

Layout layoutForImports(const View& view, InodeId directory, std::string_view ofRoot) {
  auto layout = inheritedLayout(view, directory, ofRoot);
  if (layout.components.empty()) layout = striping::defaultLayout();
  layout.generation = 1;
  return layout;
}

// The primary name of a file, if it may be removed.
Result<UnlinkOp> planRemoval(const View& view, InodeId inode, const RemoveImportedOp& op) {
  const auto file = findInode(view, inode);
  if (!file || file->attributes.links == 0) return Errno(ENOENT);
  if (auto allowed = mayRemoveImported(view, *file, op.origin, op.onlyReleased); !allowed)
    return allowed.error();
  if (auto allowed = checkRemovalGuards(view, *file, op); !allowed) return allowed.error();
  const auto entry = entryAt(view, {file->parent, EntryPlace::fromCookie(file->place)});
  if (!entry) return Errno(EXDEV);
  return UnlinkOp{file->parent, std::string(parseEntryKey(entry->key).name)};
}

// Logs all commands at once, because a client could open a file between two of them. Gives the
// errno for each of their files, or 0.
kj::Promise<std::vector<int>> runImports(PolicyParts parts, std::vector<ImportOp> ops,
                                         SessionId session) {
  auto running = kj::heapArrayBuilder<kj::Promise<Outcome>>(ops.size());
  for (auto& op : ops) {
    // New inode numbers must reach the log in their order.
    const auto build = [&choices = parts.choices, &op] {
      for (auto& file : op.files) file.newInode = choices.newInode();
      return Operation(op);
    };
    running.add(parts.commands.runBuilt(build, session));
  }
  const auto outcomes = co_await kj::joinPromises(running.finish());
  parts.reaper.kick();
  const auto view = parts.store.snapshot();
  std::vector<int> errors;
  for (size_t i = 0; i < ops.size(); ++i) {
    const auto& outcome = outcomes[i];
    const int error = outcome.error != 0 ? outcome.error : static_cast<int>(outcome.value);
    for (const auto& file : ops[i].files)
      errors.push_back(error != 0 && !view->get(inodeKey(file.newInode)) ? error : 0);
  }
  co_return errors;
}

kj::Promise<int> runVersionUpdates(PolicyParts parts, UpdateVersionsOp all, SessionId session) {
  while (!all.files.empty()) {
    UpdateVersionsOp op;
    for (; !all.files.empty() && op.files.size() < kVersionsPerCommandMax; all.files.pop_back())
      op.files.push_back(std::move(all.files.back()));
    const auto outcome = co_await parts.commands.run(std::move(op), session);
    if (outcome.error != 0) co_return outcome.error;
  }
  co_return 0;
}

// An update without a change enters a kept file from a lower feature level into the index of keys.
UpdateVersionsOp planIndexing(const View& view, const OriginPage& page) {
  UpdateVersionsOp op;
  if (!hasSafeBuckets(view)) return op;
  for (const auto& file : page.files) {
    const auto& origin = file.record->origin;
    if (file.record->isKept() && !origin.version.empty() && !isFileOfKey(view, file.inode, origin))
      op.files.push_back({file.inode, origin, origin.version});
  }
  return op;
}

// Those that still have an origin.
std::vector<BucketFile> findFilesAgain(const View& view, const std::vector<InodeId>& inodes) {
  std::vector<BucketFile> files;
  for (const InodeId inode : inodes)
    if (auto file = findBucketFile(view, inode); file && file->record)
      files.push_back(*std::move(file));
  return files;
}

}  // namespace

kj::Promise<int> BucketNames::serve(SessionId session, InodeId inode, Request::Reader request,
                                    Reply::Builder reply) {
  switch (request.which()) {
    case Request::LINK:
    case Request::REFRESHED: {
      auto link = decodeLinkRequest(request.isLink() ? request.getLink() : request.getRefreshed());
      if (link.directory == kNoInode) return EINVAL;
      if (!hasSafeBuckets(*parts_.store.snapshot())) link.endpoint.clear();
      return storeLink({.link = std::move(link), .mustExist = request.isRefreshed()}, reply);
    }
    case Request::UNLINK:
      return storeLink({.link = {.bucket = std::string(text(request.getUnlink()))}}, reply);
    case Request::SCAN:
      return scan(std::string(text(request.getScan().getBucket())), {request.getScan().getAfter()},
                  request.getScan().getLists(), reply);
    case Request::FORGET:
      return forget(std::string(text(request.getForget().getBucket())),
                    {request.getForget().getAfter()}, reply);
    case Request::IMPORT_FILES:
      return importFiles(session, inode, request.getImportFiles(), reply);
    case Request::REMOVE:
      return remove(session, inode, request.getRemove());
    case Request::OVERWRITE:
      return overwrite(request.getOverwrite(), reply);
    case Request::ADOPT:
      return adopt(session, inode, request.getAdopt());
    default:
      return EINVAL;
  }
}

kj::Promise<int> BucketNames::storeLink(StoreBucketLinkOp op, Reply::Builder reply) {
  const auto& bucket = op.link.bucket;
  if (!parts_.mdts.isHere(kRootInode) || bucket.empty() || bucket.size() > kBucketNameBytesMax)
    co_return EINVAL;
  const auto outcome = co_await parts_.commands.run(std::move(op));
  if (outcome.error == E2BIG)
    reply.setMessage(kj::str("a file system can have at most ", kBucketLinksMax, " links"));
  co_return outcome.error;
}

kj::Promise<int> BucketNames::scan(std::string bucket, InodeId after, rpc::bucket::ScanList list,
                                   Reply::Builder reply) {
  if (list == rpc::bucket::ScanList::RELEASABLE) {
    const auto readPage = releasable.begin(bucket, after, parts_.timer.now());
    const auto found = co_await parts_.readers.scan(readPage);
    releasable.end(found);
    encode(found.origins, list, reply);
    co_return 0;
  }
  const auto read = [bucket, after](const View& view) {
    auto page = scanOrigins(view, bucket, after);
    auto unindexed = planIndexing(view, page);
    return std::pair(std::move(page), std::move(unindexed));
  };
  auto found = co_await parts_.readers.scan(read);
  // After a failure, the next scan tries again.
  co_await runVersionUpdates(parts_, std::move(found.second), kMdsItself);
  encode(found.first, list, reply);
  co_return 0;
}

// The second reading finds the files that were released before the command.
kj::Promise<int> BucketNames::forget(std::string bucket, InodeId after, Reply::Builder reply) {
  const auto read = [bucket, after](const View& view) { return scanOrigins(view, bucket, after); };
  auto page = co_await parts_.readers.scan(read);
  ForgetOriginsOp op{.bucket = bucket};
  for (const auto& file : page.files) op.files.push_back(file.inode);
  if (!op.files.empty()) {
    const auto outcome = co_await parts_.commands.run(op);
    if (outcome.error != 0) co_return outcome.error;
  }
  page.files = findFilesAgain(*parts_.store.snapshot(), op.files);
  encode(page, rpc::bucket::ScanList::ALL, reply);
  co_return 0;
}

kj::Promise<int> BucketNames::importFiles(SessionId session, InodeId directory,
                                          Request::ImportFiles::Reader request,
                                          Reply::Builder reply) {
  const auto entries = decodeImports(request.getEntries());
  if (!entries) co_return entries.error().code();
  auto hold = names_.hold();
  for (const auto& entry : *entries) hold.name(directory, entry.file.name);
  if (!hold.isFirst()) co_await hold.untilFirst();
  const Readers::Touch touch = [directory, all = *entries](const View& view) {
    (void)planImport(view, directory, all);
  };
  if (!parts_.readers.isInMemory(touch)) co_await parts_.readers.load(touch);

  // The agent's own client cannot know what changes, so it is recalled like the others.
  LeaseService::Claim claim(parts_.leases, kMdsItself);
  auto plan = planImport(*parts_.store.snapshot(), directory, *entries);
  while (plan && !plan->files.empty() && !mayChange(directory, std::move(plan->outdated), claim)) {
    co_await awaitChange(directory, claim);
    plan = planImport(*parts_.store.snapshot(), directory, *entries);
  }
  if (!plan) co_return plan.error().code();
  if (!plan->files.empty()) {
    const ImportOp empty{
        .directory = directory,
        .uid = request.getUid(),
        .gid = request.getGid(),
        .mode = request.getMode(),
        .layout = layoutForImports(*parts_.store.snapshot(), directory, parts_.mdts.rootLayout())};
    std::vector<ImportOp> ops{empty};
    for (auto& file : plan->files) {
      if (ops.back().holders.size() >= kHoldersPerImportMax) ops.push_back(empty);
      if (file.replaced != kNoInode) addHolders(file.replaced, hold, ops.back().holders);
      ops.back().files.push_back(std::move(file));
    }
    const auto errors = co_await runImports(parts_, std::move(ops), session);
    for (size_t i = 0; i < errors.size(); ++i)
      if (errors[i] != 0) plan->outcomes[plan->entries[i]] = {.error = errors[i]};
  }
  const int error = co_await runVersionUpdates(parts_, std::move(plan->updates), session);
  if (error != 0) co_return error;
  auto outcomes = reply.initOutcomes(plan->outcomes.size());
  for (size_t i = 0; i < plan->outcomes.size(); ++i) {
    outcomes[i].setKind(plan->outcomes[i].kind);
    outcomes[i].setError(plan->outcomes[i].error);
    outcomes[i].setMdt(plan->outcomes[i].mdt);
    if (const auto& present = plan->outcomes[i].present; !present.empty())
      outcomes[i].setPresent(present.c_str());
  }
  co_return 0;
}

// Each round removes one name.
kj::Promise<int> BucketNames::remove(SessionId session, InodeId file,
                                     Request::Remove::Reader request) {
  if (request.getParents().size() > kRemovalParentsMax) co_return E2BIG;
  RemoveImportedOp wanted{.origin = decodeBucketOrigin(request.getOrigin()),
                          .onlyReleased = request.getOnlyReleased(),
                          .within = {request.getWithin()}};
  for (const uint64_t parent : request.getParents()) wanted.parents.push_back({parent});
  for (;;) {
    auto unlink = planRemoval(*parts_.store.snapshot(), file, wanted);
    if (!unlink) co_return unlink.error() == Errno(ENOENT) ? 0 : unlink.error().code();
    const InodeId directory = unlink->parent;
    auto hold = names_.hold();
    hold.name(directory, unlink->name);
    if (!hold.isFirst()) co_await hold.untilFirst();
    LeaseService::Claim claim(parts_.leases, kMdsItself);
    while (!mayChange(directory, outdatedBy(*parts_.store.snapshot(), *unlink), claim))
      co_await awaitChange(directory, claim);
    const auto named = lookup(*parts_.store.snapshot(), directory, unlink->name);
    if (!named || named->attributes.inode != file) co_return ESTALE;
    addHolders(file, hold, unlink->holders);
    auto op = wanted;
    op.unlink = *std::move(unlink);
    if (!hasSafeBuckets(*parts_.store.snapshot())) op.within = kNoInode;
    const auto outcome = co_await parts_.commands.run(std::move(op), session);
    if (outcome.error != 0) co_return outcome.error;
    parts_.reaper.kick();
  }
}

kj::Promise<int> BucketNames::overwrite(Request::Overwrite::Reader request, Reply::Builder reply) {
  if (!hasSafeBuckets(*parts_.store.snapshot())) co_return EOPNOTSUPP;
  PinOriginsOp op{.origin = decodeBucketOrigin(request.getOrigin())};
  if (!isValid(op.origin)) co_return EINVAL;
  const auto read = [origin = op.origin, id = request.getExportId(), pins = request.getPins(),
                     after = InodeId{request.getAfter()}](const View& view) {
    return std::pair(isOwnExport(view, origin, id),
                     pins ? scanVersion(view, origin, after) : OriginPage{});
  };
  auto found = co_await parts_.readers.scan(read);
  reply.setOwn(found.first);
  auto& page = found.second;
  for (const auto& file : page.files) {
    const bool neverHadData = file.sealed && file.released && !file.record->isKept();
    if (file.inode.value != request.getExcept() && (!neverHadData || request.getPinsSnapshots()))
      op.files.push_back(file.inode);
  }
  if (!op.files.empty()) {
    const auto outcome = co_await parts_.commands.run(op);
    if (outcome.error != 0) co_return outcome.error;
  }
  page.files = findFilesAgain(*parts_.store.snapshot(), op.files);
  encode(page, rpc::bucket::ScanList::RELEASED, reply);
  co_return 0;
}

kj::Promise<int> BucketNames::adopt(SessionId session, InodeId file,
                                    Request::Adopt::Reader request) {
  if (!hasSafeBuckets(*parts_.store.snapshot())) co_return EOPNOTSUPP;
  AdoptOp op{.inode = file,
             .origin = decodeBucketOrigin(request.getOrigin()),
             .attempt = request.getAttempt(),
             .begins = request.getBegins(),
             .isEqual = request.getIsEqual(),
             .mtimeSeconds = request.getMtimeSeconds()};
  if (!isValid(op.origin)) co_return EINVAL;
  const auto outcome = co_await parts_.commands.run(std::move(op), session);
  if (outcome.error == 0 && !request.getBegins()) releasable.noteData(file);
  co_return outcome.error;
}

bool BucketNames::mayChange(InodeId directory, Outdated outdated, LeaseService::Claim& claim) {
  const bool isBusy = promised_.has(directory) || parts_.leases.holds().isHeld(directory);
  return claim.covers(isBusy ? Outdated{} : std::move(outdated)) && !isBusy;
}

kj::Promise<void> BucketNames::awaitChange(InodeId directory, LeaseService::Claim& claim) {
  if (auto& holds = parts_.leases.holds(); holds.isHeld(directory)) {
    holds.recall(directory);
    return holds.returned(directory);
  }
  if (promised_.has(directory)) return promised_.changed();
  return parts_.leases.recall(claim).ignoreResult();
}

void BucketNames::addHolders(InodeId file, NamesInFlight::Hold& hold,
                             std::vector<std::pair<InodeId, SessionId>>& holders) {
  hold.doom(file);
  for (const SessionId holder : parts_.sessions.holders(file)) holders.emplace_back(file, holder);
  // An earlier release would take away what the holders are about to get.
  parts_.commands.runWhatWaits();
}

}  // namespace trainfs::mds
