#include "mds/state/txn/trash_messages.h"

#include <kj/debug.h>

#include <utility>

#include "mds/state/model/record_codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kTrashPeerVersion = 1;

void walkPartFields(auto& codec, auto& part, auto& request) {
  codec(part.verb, request, part.destination);
  codec.require(part.verb <= TrashVerb::kEmpty);
  Identity::fields(codec, part.identity);
  codec(part.keyId, part.isRestricted, part.mayCreateDevices);
  auto& frame = part.frame;
  codec.text(frame.path, kTrashPathBytesMax);
  codec(frame.directory, frame.depth, frame.liveDepth, frame.isSelected, frame.target);
  codec(frame.targetError);
  codec(frame.isStripe, frame.isLive, frame.mayList, frame.isOwnTarget, frame.owner);
}

void restoreSourceFields(auto& codec, auto& source) {
  codec(source.acls, source.isLinked, source.isOpen, source.isWritten, source.references);
  codec(source.lastRemoval, source.wasRestored, source.restoredAs);
  TrashActor::fields(codec, source.restorer);
}

void requireWholeMessage(const RecordDecoder& decoder) {
  KJ_REQUIRE(decoder.version() == kTrashPeerVersion && decoder.finished(),
             "malformed message about the trash");
}

}  // namespace

std::string encodeTrashWalkPart(const TrashWalkPart& part) {
  RecordEncoder encoder(kTrashPeerVersion);
  const auto request = encodeTrashRequest(part.request);
  walkPartFields(encoder, part, request);
  return encoder.take();
}

TrashWalkPart decodeTrashWalkPart(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  TrashWalkPart part;
  std::string encoded;
  walkPartFields(decoder, part, encoded);
  auto request = decodeTrashRequest(encoded);
  decoder.require(request && isValidTrashPath(part.frame.path));
  requireWholeMessage(decoder);
  if (request) part.request = *std::move(request);
  return part;
}

std::string encodeTrashWalkResult(const TrashWalkResult& result) {
  RecordEncoder encoder(kTrashPeerVersion);
  const auto page = encodeTrashPage(result.page);
  encoder(page, result.needsTarget);
  return encoder.take();
}

TrashWalkResult decodeTrashWalkResult(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  TrashWalkResult result;
  std::string encoded;
  decoder(encoded, result.needsTarget);
  auto page = decodeTrashPage(encoded);
  decoder.require(page.has_value());
  requireWholeMessage(decoder);
  if (page) result.page = *std::move(page);
  return result;
}

std::string encodeKeptFacts(const KeptFacts& facts) {
  RecordEncoder encoder(kTrashPeerVersion);
  const bool hasNotes = facts.notes.has_value();
  const InodeId inode = facts.source ? facts.source->inode() : kNoInode;
  encoder(facts.isLost, facts.isShared, facts.hasNames, hasNotes, inode);
  if (facts.notes) removalNotesField(encoder, *facts.notes);
  if (facts.source) {
    const auto record = encodeInode(facts.source->record);
    encoder(record);
    restoreSourceFields(encoder, *facts.source);
  }
  return encoder.take();
}

KeptFacts decodeKeptFacts(std::string_view bytes) {
  RecordDecoder decoder(bytes);
  KeptFacts facts;
  bool hasNotes = false;
  InodeId inode;
  decoder(facts.isLost, facts.isShared, facts.hasNames, hasNotes, inode);
  if (hasNotes) removalNotesField(decoder, facts.notes.emplace());
  if (inode != kNoInode) {
    std::string record;
    decoder(record);
    auto& source = facts.source.emplace();
    restoreSourceFields(decoder, source);
    source.record = decodeInode(inode, record);
  }
  requireWholeMessage(decoder);
  return facts;
}

}  // namespace trainfs::mds
