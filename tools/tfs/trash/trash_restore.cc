// tfs trash restore
//
// It revokes no write grants, unlike `tfs clone`. A grant from before the removal reaches only the
// restored file, which its holder could write already.
#include <dirent.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "admin/output/plain_text.h"
#include "tfs/trash/trash_verbs.h"

namespace trainfs::tfs {
namespace {

// The path of --to, relative to the anchor of `from`.
std::string restoreDestination(const TrashPlace& from, const std::string& path) {
  const TrashPlace to(path);
  if (to.anchor().path() != from.anchor().path())
    throw Failure(EXDEV, "cannot restore to " + to.path() + ": it must be on the same mount as " +
                             from.path() + ", and below a common directory that you can read");
  if (to.relative().empty())
    throw Failure(EINVAL, "cannot restore to " + to.path() + ": give a new path below it");
  const auto parent = std::filesystem::path(to.path()).parent_path();
  if (std::error_code error; !std::filesystem::is_directory(parent, error))
    failAt("restore into", parent.string(), error ? error.value() : ENOTDIR);
  return to.relative();
}

class TrashRestore {
 public:
  TrashRestore(const std::string& path, const TrashOptions& options, nlohmann::json& result)
      : place_(path), options_(options), result_(result) {}

  int run() {
    const std::string to = options_.to ? restoreDestination(place_, *options_.to) : "";
    const auto chosen = choose();
    if (!chosen) failForNothing();
    if (to.empty() && chosen->path.starts_with(request_.path)) request_.path = chosen->path;
    const std::string target = place_.absolute(to.empty() ? request_.path : to);
    const bool isBack = entriesIn(chosen->counts) == 0 && isExistingPath(target);
    TrashRequest restoring = request_;
    restoring.to = to;
    // A tree that is back may lack parts, and the report of the first restore may have been lost.
    auto outcome = options_.isDryRun ? TrashOutcome{chosen->counts, TrashNotices(), Failure()}
                                     : changeTrash(place_, TrashVerb::kRestore, restoring);
    const bool isSilent =
        entriesIn(outcome.done) == 0 && outcome.notices.count() == 0 && !outcome.failure;
    if (isSilent && !isBack && !hasLostOnlyReplies(*chosen, target)) failForNothing();
    // Only the record of a directory shows whether an earlier step has restored all of it.
    if (isSilent && chosen->type == DT_DIR && !sumUpTrash(place_, request_))
      outcome.notices.add({.kind = TrashNotice::kExpired, .path = chosen->path});
    // One removal can have several versions of a name.
    if (!outcome.failure && outcome.notices.count() == 0 &&
        entriesIn(outcome.done) < entriesIn(chosen->counts))
      if (const auto left = sumUpTrash(place_, request_)) otherEntries_ += entriesIn(left->counts);
    report(target, outcome, isSilent && isBack);
    if (outcome.failure) throw Failure(outcome.failure.code, outcome.failure.message + idHint());
    if (!options_.json) mentionOthers();
    return outcome.notices.count() == 0 ? 0 : kExitTrashIncomplete;
  }

 private:
  bool takesLatest() const { return !options_.id && !options_.hasSince && !options_.all; }

  // To make room, the user may remove something else below the path.
  std::string idHint() const {
    if (!takesLatest()) return {};
    return " (with --id " + formatRemovalId(request_.filter.removal) +
           ", or it takes a later removal)";
  }

  // Sets `request_` and `otherEntries_`, and returns the selected entries in one line.
  std::optional<TrashLine> choose() {
    request_ = selectInTrash(place_, options_);
    TrashRequest everything;
    everything.path = place_.relative();
    std::optional<TrashLine> all;
    RemovalTable table;
    place_.walk(TrashVerb::kList, everything, [&](const TrashPage& page) {
      for (const TrashLine& line : page.lines) {
        addTrashLine(all, line);
        table.add(line);
      }
    });
    if (!all) return std::nullopt;
    const auto removals = table.newestLast();
    TrashFilter& filter = request_.filter;
    if (takesLatest()) filter.removal = removals.back().removal;

    // Another listing is needed only if the first one cannot tell the selected entries apart.
    std::optional<TrashLine> chosen;
    const bool takesAllTimes = filter.sinceNs <= all->firstNs && filter.untilNs == UINT64_MAX;
    const auto found = std::ranges::find(removals, filter.removal, &TrashLine::removal);
    if (takesAllTimes && filter.removal == 0)
      chosen = all;
    else if (!takesAllTimes || !table.isComplete())
      chosen = sumUpTrash(place_, request_);
    else if (found != removals.end())
      chosen = *found;
    const uint64_t total = entriesIn(all->counts);
    if (chosen) otherEntries_ = total - std::min(total, entriesIn(chosen->counts));
    return chosen;
  }

  // A failover can lose the reply to the only step that has restored something. Entries also leave
  // the trash when they expire, but then nothing is at the target.
  bool hasLostOnlyReplies(const TrashLine& chosen, const std::string& target) const {
    if (!isExistingPath(target)) return false;
    const auto left = sumUpTrash(place_, request_);
    return (left ? entriesIn(left->counts) : 0) < entriesIn(chosen.counts);
  }

  [[noreturn]] void failForNothing() const {
    warnIfNothingIsKept(place_);
    throw Failure(kExitTrashIncomplete,
                  "the trash has nothing " + std::string(takesLatest() ? "" : "like that ") +
                      "to restore at " + place_.path() + "; see `tfs trash list`");
  }

  void report(const std::string& target, const TrashOutcome& outcome, bool wasRestored) {
    const uint64_t removal = request_.filter.removal;
    result_["path"] = place_.path();
    result_["to"] = target;
    result_["id"] = removal == 0 ? nlohmann::json() : nlohmann::json(formatRemovalId(removal));
    result_["dry_run"] = options_.isDryRun;
    result_["already_restored"] = wasRestored;
    result_["other_entries"] = otherEntries_;
    addTrashCounts(result_, outcome.done);
    const std::string origin = removal == 0 ? "" : " of removal " + formatRemovalId(removal);
    const bool hasNoResult = outcome.failure && entriesIn(outcome.done) == 0;
    if (!options_.json && wasRestored)
      std::printf("%s has been restored already\n", printable(target).c_str());
    else if (!options_.json && !hasNoResult)
      std::printf("%s %s%s to %s\n", options_.isDryRun ? "would restore" : "restored",
                  describeTrashCounts(outcome.done).c_str(), origin.c_str(),
                  printable(target).c_str());
    reportTrashNotices(place_, outcome.notices, options_.json, result_);
  }

  void mentionOthers() const {
    if (otherEntries_ == 0) return;
    std::string command = "tfs trash restore --all " + shellWord(place_.path());
    if (options_.to) command += " --to " + shellWord(resolveRemovedPath(*options_.to));
    std::printf("%s other %s in the trash; to restore those whose names are free: %s\n",
                std::to_string(otherEntries_).c_str(),
                otherEntries_ == 1 ? "entry stays" : "entries stay", printable(command).c_str());
  }

  const TrashPlace place_;
  const TrashOptions& options_;
  nlohmann::json& result_;
  TrashRequest request_;  // without `to`
  uint64_t otherEntries_ = 0;
};

}  // namespace

int restoreFromTrash(const TrashOptions& options) {
  return forEachTrashPath(options, [&](const std::string& path, nlohmann::json& result) {
    return TrashRestore(path, options, result).run();
  });
}

}  // namespace trainfs::tfs
