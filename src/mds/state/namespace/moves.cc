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
  RecordEncoder encoder(kMoveVersion);
  encoder(move.session, move.token, move.generation, move.settings, move.target);
  txn.put(moveKey(inode), encoder.take());
}

bool isMoveValid(const MoveRecord& move, const InodeRecord& file) {
  return file.attributes.settings == move.settings &&
         decodeLayoutOf(file).generation == move.generation;
}

void abandonMove(Txn& txn, InodeId inode, const MoveRecord& move) {
  putGarbage(txn, inode, move.target);
  txn.erase(moveKey(inode));
  // A replica that is offline can keep an object long after the reaper has destroyed it.
  if (txn.get(inodeKey(inode)))
    txn.put(usedGenerationKey(inode), encodeNumber(move.target.generation));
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
