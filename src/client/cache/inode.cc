#include "client/cache/inode.h"

#include <sys/stat.h>

#include <algorithm>

#include "striping/layout.h"

namespace trainfs::client {

namespace {

// The layout lists the object of a buffered first write only after the OST's reply.
bool hasOrCreatesObjects(const Inode& inode) REQUIRES(inode.mutex) {
  return inode.layout && (!inode.held.empty() || striping::anyExists(*inode.layout));
}

}  // namespace

void Unreported::add(uint64_t sentUnder, uint64_t end, Time now) {
  ++changes;
  if (sentUnder < settings) {
    if (end != 0) overtakenUpTo = changes;
    return;
  }
  if (sentUnder > settings) {
    if (endBytes != 0) overtakenUpTo = changes - 1;
    endBytes = 0;
    settings = sentUnder;
  }
  endBytes = std::max(endBytes, end);
  mtime = now;
}

void Unreported::noteReported(uint64_t upTo) {
  reported = std::max(reported, upTo);
  if (!any()) *this = {.changes = changes, .reported = reported};
}

void Unreported::noteSet(bool size, uint64_t now) {
  if (size) endBytes = 0;
  mtime = {};
  // Otherwise others have set it in between.
  if (endBytes == 0 || settings + 1 == now) settings = now;
}

bool Inode::overtaken() const {
  return unreported.overtaken() ||
         (unreported.endBytes != 0 && unreported.settings < attributes.settings);
}

Attributes Inode::withUnreported(Attributes result) const {
  if (lastRead.at && lastRead.settings == result.settings)
    result.atime = std::max(result.atime, *lastRead.at);
  bool current = unreported.settings >= result.settings;
  if (current) result.sizeBytes = std::max(result.sizeBytes, unreported.endBytes);
  if (unreported.mtime != Time{} && (current || unreported.mtime > result.setAt))
    noteWritten(result, unreported.mtime);
  // Not measured yet. Without blocks a file counts as one hole for some archivers; with all of them
  // cp(1) reads its holes. So it is what was written here, or else as if there were none.
  bool measured = result.usedBytes != 0 && !(allocation.isDense() && unreported.endBytes != 0);
  if (measured || !hasOrCreatesObjects(*this)) return result;
  result.usedBytes = std::max(result.usedBytes, allocation.estimate(result.sizeBytes));
  return result;
}

bool Inode::isUnmeasured() const {
  return !allocation.isDense() &&
         (attributes.usedBytes == 0 || !allocation.isMeasured(unreported.changes)) &&
         hasOrCreatesObjects(*this);
}

bool Inode::isInLayout(const ObjectId& object) const {
  return layout && object.component < layout->components.size() &&
         object.generation == layout->generation;
}

void Inode::noteExisting(const ObjectId& object) {
  if (!isInLayout(object) || striping::exists(*layout, object)) return;
  auto extended = std::make_shared<Layout>(*layout);
  extended->components[object.component].exists[object.stripe] = true;
  layout = std::move(extended);
  unreported.exists.emplace_back(object.component, object.stripe);
}

void Inode::recordUnreported() {
  if (!unreported.any())
    unreportedRecord = {};
  else if (!unreportedRecord)
    unreportedRecord = {records, ChangeRecord{id, ChangeRecord::Stage::kUnreported}};
}

ReportOp Inode::report() const {
  bool written = unreported.endBytes != 0 || unreported.mtime != Time{};
  return {.inode = id,
          .sizeBytes = unreported.endBytes,
          .usedBytes = allocation.isDense() ? roundUpToAllocation(present().sizeBytes) : 0,
          .mtime = unreported.mtime,
          .exists = unreported.exists,
          .stillWriting = true,
          .killPrivileges = unreported.killPrivileges,
          .settings = written ? unreported.settings : attributes.settings,
          .overtaken = unreported.overtaken(),
          .generation = layout ? layout->generation : 0};
}

Forgotten::Past Inode::takePast() {
  if (known && attributes.links == 0) return {};
  return unsynced.takePast(losses);
}

}  // namespace trainfs::client
