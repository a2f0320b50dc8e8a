// One MDT on which walks through the trash are planned and applied, as the leader does it. Paths
// begin at the root, and have no slash in front.
#pragma once

#include <sys/stat.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "mds/maintenance/trash/trash_plan.h"
#include "mds/maintenance/trash/trash_walk.h"
#include "unit/mds/trees/tree_fixture.h"

namespace trainfs::mds {

struct TrashWalkFixture : TreeFixture {
  uint32_t minAgeSeconds = 0;  // each command takes a second
  TrashSurroundings surroundings;

  TrashWalkFixture() : TreeFixture(kLevelTrash) {
    REQUIRE(error(SetAttrOp{.inode = kRootInode, .mask = kSetMode, .mode = 0777}) == 0);
  }

  InodeId find(const std::string& path) {
    InodeId inode = kRootInode;
    for (const auto& name : namesInTrashPath(path))
      if (inode != kNoInode) inode = at(inode, name);
    return inode;
  }
  InodeId parentOf(const std::string& path) {
    const size_t slash = path.rfind('/');
    return slash == std::string::npos ? kRootInode : find(path.substr(0, slash));
  }
  static std::string nameOf(const std::string& path) { return path.substr(path.rfind('/') + 1); }

  InodeId add(const std::string& path, uint32_t mode, const TreeUser& user = kTreeOwner) {
    return makeFor(user, parentOf(path), nameOf(path), mode);
  }
  // It has an object.
  InodeId addWritten(const std::string& path, uint64_t sizeBytes) {
    auto op = creation(parentOf(path), nameOf(path), S_IFREG | 0644);
    op.writing = true;
    REQUIRE(errorAs(kTreeOwner, op) == 0);
    REQUIRE(error(ReportOp{op.newInode, sizeBytes, sizeBytes, now, {{0, 0}}}, writer) == 0);
    return op.newInode;
  }
  void link(const std::string& path, const std::string& newPath) {
    REQUIRE(error(LinkOp{find(path), parentOf(newPath), nameOf(newPath)}) == 0);
  }

  // As `rm -r`, but without a check of permissions.
  void remove(const std::string& path, uint64_t removal, const TreeUser& user = kTreeOwner) {
    removeIn(parentOf(path), nameOf(path), removal, user);
  }
  void removeIn(InodeId parent, const std::string& name, uint64_t removal, const TreeUser& user) {
    Operation op = UnlinkOp{.parent = parent, .name = name};
    if (const InodeId inode = at(parent, name); isFolder(inode)) {
      for (const auto& entry : entriesOf(inode)) removeIn(inode, entry.name, removal, user);
      op = RmdirOp{.parent = parent, .name = name};
    }
    auto asked = command(std::move(op), writer);
    asked.identity = user.identity;
    asked.trashing = {
        .removals = {removal}, .time = now, .minAgeSeconds = minAgeSeconds, .node = "gpu1"};
    REQUIRE(applyAll(asked).error == 0);
  }

  TrashWalkPart partOf(TrashVerb verb, const TrashRequest& request, const TreeUser& user) {
    return {
        .verb = verb,
        .request = request,
        .destination = request.to.empty() ? kNoInode : parentOf(request.to),
        .identity = user.identity,
        .isRestricted = user.isRestricted,
        .mayCreateDevices = user.mayCreateDevices,
        .frame = {.directory = kRootInode, .target = request.to.empty() ? kRootInode : kNoInode}};
  }

  // Plans and applies a round, and moves the part's cursor.
  Result<TrashPlan> takeRound(TrashWalkPart& part) {
    auto planned = planTrashRound(*view(), part, surroundings);
    if (!planned) return planned;
    REQUIRE(!(planned->joint || planned->handOver || planned->wantedKept || planned->wantedPlace ||
              planned->needsTarget));
    REQUIRE(decodeTrashPage(encodeTrashPage(planned->page)).has_value());
    auto actions = planned->actions;
    InodeId next = nextInode(*view());
    numberNewInodes(actions, [&] { return InodeId{next.value++}; });
    if (!actions.empty())
      if (const int failed = errorAs({.identity = part.identity}, TrashOp{std::move(actions)}))
        return Errno(failed);
    part.request.cursor = planned->page.cursor;
    return planned;
  }

  // Takes the remaining rounds, and adds up what they have found.
  TrashPage finish(TrashWalkPart part) {
    constexpr int kRoundsMax = 100'000;
    TrashPage sum;
    int rounds = 0;
    do {
      REQUIRE(++rounds < kRoundsMax);
      const auto planned = takeRound(part);
      REQUIRE(planned.errnoOrZero() == 0);
      const auto& page = planned->page;
      sum.visited += page.visited;
      sum.done += page.done;
      for (const auto& line : page.lines) addTrashLine(sum, part.request, line);
      for (size_t i = surroundings.page.notices.size(); i < page.notices.size(); ++i)
        sum.notices.push_back(page.notices[i]);
    } while (!part.request.cursor.empty());
    return sum;
  }
  TrashPage restore(const TrashRequest& request, const TreeUser& user = kTreeOwner) {
    return finish(partOf(TrashVerb::kRestore, request, user));
  }
  TrashPage purge(const TrashRequest& request, const TreeUser& user = kTreeOwner) {
    return finish(partOf(TrashVerb::kEmpty, request, user));
  }
  // Sorted, and without the directories that are back.
  std::vector<std::string> listPaths(TrashRequest request = {},
                                     const TreeUser& user = kTreeAdministrator) {
    request.listsEntries = true;
    const TrashPage page = finish(partOf(TrashVerb::kList, request, user));
    std::vector<std::string> paths;
    for (const auto& line : page.lines)
      if (line.counts.files + line.counts.directories != 0) paths.push_back(line.path);
    std::ranges::sort(paths);
    return paths;
  }

  // Makes each round end after its first line or notice.
  void shortenPages() {
    constexpr size_t kNameBytes = 100;
    auto& notices = surroundings.page.notices;
    notices = {{.path = "x"}};
    for (auto& path = notices.front().path;
         reportBytesOf(surroundings.page) + 2 < kTrashReportBytes;)
      path += path.size() % kNameBytes == 0 ? "/x" : "x";
  }
};

}  // namespace trainfs::mds
