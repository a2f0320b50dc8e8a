#include "mds/server/access/inquiry.h"

#include <kj/debug.h>
#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>
#include <vector>

#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/leases/lease_service.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "trainfs/protocol/absent_xattrs.h"
#include "trainfs/protocol/acl_names.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kInquiryTimeout = 2 * kj::SECONDS;  // of one round; the client retries

constexpr Verdict kNotKnownYet{Verdict::kUndecided};
constexpr Verdict kNoSuchInode{ESTALE};
constexpr Verdict kOutsideOfKey{ESTALE, "it is outside the key's directory"};
constexpr Verdict kNotSearchable{EACCES, "a directory above it is not searchable"};
constexpr Verdict kTooManySteps{ESTALE, "it has too many directories above it"};

// The next directory, from `first` on, with a further name of the file; or no inode.
InodeId nextLinkDirectory(const View& view, InodeId file, InodeId first) {
  InodeId found;
  view.scan(linkKey(file, {first, {.hash = 0}}), linksPrefix(file),
            [&](std::string_view key, std::string_view /*value*/) {
              found = placeOfLink(key).parent;
              return false;
            });
  return found;
}

}  // namespace

InodeFacts localFacts(const View& view, const Attributes& attributes, InodeId parent) {
  InodeFacts facts{.attributes = attributes, .parent = parent};
  if ((attributes.acls & kHasAccessAcl) != 0)
    facts.acl = view.get(xattrKey(attributes.inode, kAccessAclXattr)).value_or("missing");
  if (S_ISREG(attributes.mode) && (attributes.absentXattrs & kNoCapability) == 0)
    facts.hasCapability = view.get(xattrKey(attributes.inode, "security.capability")).has_value();
  return facts;
}

Inquiry::Inquiry(AccessService& service, Principal& principal)
    : service_(service),
      principal_(principal),
      oldestValid_(service.parts.timer.now() - kAccessCacheLifetime),
      serialAtStart_(service.remote.lastSerial()),
      attachment_(principal.session() == nullptr ? 0 : principal.session()->attachment),
      oldestUsed_(oldestValid_) {}

// ---- deciding and waiting ----

Verdict Inquiry::decide(kj::FunctionParam<Verdict()> rule) {
  view_ = service_.parts.store.snapshot();
  KJ_DEFER(view_ = nullptr);
  acceptsOldFacts_ = true;
  usedOldFacts_ = false;
  sawUncertain_ = kNoInode;
  auto verdict = rule();
  if (verdict.isRefused() && usedOldFacts_) {
    acceptsOldFacts_ = false;
    verdict = rule();
  }
  // The client may have the reply to a cross-MDT transaction that this MDT has yet to apply.
  if (!verdict.isRefused() || sawUncertain_ == kNoInode) return verdict;
  awaitedTransaction_ = sawUncertain_;
  return kNotKnownYet;
}

kj::Promise<void> Inquiry::wait() {
  if (++rounds_ > kRoundsMax)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "the access check keeps being interrupted"));
  steps_ = 0;
  co_await service_.parts.timer.timeoutAfter(kInquiryTimeout, gather());
  const Session* session = principal_.session();
  if (session != nullptr && (session->ending || session->attachment != attachment_)) {
    kj::throwFatalException(
        KJ_EXCEPTION(DISCONNECTED, "the session has ended or has a newer connection"));
  }
}

// One MDT that is down must not keep the facts of the others from being used.
kj::Promise<void> Inquiry::gather() {
  const auto inodes = std::exchange(wantedInodes_, {});
  auto fetches = kj::heapArrayBuilder<kj::Promise<void>>(inodes.size());
  for (const InodeId inode : inodes) fetches.add(service_.remote.fetch(inode));
  const auto name = std::exchange(wantedName_, std::nullopt);
  const InodeId uncertain = std::exchange(awaitedTransaction_, kNoInode);
  const InodeId held = std::exchange(awaitedHold_, kNoInode);
  co_await kj::joinPromises(fetches.finish());
  if (name) remoteName_ = co_await service_.remote.fetchName(name->first, name->second);
  if (uncertain != kNoInode) co_await service_.parts.participant.certain(uncertain);
  if (held != kNoInode) co_await service_.parts.leases.holds().returned(held);
}

void Inquiry::prefetch() {
  for (const InodeId inode : std::exchange(wantedInodes_, {})) (void)service_.remote.fetch(inode);
}

// ---- facts ----

bool Inquiry::isHere(InodeId inode) const {
  return service_.parts.mdts.isHere(inode);
}

Verdict Inquiry::find(InodeId inode, InodeFacts& facts) {
  if (inode == kNoInode || inode.birthMdt() >= kMdtsMax) return kNoSuchInode;
  return isHere(inode) ? findLocal(inode, facts) : findRemote(inode, facts);
}

// The local copy of a striped directory does not follow renames, so its own MDT is asked.
Verdict Inquiry::findHere(InodeId inode, InodeFacts& facts) {
  if (isHere(inode) || view_->get(inodeKey(inode))) return find(inode, facts);
  if (service_.parts.participant.isUncertain(inode)) sawUncertain_ = inode;
  return kNoSuchInode;
}

Verdict Inquiry::findLocal(InodeId inode, InodeFacts& facts) {
  if (service_.parts.participant.isUncertain(inode)) sawUncertain_ = inode;
  if (const auto record = findInode(*view_, inode)) {
    facts = localFacts(*view_, record->attributes, record->parent);
    return {};
  }
  // Another client may have created the file under a hold.
  auto& holds = service_.parts.leases.holds();
  const Session* session = principal_.session();
  if (holds.empty() || session == nullptr) return kNoSuchInode;
  const auto reserved = findReservation(*view_, inode);
  if (!reserved || !holds.isHeldByOther(session->id, reserved->directory)) return kNoSuchInode;
  const auto entered = enter(reserved->directory);
  if (entered.isRefused()) return kNoSuchInode;
  if (entered.isAllowed()) awaitedHold_ = reserved->directory;
  return kNotKnownYet;
}

Verdict Inquiry::findRemote(InodeId inode, InodeFacts& facts) {
  const auto* entry = service_.remote.find(inode);
  const bool isOld = entry != nullptr && entry->serial <= serialAtStart_;
  if (entry == nullptr || (isOld && (!acceptsOldFacts_ || entry->askedAt < oldestValid_))) {
    if (wantedInodes_.size() < kFetchesPerRoundMax) wantedInodes_.insert(inode);
    return kNotKnownYet;
  }
  usedOldFacts_ |= isOld;
  oldestUsed_ = std::min(oldestUsed_, entry->askedAt);
  if (!entry->facts) return kNoSuchInode;
  facts = *entry->facts;
  return {};
}

Verdict Inquiry::findRemoteName(InodeId directory, const std::string& name,
                                std::optional<EntryRecord>& entry) {
  if (!remoteName_) {
    wantedName_ = {directory, name};
    return kNotKnownYet;
  }
  if (remoteName_->ok()) entry = (*remoteName_)->entry;
  return {remoteName_->errnoOrZero()};
}

bool Inquiry::isReservedForSession(InodeId inode) const {
  const Session* session = principal_.session();
  if (session == nullptr || service_.parts.leases.holds().empty()) return false;
  const auto reserved = findReservation(*view_, inode);
  return reserved && reserved->session == session->id;
}

// ---- reachability ----

Verdict Inquiry::enter(InodeId directory) {
  const auto& key = principal_.key();
  oldestUsed_ = service_.parts.timer.now();
  std::vector<InodeId> path;
  bool isSearchable = true;
  for (InodeId at = directory;;) {
    if (const auto asOf = service_.searchable.find(key.id, at); asOf && *asOf >= oldestValid_) {
      oldestUsed_ = std::min(oldestUsed_, *asOf);
      break;
    }
    if (++steps_ > kStepsMax) return kTooManySteps;
    InodeFacts facts;
    if (const auto found = find(at, facts); !found.isAllowed()) return found;
    if (!S_ISDIR(facts.attributes.mode) || facts.attributes.links == 0) return kNoSuchInode;
    isSearchable = isSearchable && principal_.caller().may(facts, kMayExecute);
    path.push_back(at);
    if (at == key.root || (!isSearchable && !key.isLimitedToDirectory())) break;
    if (at == kRootInode) return kOutsideOfKey;
    at = facts.parent;
  }
  if (!isSearchable) return kNotSearchable;
  for (const InodeId each : path) service_.searchable.add(key.id, each, oldestUsed_);
  return {};
}

// One name suffices, so a name that needs no other MDT decides at once.
Verdict Inquiry::reachByName(const InodeFacts& inode) {
  const InodeId id = inode.attributes.inode;
  if (id == principal_.key().root) return {};
  if (id == kRootInode) return kOutsideOfKey;
  if (inode.parent == kNoInode) return kNoSuchInode;
  auto best = enter(inode.parent);
  if (S_ISDIR(inode.attributes.mode) || inode.attributes.links < 2 || !isHere(id)) return best;
  for (InodeId next; !best.isAllowed() && ++steps_ <= kStepsMax; ++next.value) {
    next = nextLinkDirectory(*view_, id, next);
    if (next == kNoInode) break;
    const auto verdict = enter(next);
    if (!verdict.isRefused() || (best.isRefused() && verdict.error == EACCES)) best = verdict;
  }
  return best;
}

Verdict Inquiry::reachByNameOrOrphan(const InodeFacts& inode) {
  if (inode.attributes.links == 0 && principal_.openAccess(*view_, inode.attributes.inode))
    return {};
  return reachByName(inode);
}

Verdict Inquiry::reach(InodeId inode, InodeFacts& facts) {
  if (const auto found = findHere(inode, facts); !found.isAllowed()) return found;
  return principal_.openAccess(*view_, inode) ? Verdict{} : reachByName(facts);
}

// ---- use ----

// That the session has a directory open does not count: its entries are not open.
Verdict Inquiry::checkDirectory(const InodeFacts& directory, const Caller& caller, uint8_t wanted) {
  if (const auto reached = reachByNameOrOrphan(directory); !reached.isAllowed()) return reached;
  if (!S_ISDIR(directory.attributes.mode)) return {ENOTDIR};
  return caller.may(directory, wanted) ? Verdict{} : kNoPermission;
}

Verdict Inquiry::useDirectory(InodeId directory, const Caller& caller, uint8_t wanted,
                              InodeFacts& facts) {
  const auto found = find(directory, facts);
  return found.isAllowed() ? checkDirectory(facts, caller, wanted) : found;
}

Verdict Inquiry::useDirectoryHere(InodeId directory, const Caller& caller, uint8_t wanted,
                                  InodeFacts& facts) {
  auto verdict = findHere(directory, facts);
  if (verdict.isAllowed()) verdict = checkDirectory(facts, caller, wanted);
  if (verdict.error == ESTALE && !isHere(directory)) verdict.error = kNameIsElsewhere;
  return verdict;
}

Verdict Inquiry::useData(InodeId inode, const Caller& caller, uint8_t wanted, InodeFacts& facts) {
  if (const auto found = findHere(inode, facts); !found.isAllowed())
    return isReservedForSession(inode) ? Verdict{} : found;
  const auto open = principal_.openAccess(*view_, inode);
  if ((open.value_or(0) & wanted) != 0) return {};
  const auto reached = reachByNameOrOrphan(facts);
  if (!reached.isAllowed()) return open && reached.isRefused() ? kNoPermission : reached;
  if ((caller.dataAccess(facts) & wanted) != 0) return {};
  const bool isImmutable = (facts.attributes.flags & FS_IMMUTABLE_FL) != 0;
  return wanted == auth::kGrantWrite && isImmutable
             ? Verdict{protectionError(facts.attributes.flags), "the file is immutable"}
             : kNoPermission;
}

// A write at an OSS cannot clear set-ID bits, so such a file has to be opened for writing first.
uint8_t Inquiry::grantableByMode(const InodeFacts& file) const {
  const auto& caller = principal_.caller();
  const uint8_t access = caller.dataAccess(file);
  const bool mayWrite = !principal_.key().readOnly && !caller.hasForeignPrivileges(file);
  return mayWrite ? access : access & auth::kGrantRead;
}

Verdict Inquiry::grantable(InodeId inode, uint8_t& access) {
  access = 0;
  InodeFacts facts;
  if (const auto found = isHere(inode) ? find(inode, facts) : kNoSuchInode; !found.isAllowed()) {
    if (!isReservedForSession(inode)) return found;
    access = kGrantBoth;
    return {};
  }
  if (!S_ISREG(facts.attributes.mode)) return {EINVAL};
  const auto open = principal_.openAccess(*view_, inode);
  access = open.value_or(0);
  const uint8_t byMode = grantableByMode(facts);
  if (open && (byMode & ~access) == 0) return {};
  const auto reached = reachByNameOrOrphan(facts);
  if (reached.isAllowed()) access |= byMode;
  return reached;
}

}  // namespace trainfs::mds
