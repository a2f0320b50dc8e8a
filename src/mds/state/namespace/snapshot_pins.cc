#include "mds/state/namespace/snapshot_pins.h"

#include "mds/state/model/seals.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

std::vector<SnapshotPin> pinsWithPrefix(const View& view, const std::string& prefix) {
  std::vector<SnapshotPin> pins;
  view.forEach(prefix, [&](std::string_view key, std::string_view /*value*/) {
    if (const auto pin = parsePinKey(key)) pins.push_back(*pin);
  });
  return pins;
}

void erasePin(Txn& txn, SnapshotPin pin) {
  txn.erase(pinKeyBySession(pin));
  txn.erase(pinKeyByDirectory(pin));
}

}  // namespace

bool isPinned(const View& view, InodeId directory) {
  return view.hasAny(pinsPrefix(directory));
}

bool hasPin(const View& view, SnapshotPin pin) {
  return view.get(pinKeyByDirectory(pin)).has_value();
}

std::vector<SessionId> sessionsPinning(const View& view, InodeId directory) {
  std::vector<SessionId> sessions;
  for (const SnapshotPin pin : pinsWithPrefix(view, pinsPrefix(directory)))
    sessions.push_back(pin.session);
  return sessions;
}

// Removing a seal changes the ctime, and nothing below a directory changes before that.
Status mayPin(const View& view, const PinSnapshotOp& op) {
  const auto record = findInode(view, op.directory);
  if (!record || op.directory.birthMdt() != mdtIndex(view) || !record->isDirectory() ||
      !isSealed(record->attributes) || record->attributes.ctime != op.sealedAt ||
      !view.get(sessionKey(op.session)))
    return Errno(ESTALE);
  for (const SnapshotPin pin : pinsWithPrefix(view, pinsPrefix(op.session)))
    if (pin.directory != op.directory) return Errno(EMLINK);
  return Done{};
}

void putPin(Txn& txn, SnapshotPin pin) {
  txn.put(pinKeyBySession(pin), {});
  txn.put(pinKeyByDirectory(pin), {});
}

void dropPins(Txn& txn, SessionId session) {
  for (const SnapshotPin pin : pinsWithPrefix(txn, pinsPrefix(session))) erasePin(txn, pin);
}

bool isIntactPin(const View& view, SnapshotPin pin) {
  return hasPin(view, pin) && view.get(pinKeyBySession(pin)) && view.get(sessionKey(pin.session));
}

void mendPin(Txn& txn, SnapshotPin pin) {
  if (txn.get(sessionKey(pin.session))) return putPin(txn, pin);
  erasePin(txn, pin);
}

}  // namespace trainfs::mds
