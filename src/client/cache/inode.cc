#include "client/cache/inode.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/base/realtime.h"
#include "striping/layout.h"

namespace trainfs::client {

namespace {

// The layout lists the object of a buffered first write only after the OST's reply.
bool hasOrCreatesObjects(const InodeState& inode) REQUIRES(inode.mutex) {
  return inode.layout && (!inode.held.empty() || striping::anyExists(*inode.layout));
}

// Every modification must change the mtime, because disk caches rely on that. noteWritten() would
// ignore the time of a clock that is behind.
Time modificationTime(const Attributes& recorded) {
  const Time now = realtime();
  if (now > recorded.mtime || recorded.mtime > recorded.ctime) return now;
  if (recorded.mtime.nanoseconds == 999'999'999) return {recorded.mtime.seconds + 1, 0};
  return {recorded.mtime.seconds, recorded.mtime.nanoseconds + 1};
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

bool InodeState::overtaken() const {
  return unreported.overtaken() ||
         (unreported.endBytes != 0 && unreported.settings < attributes.settings);
}

Attributes InodeState::withUnreported(Attributes result) const {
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
  // Encoding creates all objects, also for a file that is one hole. It gets a block rather than
  // none, in case it has data that its writer could not measure.
  const uint64_t guess =
      layout->isEncoded() ? kAllocationBytes : allocation.estimate(result.sizeBytes);
  result.usedBytes = std::max(result.usedBytes, guess);
  return result;
}

bool InodeState::isUnmeasured() const {
  return !allocation.isDense() &&
         (attributes.usedBytes == 0 || !allocation.isMeasured(unreported.changes)) &&
         hasOrCreatesObjects(*this);
}

bool InodeState::isInLayout(const ObjectId& object) const {
  return layout && object.component < layout->components.size() &&
         object.generation == layout->generation;
}

void InodeState::noteExisting(const ObjectId& object) {
  if (!isInLayout(object) || striping::exists(*layout, object)) return;
  auto extended = std::make_shared<Layout>(*layout);
  extended->components[object.component].exists[object.stripe] = true;
  layout = std::move(extended);
  unreported.exists.emplace_back(object.component, object.stripe);
}

std::vector<ObjectRef> InodeState::objects(bool onlyExisting) const {
  std::vector<ObjectRef> refs;
  if (!layout) return refs;
  for (const auto& placed : striping::objectsOf(id, *layout, onlyExisting))
    refs.push_back({placed.object, placed.chain});
  return refs;
}

bool InodeState::noteWrite(const PlannedWrite& write) {
  const bool first = !unreported.any();
  allocation.noteWrite(write.range, present().sizeBytes);
  unreported.add(write.settings, write.range.endBytes(), modificationTime(attributes));
  recordUnreported();
  return first;
}

void InodeState::noteModified() {
  unreported.add(attributes.settings, 0, modificationTime(attributes));
  recordUnreported();
}

void InodeState::recordUnreported() {
  if (!unreported.any())
    unreportedRecord = {};
  else if (!unreportedRecord)
    unreportedRecord = {records, ChangeRecord{id, ChangeRecord::Stage::kUnreported}};
}

ReportOp InodeState::report() const {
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

Forgotten::Past InodeState::takePast() {
  if (known && attributes.links == 0) return {};
  return unsynced.takePast(losses);
}

}  // namespace trainfs::client
