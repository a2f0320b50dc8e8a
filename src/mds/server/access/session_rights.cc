#include "mds/server/access/session_rights.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "mds/coordination/leases/lease_service.h"
#include "mds/server/access/mutation_check.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"

namespace trainfs::mds {

// A client opens files under a delegation without telling the MDS, so a grant is proof enough.
Verdict checkOpenClaim(Inquiry& inquiry, const OpenedFile& file) {
  auto& principal = inquiry.principal();
  if (file.writing && principal.key().readOnly) return kReadOnlyKey;
  if (!principal.key().needsGrants()) return {};
  const uint8_t wanted = file.writing ? auth::kGrantWrite : kGrantBoth;
  const auto noted = principal.notedAccess(file.inode);
  uint8_t access = noted.value_or(0) | principal.verify(file.inode, file.grant);
  if ((access & wanted) == 0 && (file.writing || !noted)) {
    InodeFacts facts;
    auto verdict = inquiry.findHere(file.inode, facts);
    if (verdict.isAllowed()) verdict = inquiry.reachByName(facts);
    if (!verdict.isAllowed()) return verdict;
    const bool isRegular = S_ISREG(facts.attributes.mode);
    if (isRegular) access |= inquiry.grantableByMode(facts);
    if ((access & wanted) == 0 && (isRegular || file.writing)) return kNoPermission;
  }
  principal.noteOpen(file.inode, file.writing ? access : access & auth::kGrantRead);
  return {};
}

std::shared_ptr<SessionRights> SessionRights::attach(AccessService& service, Session& session,
                                                     auth::PeerKey key) {
  auto rights = std::static_pointer_cast<SessionRights>(session.access);
  if (rights) return rights;
  rights = std::make_shared<SessionRights>(service, session, std::move(key));
  session.access = rights;
  session.mayHaveOpen = [rights](const OpenedFile& file) { return rights->mayHaveOpen(file); };
  return rights;
}

SessionRights::SessionRights(AccessService& service, Session& session, auth::PeerKey key)
    : service_(service),
      session_(session),
      principal_(std::move(key), &session, service.parts.store) {}

int SessionRights::refuse(std::string_view action, InodeId inode, const Verdict& verdict) {
  return service_.refuse(session_.actor, action, inode, verdict);
}

// ---- open files ----

void SessionRights::adoptOpens() {
  principal_.dropClosed();
  Inquiry inquiry(service_, principal_);
  for (const auto& open : session_.opens) {
    if (!principal_.notedAccess(open.first))
      inquiry.decide([&] { return checkOpenClaim(inquiry, {open.first, open.second}); });
  }
}

bool SessionRights::mayHaveOpen(const OpenedFile& file) {
  Inquiry inquiry(service_, principal_);
  const auto verdict = inquiry.decide([&] { return checkOpenClaim(inquiry, file); });
  inquiry.prefetch();
  return refuse("recall", file.inode, verdict) == 0;
}

bool SessionRights::admitCreated(InodeId inode, bool writing) {
  const auto view = service_.parts.store.snapshot();
  const auto record = findInode(*view, inode);
  if (!record) return true;
  const auto file = localFacts(*view, record->attributes, record->parent);
  const auto& caller = principal_.caller();
  uint8_t access = caller.dataAccess(file);
  if (!writing || caller.hasForeignPrivileges(file)) access &= auth::kGrantRead;
  access |= principal_.openAccess(*view, inode).value_or(0);
  if (!record->isRegular() || (access & (writing ? auth::kGrantWrite : kGrantBoth)) == 0) {
    refuse("create", inode, kNoPermission);
    return false;
  }
  principal_.noteOpen(inode, access);
  return true;
}

bool SessionRights::hasForeignPrivileges(InodeId file) {
  if (principal_.caller().isRoot()) return false;
  const auto view = service_.parts.store.snapshot();
  const auto record = findInode(*view, file);
  return record && principal_.caller().hasForeignPrivileges(
                       localFacts(*view, record->attributes, record->parent));
}

// ---- mutations ----

std::unique_ptr<ChangeCheck> SessionRights::beginCheck() {
  return std::make_unique<MutationCheck>(*this);
}

void SessionRights::mapIdentity(Identity& identity) const {
  mds::mapIdentity(principal_.key(), identity);
}

// ---- delegations ----

InodeId SessionRights::parentOfRoot(const View& view) const {
  if (!principal_.key().isLimitedToDirectory()) return kNoInode;
  const auto root = findInode(view, principal_.key().root);
  return root ? coveringDirectory(view, *root) : kNoInode;
}

// Every path walk needs the attributes of the key's directory, so it is cached under its parent's
// delegation like any other. The client is told that it is cached under its own.
InodeId SessionRights::leaseFor(InodeId directory, InodeId inode) {
  const auto& key = principal_.key();
  if (!key.isLimitedToDirectory() || directory == inode) return directory;
  if (inode == key.root) return inode;
  Inquiry inquiry(service_, principal_);
  const auto verdict = inquiry.decide([&] { return inquiry.enter(directory); });
  if (!verdict.isUndecided()) return verdict.isAllowed() ? directory : kNoInode;
  inquiry.prefetch();
  const auto holders = service_.parts.leases.table().index().sessionsOf(directory);
  const bool hasDelegation = std::ranges::find(holders, session_.id) != holders.end();
  const bool isOutside = directory == parentOfRoot(*service_.parts.store.snapshot());
  return hasDelegation && !isOutside ? directory : kNoInode;
}

// The session cannot have cached such an inode: a rename to there has recalled it.
bool SessionRights::isSiblingOfRoot(const View& view, InodeId inode, InodeId parent) const {
  if (parent == kNoInode || inode == principal_.key().root) return false;
  const auto record = findInode(view, inode);
  return record && record->parent == parent && !principal_.openAccess(view, inode) &&
         (record->isDirectory() || record->attributes.links == 1);
}

std::vector<Recall> SessionRights::censor(std::vector<Recall> recalls) {
  if (!principal_.key().needsGrants()) return recalls;
  const auto view = service_.parts.store.snapshot();
  const InodeId parent = parentOfRoot(*view);
  Inquiry inquiry(service_, principal_);
  std::vector<Recall> censored;
  for (auto& recall : recalls) {
    const bool isOfParent = parent != kNoInode && recall.inode == parent;
    if (isOfParent && recall.what == Kept::kDirectory) {
      recall = {Kept::kAttributes, principal_.key().root};
    } else if (recall.what == Kept::kAttributes || recall.what == Kept::kData) {
      if (isOfParent || isSiblingOfRoot(*view, recall.inode, parent)) continue;
    } else if (isOfParent) {
      continue;
    } else if (!recall.name.empty()) {
      InodeFacts facts;
      const auto listable = inquiry.decide(
          [&] { return inquiry.useDirectory(recall.inode, principal_.caller(), kMayRead, facts); });
      if (!listable.isAllowed()) recall.name.clear();
    }
    censored.push_back(std::move(recall));
  }
  inquiry.prefetch();
  return censored;
}

// ---- projects ----

void SessionRights::noteProject(uint32_t project) {
  if (project == kNoProject || projects_.contains(project)) return;
  if (projects_.size() >= kProjectsMax) projects_.clear();
  projects_.insert(project);
}

bool SessionRights::maySeeProject(uint32_t project) const {
  return !principal_.key().needsGrants() || projects_.contains(project);
}

}  // namespace trainfs::mds
