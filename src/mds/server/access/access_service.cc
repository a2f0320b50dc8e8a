#include "mds/server/access/access_service.h"

#include <dirent.h>

#include <algorithm>
#include <numeric>
#include <utility>

#include "mds/server/access/inquiry.h"
#include "mds/server/access/read_rules.h"
#include "mds/server/access/session_rights.h"
#include "mds/state/namespace/inodes.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

// Runs the rule for each of `count` claims. Those that depend on an MDT that does not answer stay
// undecided, so that the session can start without it.
kj::Promise<std::vector<Verdict>> decideClaims(Inquiry& inquiry, size_t count,
                                               std::function<Verdict(size_t)> rule) {
  std::vector<Verdict> verdicts(count, {Verdict::kUndecided});
  std::vector<size_t> pending(count);
  std::iota(pending.begin(), pending.end(), 0);
  for (bool mayWait = true;;) {
    std::erase_if(pending, [&](size_t i) {
      verdicts[i] = inquiry.decide([&] { return rule(i); });
      return !verdicts[i].isUndecided();
    });
    if (pending.empty() || !mayWait) co_return verdicts;
    try {
      co_await inquiry.wait();
    } catch (const kj::Exception& exception) {
      if (exception.getType() != kj::Exception::Type::OVERLOADED) throw;
      spdlog::info("cannot check all that a client has open or cached: {}", words(exception));
      mayWait = false;
    }
  }
}

// A file that the key may only read stays open for reading, unless that would keep its write mark.
Verdict checkOrWeakenClaim(Inquiry& inquiry, OpenedFile& file) {
  const auto verdict = checkOpenClaim(inquiry, file);
  if (!verdict.isRefused() || !file.writing) return verdict;
  const Session* session = inquiry.principal().session();
  if (session != nullptr && related(inquiry.view(), Relation::kWriter, session->id, file.inode))
    return verdict;
  if (!checkOpenClaim(inquiry, {.inode = file.inode, .grant = file.grant}).isAllowed())
    return verdict;
  file.writing = false;
  return {};
}

template <typename Claim>
void keepAllowed(std::vector<Claim>& claims, const std::vector<Verdict>& verdicts,
                 const AccessService& service, const auth::Actor& actor) {
  std::vector<Claim> allowed;
  for (size_t i = 0; i < claims.size(); ++i) {
    if (verdicts[i].isAllowed()) allowed.push_back(claims[i]);
    service.refuse(actor, "openSession", claims[i].inode, verdicts[i]);
  }
  claims = std::move(allowed);
}

// The client would go on using what it has cached under a delegation that is merely left out. So
// one forbidden delegation voids the whole reclaim, and the MDS recalls everything.
kj::Promise<bool> vetReclaim(Inquiry& inquiry, SessionRights& rights, Reclaim& reclaim) {
  std::vector<InodeId> inodes = reclaim.filled;
  for (const auto& delegation : reclaim.delegations) inodes.push_back(delegation.directory);
  const auto verdicts = co_await decideClaims(inquiry, inodes.size(), [&](size_t i) {
    InodeFacts facts;
    const auto verdict = inquiry.reach(inodes[i], facts);
    const bool exists = inquiry.view().get(inodeKey(inodes[i])).has_value();
    return verdict.isRefused() && !exists ? Verdict{} : verdict;
  });
  if (!std::ranges::all_of(verdicts, &Verdict::isAllowed)) co_return false;
  const auto view = rights.service().parts.store.snapshot();
  const auto isGone = [&](InodeId inode) { return !view->get(inodeKey(inode)); };
  std::erase_if(reclaim.filled, isGone);
  std::erase_if(reclaim.delegations, [&](const auto& each) { return isGone(each.directory); });
  if (const InodeId parent = rights.parentOfRoot(*view); parent != kNoInode)
    reclaim.delegations.push_back({parent, rights.principal().key().root});
  co_return true;
}

}  // namespace

int AccessService::refuse(const auth::Actor& actor, std::string_view action, InodeId inode,
                          const Verdict& verdict) const {
  if (verdict.reason == nullptr) return verdict.error;
  if (statistics != nullptr) statistics->accessDenied.add();
  auth::auditRefusal(actor, action, fmt::format("inode {:#x}: {}", inode.value, verdict.reason));
  return verdict.error;
}

kj::Promise<SessionClaims> AccessService::vet(auth::PeerKey key, std::shared_ptr<Session> resumed,
                                              SessionClaims claims) {
  Principal newcomer(key, nullptr, parts.store);
  const auto rights = resumed ? SessionRights::attach(*this, *resumed, key) : nullptr;
  Inquiry inquiry(*this, rights ? rights->principal() : newcomer);

  auto verdicts = co_await decideClaims(inquiry, claims.opens.size(), [&](size_t i) {
    return checkOrWeakenClaim(inquiry, claims.opens[i]);
  });
  const auth::Actor actor{resumed ? resumed->actor.host : std::string(), key};
  keepAllowed(claims.opens, verdicts, *this, actor);
  // Locks and delegations count only at the first resumption with a new leader.
  if (!resumed || resumed->known) co_return SessionClaims{.opens = std::move(claims.opens)};

  verdicts = co_await decideClaims(inquiry, claims.locks.size(),
                                   [&](size_t i) { return checkLock(inquiry, claims.locks[i]); });
  keepAllowed(claims.locks, verdicts, *this, actor);
  if (claims.reclaim && key->needsGrants()) {
    const bool isValid = co_await vetReclaim(inquiry, *rights, *claims.reclaim);
    if (!isValid) claims.reclaim.reset();
  }
  co_return std::move(claims);
}

kj::Promise<Result<InodeId>> AccessService::resolveDirectory(std::string path) {
  if (!path.starts_with('/')) co_return Errno(EINVAL);
  if ((path + '/').find("/../") != std::string::npos) co_return Errno(EINVAL);
  InodeId directory = kRootInode;
  for (size_t begin = 1, end = 0; begin < path.size(); begin = end + 1) {
    end = std::min(path.find('/', begin), path.size());
    auto name = path.substr(begin, end - begin);
    if (name.empty() || name == ".") continue;
    const auto seen = co_await remote.fetchName(directory, std::move(name));
    if (!seen) co_return seen.error() == Errno(ESTALE) ? Errno(ENOENT) : seen.error();
    if (!seen->entry) co_return Errno(ENOENT);
    if (seen->entry->type != DT_DIR) co_return Errno(seen->entry->type == DT_LNK ? ELOOP : ENOTDIR);
    directory = seen->entry->inode;
  }
  co_return directory;
}

}  // namespace trainfs::mds
