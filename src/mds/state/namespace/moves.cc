#include "mds/state/namespace/moves.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "mds/state/model/keys.h"
#include "mds/state/model/record_codec.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kMoveVersion = 1;

SessionId moverIn(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  SessionId session;
  decoder(session);
  return session;
}

std::string encodeMove(const MoveRecord& move) {
  RecordEncoder encoder(kMoveVersion);
  encoder(move.session, move.token, move.generation, move.settings, move.target);
  return encoder.take();
}

// A replica that is offline can keep an object long after the reaper has destroyed it.
void retireMove(Txn& txn, InodeId inode, const MoveRecord& move) {
  txn.erase(moveKey(inode));
  if (txn.get(inodeKey(inode)))
    txn.put(usedGenerationKey(inode), encodeNumber(move.target.generation));
}

}  // namespace

MoveRecord decodeMove(InodeId inode, std::string_view bytes) {
  RecordDecoder decoder(bytes);
  MoveRecord move;
  decoder(move.session, move.token, move.generation, move.settings, move.target);
  KJ_REQUIRE(decoder.version() == kMoveVersion && decoder.finished(), "corrupt move record",
             inode.value);
  return move;
}

std::optional<MoveRecord> findMove(const View& view, InodeId inode) {
  const auto bytes = view.get(moveKey(inode));
  return bytes ? std::optional(decodeMove(inode, *bytes)) : std::nullopt;
}

std::optional<MoveRecord> findMove(const View& view, InodeId inode, SessionId session,
                                   uint64_t token) {
  auto move = findMove(view, inode);
  if (move && (move->session != session || move->token != token)) move.reset();
  return move;
}

void putMove(Txn& txn, InodeId inode, const MoveRecord& move) {
  txn.put(moveKey(inode), encodeMove(move));
}

void interruptMove(Txn& txn, InodeId inode, const MoveRecord& move) {
  retireMove(txn, inode, move);
  txn.put(interruptedMoveKey(inode, move.target.generation), encodeMove(move));
}

std::optional<MoveRecord> findInterruptedMove(const View& view, InodeId inode, SessionId session,
                                              uint64_t token) {
  std::optional<MoveRecord> found;
  view.scan(interruptedMoveKey(inode, 0), moveKey(inode),
            [&](std::string_view /*key*/, std::string_view value) {
              auto move = decodeMove(inode, value);
              if (move.session == session && move.token == token) found = std::move(move);
              return !found;
            });
  return found;
}

bool isMoveTarget(const View& view, const ObjectId& object) {
  const auto move = findMove(view, object.inode);
  return (move && move->target.generation == object.generation) ||
         view.get(interruptedMoveKey(object.inode, object.generation));
}

bool isMoveValid(const MoveRecord& move, const InodeRecord& file) {
  return file.attributes.settings == move.settings &&
         decodeLayoutOf(file).generation == move.generation;
}

void abandonMove(Txn& txn, InodeId inode, const MoveRecord& move) {
  putGarbage(txn, inode, move.target);
  if (const auto key = interruptedMoveKey(inode, move.target.generation); txn.get(key))
    txn.erase(key);
  else
    retireMove(txn, inode, move);
}

void abandonMoves(Txn& txn, SessionId session) {
  std::vector<std::pair<InodeId, MoveRecord>> moves;
  txn.forEach(kMovesPrefix, [&](std::string_view key, std::string_view value) {
    if (moverIn(value) == session)
      moves.emplace_back(inodeIn(key), decodeMove(inodeIn(key), value));
  });
  for (const auto& [inode, move] : moves) abandonMove(txn, inode, move);
}

uint32_t nextGeneration(const View& view, InodeId inode, uint32_t current) {
  const auto stored = [&](std::string_view key) {
    return static_cast<uint32_t>(findNumber(view, key).value_or(0));
  };
  current = std::max({current, stored(usedGenerationKey(inode)), stored(kLeastGenerationKey)});
  if (const auto move = findMove(view, inode)) current = std::max(current, move->target.generation);
  return current + 1;
}

}  // namespace trainfs::mds
