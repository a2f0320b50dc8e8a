#include "backup/capture/change_feed.h"

#include <algorithm>
#include <cerrno>

#include "admin/cluster/cluster.h"
#include "backup/backup_source.h"

namespace trainfs::tfs {
namespace {

constexpr std::string_view kFeedUserPrefix = "trainfs-backup.";
constexpr std::string_view kRunUserSuffix = ".run";
constexpr std::chrono::seconds kFeedReadInterval{5};

std::vector<ChangelogMdt> changelogMdtsOf(const Mount& mount) {
  const auto [error, mounts] = askMdts(mount);
  if (!error.empty()) throw Failure(EAGAIN, "cannot query the MDS for its MDTs: " + error);
  std::vector<ChangelogMdt> mdts;
  for (const auto& each : mounts)
    mdts.push_back({each, static_cast<uint16_t>(each.mdt), dumpNameOf(each.mdt)});
  return mdts;
}

ChangelogAnswer requireAnswer(ChangelogAnswer answer) {
  if (answer.error) throw Failure(answer.error);
  return answer;
}

const ChangelogUser* userNamed(const ChangelogAnswer& listed, const std::string& name) {
  const auto found = std::ranges::find(listed.users, name, &ChangelogUser::name);
  return found == listed.users.end() ? nullptr : &*found;
}

// Updates `listed` if it registers the user. Another run may do so at the same time.
ChangelogUser ensureUser(const ChangelogMdt& mdt, const std::string& name,
                         ChangelogAnswer& listed) {
  if (const auto* known = userNamed(listed, name)) return *known;
  const Failure error = registerUser(mdt, name).error;
  listed = requireAnswer(listUsers(mdt));
  if (const auto* made = userNamed(listed, name)) return *made;
  throw Failure(error ? error.code : EAGAIN,
                "cannot register the changelog user " + name + ": " + error.message);
}

// The MDS may have dropped the user.
void clearUpTo(const ChangelogMdt& mdt, uint32_t user, uint64_t index) {
  if (Failure error = clearChanges(mdt, user, index); error && error.code != ENOENT)
    throw Failure(std::move(error));
}

}  // namespace

void registerClasses(const Mount& mount, const std::vector<std::string>& classes) {
  for (const auto& mdt : changelogMdtsOf(mount)) {
    auto listed = requireAnswer(listUsers(mdt));
    for (const auto& user : listed.users) {
      if (!user.name.starts_with(kFeedUserPrefix)) continue;
      const auto rest = user.name.substr(kFeedUserPrefix.size());
      if (std::ranges::count(classes, rest.substr(0, rest.find('.'))) == 0)
        deregisterUser(mdt, user.id);  // if it fails, the next run tries again
    }
    for (const auto& name : classes) ensureUser(mdt, std::string(kFeedUserPrefix) + name, listed);
  }
}

ChangeFeed::ChangeFeed(const Mount& mount, const std::string& className)
    : userName_(std::string(kFeedUserPrefix) + className) {
  for (auto& mdt : changelogMdtsOf(mount)) {
    auto listed = requireAnswer(listUsers(mdt));
    const auto user = ensureUser(mdt, userName_, listed);
    auto position = askPosition(mdt);
    if (position.error.code == EOPNOTSUPP)
      position = {.last = listed.last};
    else if (position.error)
      throw Failure(position.error);
    writers_.insert(writers_.end(), position.writers.begin(), position.writers.end());
    const auto* runUser = userNamed(listed, userName_ + std::string(kRunUserSuffix));
    logs_.push_back({.mdt = std::move(mdt),
                     .position = {position.history, user.id, position.last},
                     .cleared = user.cleared,
                     .read = user.cleared,
                     .runUser = runUser != nullptr ? runUser->id : 0});
  }
}

ChangeFeed::~ChangeFeed() {
  for (const auto& log : logs_)
    if (log.runUser != 0) deregisterUser(log.mdt, log.runUser);
}

std::vector<backup::ChangeCursor> ChangeFeed::positions() const {
  std::vector<backup::ChangeCursor> all;
  for (const auto& log : logs_) all.push_back(log.position);
  return all;
}

bool ChangeFeed::covers(const std::vector<backup::ChangeCursor>& cursors) const {
  return std::ranges::equal(logs_, cursors, [](const Log& log, const backup::ChangeCursor& cursor) {
    return !cursor.history.empty() && cursor.history == log.position.history &&
           cursor.user == log.position.user && cursor.index >= log.cleared &&
           cursor.index <= log.position.index;
  });
}

void ChangeFeed::seek(const std::vector<backup::ChangeCursor>& cursors) {
  for (size_t i = 0; i < logs_.size(); ++i) logs_[i].read = cursors[i].index;
}

void ChangeFeed::read(const std::function<void(const Change&, bool)>& take) {
  const bool isLongRun = Clock::now() - startedAt_ >= kFeedReadInterval;
  for (auto& log : logs_) {
    if (isLongRun && log.runUser == 0)
      log.runUser = registerUser(log.mdt, userName_ + std::string(kRunUserSuffix)).user;
    const uint64_t before = log.read;
    readLog(log, take);
    if (log.runUser != 0 && log.read != before) clearUpTo(log.mdt, log.runUser, log.read);
  }
  readAt_ = Clock::now();
}

void ChangeFeed::readLog(Log& log, const std::function<void(const Change&, bool)>& take) {
  const auto skipTo = [&](uint64_t index) {
    if (index == log.read) return;
    hasLostEarlier_ |= log.read < log.position.index;
    hasLostOfRun_ |= index > log.position.index || index < log.read;
    log.read = index;
  };
  for (uint64_t end = UINT64_MAX; log.read < end;) {
    const auto answer = requireAnswer(readChanges(log.mdt, log.read + 1));
    end = std::min(end, answer.last);
    if (answer.changes.empty()) skipTo(answer.last);
    for (const auto& change : answer.changes) {
      skipTo(change.index - 1);
      take(change, change.index > log.position.index);
      log.read = change.index;
    }
  }
}

bool ChangeFeed::isReadDue() const {
  return Clock::now() - readAt_ >= kFeedReadInterval;
}

void ChangeFeed::clear(const std::vector<std::vector<backup::ChangeCursor>>& cursors) const {
  for (size_t i = 0; i < logs_.size(); ++i) {
    uint64_t index = logs_[i].position.index;
    for (const auto& each : cursors) index = std::min(index, each[i].index);
    if (index > logs_[i].cleared) clearUpTo(logs_[i].mdt, logs_[i].position.user, index);
  }
}

}  // namespace trainfs::tfs
