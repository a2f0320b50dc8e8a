#include "mds/replica/raft/identity_keeper.h"

#include <kj/debug.h>
#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "mds/replica/log/generation.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

void raiseGeneration(IdentityRecord& record, uint16_t mdt, uint64_t generation) {
  if (generation == 0 || mdt >= kMdtsMax) return;
  auto& known = record.generations[mdt];
  known = std::max(known, generation);
}

}  // namespace

// Peers store the result, so this function must never change.
std::string fileSystemUuid(const View& view) {
  if (mdtIndex(view) != 0) return {};
  uint64_t id = metadataId(view);
  if (id == 0) {  // formatted before stores had an ID; mkfs chose the root's seed in the same way
    const auto root = findInode(view, kRootInode);
    if (!root) return {};
    id = root->hashSeed;
  }
  const auto hash = XXH3_128bits(&id, sizeof id);
  // The version (8) and the variant are those of RFC 9562.
  return fmt::format("{:08x}-{:04x}-8{:03x}-{:04x}-{:012x}", hash.high64 >> 32,
                     (hash.high64 >> 16) & 0xffff, hash.high64 & 0xfff,
                     0x8000 | ((hash.low64 >> 48) & 0x3fff), hash.low64 & 0xffff'ffff'ffff);
}

IdentityKeeper::IdentityKeeper(std::string directory, IdentityRecord record)
    : directory_(std::move(directory)), record_(std::move(record)) {}

void IdentityKeeper::open(const View& view, uint64_t term) {
  mdt_ = mdtIndex(view);
  generation_ = generationOfTerm(term);
  hasMetadata_ = prefixOf(view).last.index != 0;
  if (mdt_ == 0) record_.uuid = fileSystemUuid(view);
}

FileSystemId IdentityKeeper::own() const {
  return {.uuid = record_.uuid, .generation = generation_};
}

FileSystemId IdentityKeeper::report(const View& view) const {
  if (!hasMetadata_) return {};
  auto identity = own();
  identity.unused = !view.hasAny(mdt_ == 0 ? kOstsPrefix : kMdtsPrefix);
  return identity;
}

// ---- other MDTs ----

FileSystemId IdentityKeeper::expectedOf(uint16_t mdt) const {
  const auto known = record_.generations.find(mdt);
  return {.uuid = record_.uuid,
          .generation = known == record_.generations.end() ? 0 : known->second};
}

std::string IdentityKeeper::refusalOfMdt(uint16_t mdt, const FileSystemId& offered) const {
  return identityMismatch(expectedOf(mdt), offered);
}

void IdentityKeeper::learn(uint16_t mdt, const FileSystemId& identity) {
  auto record = record_;
  if (record.uuid.empty() && mdt == 0 && identity.uuid.size() <= kUuidBytesMax)
    record.uuid = identity.uuid;
  if (identity.uuid == record.uuid) raiseGeneration(record, mdt, identity.generation);
  update(std::move(record));
}

// ---- other replicas of this MDT ----

std::string IdentityKeeper::refusalOfReplica(const FileSystemId& offered) const {
  if (!superseded_.empty()) return superseded_;
  if (!hasMetadata_) return {};
  if (!offered.uuid.empty() && !record_.uuid.empty() && offered.uuid != record_.uuid)
    return fmt::format("the replicas belong to different file systems of the same name: {} and {}",
                       record_.uuid, offered.uuid);
  if (offered.generation == generation_) return {};
  return "one of the replicas is a former member of an MDT that was recovered with "
         "--force-new-cluster";
}

std::string IdentityKeeper::admitTerm(uint64_t term) {
  if (!hasMetadata_) generation_ = std::max(generation_, generationOfTerm(term));
  return refusalOfReplica({.generation = generationOfTerm(term)});
}

void IdentityKeeper::noteMember(const std::string& address, const FileSystemId& offered) {
  if (!hasMetadata_ || offered.uuid.empty() || offered.uuid != record_.uuid) return;
  if (offered.generation <= generation_) return;
  superseded_ =
      "the server is a former member of an MDT that was recovered with "
      "--force-new-cluster and is now served at " +
      address;
  logRefusal("", "this replica no longer votes or serves: " + superseded_ +
                     "; stop this server, format its target with mkfs.trainfs --mdt --replica and "
                     "run tfs mds add");
}

void IdentityKeeper::encode(rpc::KnownIdentity::Builder out) const {
  out.setUuid(record_.uuid);
  auto list = out.initMdts(record_.generations.size());
  uint32_t next = 0;
  for (const auto& [mdt, generation] : record_.generations) {
    list[next].setIndex(mdt);
    list[next++].setGeneration(generation);
  }
}

void IdentityKeeper::merge(rpc::KnownIdentity::Reader in) {
  if (!hasMetadata_ || in.getUuid().size() > kUuidBytesMax) return;
  auto record = record_;
  if (record.uuid.empty()) record.uuid = in.getUuid().cStr();
  if (record.uuid != in.getUuid().cStr()) return;
  for (auto mdt : in.getMdts()) raiseGeneration(record, mdt.getIndex(), mdt.getGeneration());
  update(std::move(record));
}

void IdentityKeeper::logRefusal(const std::string& peer, const std::string& message) {
  if (refusals_.isDue(peer)) spdlog::error("{}", message);
}

void IdentityKeeper::update(IdentityRecord record) {
  if (record == record_) return;
  if (record.uuid != record_.uuid) spdlog::info("the file system's UUID is {}", record.uuid);
  record_ = std::move(record);
  ++version_;
  save();
}

// A full disk must not stop the MDT. After a restart its peers report the same again.
void IdentityKeeper::save() const {
  if (directory_.empty()) return;
  try {
    saveIdentityRecord(directory_, record_);
  } catch (const kj::Exception& exception) {
    spdlog::warn("cannot save the identity of the file system: {}", words(exception));
  }
}

}  // namespace trainfs::mds
