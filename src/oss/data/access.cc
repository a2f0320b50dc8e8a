#include "oss/data/access.h"

#include <algorithm>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

struct OperationRule {
  BulkOp op;
  const char* name;
  bool changes;
  uint8_t anyOf;  // the grant of each extent must give one of these kinds of access
};

constexpr uint8_t kEitherGrant = auth::kGrantRead | auth::kGrantWrite;

// An operation that is not listed is denied.
constexpr OperationRule kOperationRules[] = {
    {BulkOp::kRead, "read", false, auth::kGrantRead},
    {BulkOp::kWrite, "write", true, auth::kGrantWrite},
    {BulkOp::kPunch, "punch", true, auth::kGrantWrite},
    {BulkOp::kSync, "sync", false, kEitherGrant},
    {BulkOp::kStat, "stat", false, kEitherGrant},
    {BulkOp::kSeekData, "seek data", false, auth::kGrantRead},
    {BulkOp::kSeekHole, "seek hole", false, auth::kGrantRead},
    {BulkOp::kReserve, "reserve", true, auth::kGrantWrite},
    {BulkOp::kChecksums, "checksums", false, auth::kGrantRead},
    {BulkOp::kClone, "clone", true, auth::kGrantWrite}};

const OperationRule* ruleFor(BulkOp op) {
  const auto* rule = std::ranges::find(kOperationRules, op, &OperationRule::op);
  return rule == std::end(kOperationRules) ? nullptr : rule;
}

}  // namespace

const char* operationName(BulkOp op) {
  const auto* rule = ruleFor(op);
  return rule != nullptr ? rule->name : "request";
}

std::string denyAsPeer(const auth::PeerKey& key) {
  return !key || key->role == auth::Role::kServer ? "" : "only a server key may replicate";
}

std::string denyAsClient(const auth::PeerKey& key) {
  if (!key || key->role == auth::Role::kClient || key->role == auth::Role::kAdmin) return "";
  return "only a client or admin key may use a session";
}

std::string otherKeysSession(SessionId session) {
  return fmt::format("session {:x} belongs to another key", session.value);
}

BulkStatus SessionAccess::bind(const SessionKey& owner, bool keysAreOptional) {
  if (!key_) return BulkStatus::kOk;
  if (owner.id == 0) {
    provisional_ = keysAreOptional && !key_->isRestricted();
    return provisional_ ? BulkStatus::kOk : BulkStatus::kRetry;
  }
  if (owner.id != key_->id) return BulkStatus::kDenied;
  provisional_ = false;
  if (!key_->needsGrants()) return BulkStatus::kOk;
  verified_ = {};
  try {
    signer_ = std::make_unique<auth::GrantSigner>(owner.secret);
  } catch (const auth::Error& error) {
    // The MDS sends no secret until this server connects with its key.
    spdlog::debug("session {:x}: {}", session_.value, error.what());
    signer_.reset();
    return BulkStatus::kRetry;
  }
  return BulkStatus::kOk;
}

const SessionAccess::Verified* SessionAccess::verify(const ObjectId& object, auth::Grant grant,
                                                     auth::GrantEra known) {
  if (!signer_ || grant == 0 || object.inode.birthMdt() != session_.mdt()) return nullptr;
  for (const auto& each : verified_)
    if (each.file == object.inode && each.generation == object.generation && each.grant == grant)
      return &each;
  const auth::ObjectAccess objects{object.inode, object.generation, auth::accessOf(grant)};
  const bool onlyWrites = objects.access == auth::kGrantWrite;
  auth::GrantEra era = onlyWrites ? auth::eraOf(grant, known) : 0;
  // The likelier kind of grant is tried first.
  if (!onlyWrites || signer_->signObjects(objects, era) != grant) {
    era = 0;
    if (signer_->verify(object.inode, grant) == 0 && signer_->signObjects(objects, era) != grant)
      return nullptr;
  }
  auto& entry = verified_[nextVerified_++ % verified_.size()];
  entry = {object.inode, object.generation, grant, era};
  return &entry;
}

AccessDecision SessionAccess::decideForKey(BulkOp op, std::span<const BulkExtent> extents,
                                           auth::GrantEra era) {
  const auto* rule = ruleFor(op);
  if (rule == nullptr) return {"no key may use this operation"};
  if (rule->changes && key_->readOnly) return {"the key is read-only"};
  AccessDecision decision;
  if (!key_->needsGrants()) return decision;
  for (const auto& extent : extents) {
    const ObjectId object = decodeObjectId(extent.object);
    const uint8_t anyOf = (extent.flags & kExtentSource) != 0 ? auth::kGrantRead : rule->anyOf;
    const Verified* verified = verify(object, extent.verifier, era);
    if (verified == nullptr || (auth::accessOf(verified->grant) & anyOf) == 0)
      return {"no grant allows this for object " + objectIdHex(object)};
    if (anyOf != auth::kGrantWrite) continue;
    if (verified->era < era) return {.denial = "the write grant is revoked", .isOutdated = true};
    decision.lastEra = std::min(decision.lastEra, verified->era);
  }
  return decision;
}

}  // namespace trainfs::oss
