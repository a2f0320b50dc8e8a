#include "mds/session/lease_service.h"

#include <algorithm>

#include "mds/net/wire.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr capnp::MessageSize kRecallSize{64, 0};  // of most; or it begins with 8 KiB of zeros

// Over its present connection: to what was asked over another one no answer counts.
bool isAsked(const Session& session, const Recall& recall) {
  auto found = session.asked.find(recall);
  return found != session.asked.end() && found->second.attachment == session.attachment;
}

bool isAskedForDirectory(const Session& session, InodeId directory) {
  return isAsked(session, {Kept::kDirectory, directory}) ||
         isAsked(session, {Kept::kEverything, kNoInode});
}

// Whether it was answered.
kj::Promise<bool> askWritten(rpc::ClientCallback::Client& callback, InodeId file) {
  auto request = callback.writtenRequest();
  request.setInode(file.value);
  return request.send().then([](auto&&) { return true; }, [](kj::Exception&&) { return false; });
}

}  // namespace

bool LeaseService::keepName(const Session& session, InodeId directory, const std::string& name) {
  bool asked = !session.asked.empty() && (isAsked(session, {Kept::kNames, directory, name}) ||
                                          isAsked(session, {Kept::kNames, directory}) ||
                                          isAskedForDirectory(session, directory));
  return !asked && table_.keepName(session.id, directory, name);
}

bool LeaseService::keepNames(const Session& session, InodeId directory) {
  if (isAskedForDirectory(session, directory)) return false;
  for (auto asked = session.asked.lower_bound({Kept::kNames, directory});
       asked != session.asked.end() && asked->first.what == Kept::kNames &&
       asked->first.inode == directory;
       ++asked)
    if (asked->second.attachment == session.attachment) return false;
  return table_.keepNames(session.id, directory);
}

bool LeaseService::keepInode(const Session& session, InodeId directory, InodeId inode) {
  bool asked = !session.asked.empty() &&
               (isAsked(session, {Kept::kAttributes, inode}) ||
                isAsked(session, {Kept::kData, inode}) || isAskedForDirectory(session, directory));
  return !asked && table_.keepInode(session.id, directory, inode);
}

bool LeaseService::Claim::covers(Outdated outdated) {
  if (outdated != outdated_) {
    table_.begin(by_, outdated);
    table_.end(by_, outdated_);
    outdated_ = std::move(outdated);
  }
  return free();
}

InodeId LeaseService::Claim::going() const {
  auto going = std::ranges::find(outdated_.inodes, true, &Outdated::Changed::goes);
  return going == outdated_.inodes.end() ? kNoInode : going->inode;
}

std::set<InodeId> LeaseService::Claim::directories() const {
  std::set<InodeId> directories;
  for (auto& name : outdated_.names)
    if (!name.text.empty()) directories.insert(name.directory);
  return directories;
}

bool LeaseService::Claim::free() const {
  return table_.keepers(by_, outdated_).empty() && !table_.leaving(by_, outdated_);
}

kj::Promise<bool> LeaseService::recall(Claim& claim, InodeId file) {
  auto latest = timer_.now() + options_.silenceMax;
  while (!claim.free()) {
    if (file != kNoInode && isAskedFor(file, claim)) co_return false;
    co_await insist(table_.keepers(claim.by_, claim.outdated_), claim.outdated_, latest);
  }
  co_return true;
}

kj::Promise<void> LeaseService::recallAll() {
  for (auto& session : sessions_.all()) table_.mayKeepEverything(session->id);
  Claim claim(table_, kMdsItself);
  claim.covers({.names = {{kRootInode}}});
  co_await recall(claim);
}

kj::Promise<void> LeaseService::insist(LeaseTable::Keepers keepers, const Outdated& outdated,
                                       kj::TimePoint& latest) {
  auto until = timer_.now() + options_.clientTerm;
  for (auto& [id, recalls] : keepers) {
    auto session = sessions_.find(id);
    if (!session) {
      drop(id);  // it was told something when it had ended already
      co_return;
    }
    if (session->ending) continue;
    if (mayWaitForOst(*session)) latest = timer_.now() + options_.silenceMax;
    // While the client writes out what it has, it goes on renewing, and may take longer than a
    // term.
    auto deadline = std::min(session->lastRenewal + options_.clientTerm, latest);
    if (deadline <= timer_.now()) {
      evict_(session, "it did not respond to a cache recall in time");
      continue;
    }
    ask(session, std::move(recalls), outdated);
    until = std::min(until, deadline);
  }
  co_await sessions_.changed().exclusiveJoin(timer_.atTime(until));
}

// With writes that it holds back, and would lose by an eviction.
bool LeaseService::mayWaitForOst(const Session& session) {
  auto isAway = [&](auto& entry) { return osts_.control(entry.first) == nullptr; };
  return session.writesBack && std::ranges::any_of(osts_.all(), isAway);
}

// Its client may have to finish what waits in line behind this very request before it can answer.
bool LeaseService::isAskedFor(InodeId file, const Claim& claim) const {
  auto session = sessions_.find(claim.by_);
  if (!session || session->asked.empty()) return false;
  if (isAsked(*session, {Kept::kEverything, kNoInode}) || isAsked(*session, {Kept::kData, file}))
    return true;
  auto changed = std::ranges::find(claim.outdated_.inodes, file, &Outdated::Changed::inode);
  return changed != claim.outdated_.inodes.end() &&
         std::ranges::any_of(changed->directories, [&](InodeId directory) {
           return isAsked(*session, {Kept::kDirectory, directory});
         });
}

// Unless it is being asked already, over its present connection.
void LeaseService::ask(const std::shared_ptr<Session>& session, std::vector<Recall> recalls,
                       const Outdated& outdated) {
  KJ_IF_MAYBE (callback, session->callback) {
    if (recalls.size() > kRecallsMax) recalls.resize(kRecallsMax);  // the others come after these
    std::erase_if(recalls, [&](const Recall& recall) {
      auto& asked = session->asked[recall];
      if (asked.attachment == session->attachment) return true;
      asked.attachment = session->attachment;
      asked.at = table_.clock();
      auto changed = std::ranges::find(outdated.inodes, recall.inode, &Outdated::Changed::inode);
      if (changed != outdated.inodes.end()) asked.directories = changed->directories;
      return false;
    });
    if (recalls.empty()) return;
    tasks_.add(send(session, std::move(recalls), *callback));
    sessions_.notify();  // its own requests may have to give way
  }
}

kj::Promise<void> LeaseService::send(std::shared_ptr<Session> session, std::vector<Recall> recalls,
                                     rpc::ClientCallback::Client callback) {
  auto attachment = session->attachment;
  auto request = callback.recallRequest(kRecallSize);
  encode(recalls, request.initRecalls(recalls.size()));
  try {
    auto answer = co_await request.send();
    if (session->attachment != attachment || session->ending) co_return;
    // An open that was told meanwhile may be missing from the list, so nothing is taken away.
    bool fits = answer.getOpens().size() <= kOpensPerSessionMax;
    if (fits)
      for (auto& file : decodeOpens(answer.getOpens())) fits &= sessions_.opened(*session, file);
    if (!fits) {
      evict_(session, "it has too many files open");
      co_return;
    }
  } catch (const kj::Exception& e) {
    spdlog::info("session {} ({}) did not acknowledge a recall: {}", session->id.value,
                 session->clientName, words(e));
    co_return;  // it is asked again when it is back
  }
  for (auto& recall : recalls) {
    auto asked = session->asked.extract(recall);
    auto& [attachment, directories, at] = asked.mapped();
    for (auto& more : table_.forgot(session->id, recall, directories, at))
      tasks_.add(takeBack(session, std::move(more)));
  }
  sessions_.notify();
}

// Nobody may wait for it, so it is insisted on.
kj::Promise<void> LeaseService::takeBack(std::shared_ptr<Session> session, Recall recall) {
  while (sessions_.find(session->id) == session && table_.isTakenBack(session->id, recall)) {
    ask(session, {recall}, {});
    co_await sessions_.changed();
  }
}

// ---- files that some write while others keep pages of them ----

kj::Promise<bool> LeaseService::haveTell(InodeId file, Writers writers) {
  for (auto& writer : writers) {
    if (telling_[file].contains(writer->id)) continue;
    KJ_IF_MAYBE (callback, writer->callback) {
      auto request = callback->tellWritesRequest();
      request.setInode(file.value);
      try {
        co_await timer_.timeoutAfter(kWriterPatience, request.send().ignoreResult());
      } catch (const kj::Exception&) {
        co_return false;
      }
      telling_[file].insert(writer->id);
    } else {
      co_return false;
    }
  }
  co_return true;
}

bool LeaseService::fill(SessionId session, InodeId file, const Writers& writers) {
  auto telling = telling_.find(file);
  bool all = std::ranges::all_of(writers, [&](auto& writer) {
    return telling != telling_.end() && telling->second.contains(writer->id);
  });
  return all && table_.fill(session, file);
}

kj::Promise<bool> LeaseService::wrote(SessionId by, InodeId file) {
  const auto written = table_.clock();
  auto latest = timer_.now() + options_.silenceMax;
  bool any = !table_.fillers(by, file, UINT64_MAX).empty();
  if (!any) opened(by, file);
  for (;;) {
    auto keepers = table_.fillers(by, file, written);
    if (keepers.empty()) co_return any;
    co_await insist(std::move(keepers), {}, latest);
  }
}

void LeaseService::drop(SessionId session) {
  table_.drop(session);
  for (auto file = telling_.begin(); file != telling_.end();) {
    file->second.erase(session);
    file = file->second.empty() ? telling_.erase(file) : std::next(file);
  }
}

void LeaseService::opened(SessionId writer, InodeId file) {
  auto found = telling_.find(file);
  if (found == telling_.end()) return;
  found->second.erase(writer);
  if (found->second.empty()) telling_.erase(found);
}

// ---- files whose writers hold writes back ----

kj::Promise<void> LeaseService::writtenBack(SessionId writer, InodeId file,
                                            kj::TimePoint deadline) {
  for (;;) {
    auto session = sessions_.find(writer);
    if (!session || !session->writesBack) co_return;
    if (deadline <= timer_.now())
      kj::throwFatalException(KJ_EXCEPTION(
          OVERLOADED, "timed out waiting for a client to flush a file", session->clientName));
    auto termEnds = session->lastRenewal + options_.clientTerm;
    if (termEnds <= timer_.now())
      evict_(session, "it is unresponsive, and other clients are waiting for its writes");
    KJ_IF_MAYBE (callback, session->callback) {
      auto late = timer_.atTime(std::min(termEnds, deadline)).then([] { return false; });
      if (co_await askWritten(*callback, file).exclusiveJoin(kj::mv(late))) co_return;
    }
    co_await sessions_.changed().exclusiveJoin(timer_.afterDelay(options_.retryDelay));
  }
}

}  // namespace trainfs::mds
