#include "client_sim/model/model.h"

#include <cstdio>
#include <cstring>

namespace trainfs::client_sim {
namespace {

using enum Change::State;

constexpr std::array kRowNames{"rename or link", "change in its directory", "fsync", "close",
                               "unmount"};
constexpr std::array<Counted, 5> kRowCounts{"rename-reports-loss", "change-reports-loss",
                                            "fsync-reports-loss", "close-reports-loss",
                                            "unmount-reports-loss"};

bool matches(uint64_t written, uint64_t read) {
  return written == read || written == kSomeValue || (read == kSomeValue && written != 0);
}

bool isCertain(const Change& change) {
  return change.state == kStored ||
         (change.state == kAcknowledged && !change.mount->mayHaveLost(change.begunAt));
}

bool isExcused(const Change& change, Model::Row row, int pid) {
  if (row == Model::Row::kRename) return change.isReportedByRename;
  if (row == Model::Row::kChange && change.pid == pid) return change.isReportedToOwner;
  return change.isReported;
}

}  // namespace

Change& Model::begin(const Caller& caller, const Fact& fact, uint64_t value) {
  Change& change =
      changes_.emplace_back(Change{fact, value, &caller.node.facts(), caller.pid, moment()});
  history_[fact].push_back(&change);
  return change;
}

// It also traces the history.
std::string Model::describe(const Fact& fact) {
  constexpr std::array kKinds{"entry", "mode", "owner", "xattr", "cell", "reach"};
  constexpr std::array kStates{"in doubt", "refused", "acknowledged", "stored"};
  for (const Change* change : history_[fact])
    trace("history: n%d p%d sets %lx in [%ld, %ld]: %s", change->mount->node, change->pid,
          change->value, change->begunAt, change->endedAt,
          kStates.at(static_cast<size_t>(change->state)));
  const std::string detail = fact.kind >= Fact::kCell ? std::to_string(fact.cell) : fact.name;
  std::array<char, 80> text{};
  std::snprintf(text.data(), text.size(), "%s %lx/%s", kKinds.at(fact.kind), fact.inode.value,
                detail.c_str());
  return text.data();
}

// ---- reads ----

std::vector<uint64_t> Model::possibleValues(const Fact& fact, Moment since, int ignoredPid) {
  const auto& history = history_[fact];
  Moment replacedUpTo = 0;
  for (const Change* change : history)
    if (change->endedAt < since && isCertain(*change)) replacedUpTo = change->begunAt;
  std::vector<uint64_t> values;
  if (replacedUpTo == 0) values.push_back(0);
  for (const Change* change : history) {
    const bool isIgnored = change->pid == ignoredPid && change->begunAt > since;
    if (change->state != kRefused && change->endedAt > replacedUpTo && !isIgnored)
      values.push_back(change->value);
  }
  return values;
}

void Model::observe(const Caller& caller, const Fact& fact, uint64_t value, Moment since) {
  const auto values = possibleValues(fact, since, caller.pid);
  if (std::ranges::none_of(values, [&](uint64_t each) { return matches(each, value); }))
    fail("stale: %s is %lx for p%d at %lu, but should be %lx", describe(fact).c_str(), value,
         caller.pid, since, values.back());
  for (Change* change : history_[fact]) {
    if (change->state != kAcknowledged || change->endedAt > since ||
        matches(change->value, value) || !isLatest(*change))
      continue;
    change->wasMissed = true;
    count("loss-seen");
  }
}

std::vector<std::string> Model::namesEverIn(InodeId directory) const {
  std::vector<std::string> names;
  for (auto at = history_.lower_bound({directory});
       at != history_.end() && at->first.inode == directory && at->first.kind == Fact::kEntry; ++at)
    names.push_back(at->first.name);
  return names;
}

bool Model::isCertainlyEmpty(InodeId directory, Moment since) {
  return std::ranges::all_of(namesEverIn(directory), [&](const std::string& name) {
    return std::ranges::max(possibleValues(Fact::of({directory, name}), since)) == 0;
  });
}

// The stored ctime can be that of a later call, which has not returned yet.
void Model::noteTouched(InodeId inode, Duration since) {
  const auto stored = cluster_.servers.attributes(inode);
  if (stored.errnoOrZero() == EAGAIN) return;
  const Time begun{since / 1s, static_cast<uint32_t>((since % 1s).count())};
  touches_.emplace(inode, Touch{moment(), stored ? std::min(begun, stored->ctime) : Time{},
                                !stored || stored->links == 0});
}

void Model::observeTimes(const Attributes& attributes, Moment since) {
  for (auto [at, end] = touches_.equal_range(attributes.inode); at != end; ++at) {
    const Touch& touch = at->second;
    if (touch.at > since) continue;
    if (touch.isRemoved) fail("stale: links of %lx, which is removed", attributes.inode.value);
    if (attributes.ctime < touch.ctime) fail("stale: ctime of %lx", attributes.inode.value);
  }
}

// It judges only while all names of the file are certain, and none of them changes.
void Model::observeLinks(const Attributes& file, Moment since) {
  uint32_t links = 0;
  if (!parents_.contains(file.inode)) return;
  for (const auto& [fact, history] : history_) {
    if (fact.kind != Fact::kEntry) continue;
    const auto values = possibleValues(fact, since);
    const auto mayLead = [&](uint64_t value) { return matches(value, file.inode.value); };
    if (std::ranges::none_of(values, mayLead)) continue;
    if (values != std::vector{file.inode.value}) return;
    ++links;
  }
  if (links != file.links)
    fail("stale: %lx has %u links, but should have %u", file.inode.value, file.links, links);
}

// ---- losses ----

// Nothing: it is unknown. Only the writer knows the size of an open file.
std::optional<uint64_t> Model::storedValue(const Fact& fact) {
  const auto attributes = cluster_.servers.attributes(fact.inode);
  if (!attributes || attributes->links == 0) return std::nullopt;
  if (fact.kind == Fact::kMode) return attributes->mode & 077;
  if (fact.kind == Fact::kOwner) return attributes->uid;
  if (fact.kind == Fact::kEntry) {
    const auto inode = cluster_.servers.entry(fact.inode, fact.name);
    return inode ? std::optional(inode->value) : std::nullopt;
  }
  if (fact.kind != Fact::kCell) return std::nullopt;
  uint64_t value = 0;
  const size_t offset = fact.cell * Fact::kCellBytes;
  for (const Ost& ost : cluster_.osts)
    for (const auto& [id, object] : ost.objects)
      if (id.inode == fact.inode && object.bytes.size() > offset)
        std::memcpy(&value, &object.bytes[offset], sizeof value);
  return value;
}

bool Model::isLatest(const Change& change) {
  return std::ranges::none_of(history_[change.fact], [&](const Change* other) {
    return other != &change && other->state != kRefused && other->endedAt > change.begunAt;
  });
}

// A later change of the same fact repairs a loss. But it may also be another node that takes a lock
// file whose holder has not been told.
void Model::confirm(const MountFacts& mount, int pid, Row row, Moment since, const Scope& scope) {
  for (Change& change : changes_) {
    if (change.state != kAcknowledged || change.mount != &mount || change.endedAt > since ||
        isExcused(change, row, pid) || !scope(change) ||
        cluster_.servers.isRemoved(change.fact.inode))
      continue;
    bool isLost = change.wasMissed && row == Row::kChange;
    if (isLatest(change)) {
      const auto stored = storedValue(change.fact);
      isLost |= stored && !matches(change.value, *stored);
      change.state = kStored;
    }
    if (isLost)
      fail("unreported: a %s by p%d has succeeded, but the servers lack %s = %lx",
           kRowNames.at(static_cast<size_t>(row)), pid, describe(change.fact).c_str(),
           change.value);
  }
}

void Model::confirm(const Caller& caller, Row row, Moment since, const Scope& scope) {
  confirm(caller.node.facts(), caller.pid, row, since, scope);
}

void Model::expectPublication(const Change& entry, InodeId inode, Moment since, Scope scope) {
  publications_.push_back({&entry, inode, since, std::move(scope)});
  checkPublications();
}

// The store shows that it was applied only if no other change can have given the name that inode.
void Model::checkPublications() {
  std::erase_if(publications_, [this](const Publication& publication) {
    const Change& entry = *publication.entry;
    const auto isAlike = [&](const Change* other) {
      return other != &entry && other->state != kRefused &&
             matches(other->value, publication.inode.value);
    };
    if (std::ranges::any_of(history_[entry.fact], isAlike)) return true;
    if (storedValue(entry.fact) != publication.inode.value) return false;
    count("publication");
    confirm(*entry.mount, entry.pid, Row::kRename, publication.since, publication.scope);
    confirm(*entry.mount, entry.pid, Row::kChange, publication.since, [&](const Change& change) {
      return change.fact.inode == entry.fact.inode && change.fact.kind == Fact::kEntry;
    });
    return true;
  });
}

void Model::report(const Caller& caller, Row row, const Scope& scope) {
  for (Change& change : changes_) {
    if (change.mount != &caller.node.facts() || !scope(change)) continue;
    if (change.state == kAcknowledged && !isExcused(change, row, caller.pid) && isLatest(change) &&
        storedValue(change.fact).value_or(change.value) != change.value)
      count(kRowCounts.at(static_cast<size_t>(row)));
    change.isReported = true;
    change.isReportedToOwner |= change.pid == caller.pid;
    change.isReportedByRename |= row == Row::kRename;
  }
}

Model::Scope Model::changesAround(InodeId inode) {
  return [&parents = parents_, inode](const Change& change) {
    return parents.contains(inode) && parents.at(inode).contains(change.fact.inode);
  };
}

bool Model::isAtOrBelow(InodeId inode, InodeId top) const {
  while (inode != top && parents_.contains(inode)) inode = *parents_.at(inode).begin();
  return inode == top;
}

bool Model::hasAnyMountLost() const {
  return std::ranges::any_of(changes_,
                             [](const Change& each) { return each.mount->mayHaveLost(0); });
}

}  // namespace trainfs::client_sim
