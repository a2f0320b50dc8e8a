#include "mds/replica/net/wire.h"

#include <kj/debug.h>
#include <sys/stat.h>

#include "protocol/config_wire.h"
#include "protocol/map_update.h"

namespace trainfs::mds {

namespace {

void encodeWireAttributes(const Attributes& in, rpc::Attributes::Builder out) {
  out.setInode(in.inode.value);
  out.setMode(in.mode);
  out.setUid(in.uid);
  out.setGid(in.gid);
  out.setLinks(in.links);
  out.setSizeBytes(in.sizeBytes);
  out.setUsedBytes(in.usedBytes);
  out.setDevice(in.device);
  out.setFlags(in.flags);
  wire::encodeTime(in.atime, out.initAtime());
  wire::encodeTime(in.mtime, out.initMtime());
  wire::encodeTime(in.ctime, out.initCtime());
  wire::encodeTime(in.btime, out.initBtime());
  out.setSettings(in.settings);
  out.setAcls(in.acls);
  out.setProject(in.project);
  out.setAbsentXattrs(in.absentXattrs);
  wire::encodeTime(in.setAt, out.initSetAt());
}

}  // namespace

uint16_t ChangeRequest::mdt() const {
  const auto* create = std::get_if<CreateOp>(&op);
  return create != nullptr ? create->mdt : kAnyMdt;
}

InodeId ChangeRequest::meant() const {
  if (const auto* rmdir = std::get_if<RmdirOp>(&op)) return rmdir->meant;
  if (const auto* rename = std::get_if<RenameOp>(&op)) return rename->meant;
  return kNoInode;
}

const std::vector<InodeId>& ChangeRequest::keepOpen() const {
  static const std::vector<InodeId> none;
  if (const auto* unlink = std::get_if<UnlinkOp>(&op)) return unlink->keepOpen;
  if (const auto* rmdir = std::get_if<RmdirOp>(&op)) return rmdir->keepOpen;
  if (const auto* rename = std::get_if<RenameOp>(&op)) return rename->keepOpen;
  return none;
}

Status decode(rpc::Operation::Reader in, ChangeRequest& out) {
  auto decoded = wire::decodeOperation(in);
  if (!decoded) return decoded.error();
  std::visit([&](auto& op) { out.op = std::move(op); }, *decoded);
  return Done{};
}

Identity decode(rpc::Identity::Reader in) {
  Identity identity{.uid = in.getUid(), .gid = in.getGid()};
  KJ_REQUIRE(in.getGroups().size() <= kGroupsMax, "too many groups");
  for (uint32_t group : in.getGroups()) identity.groups.push_back(group);
  return identity;
}

std::vector<OpenedFile> decodeOpens(capnp::List<rpc::OpenFile>::Reader in) {
  std::vector<OpenedFile> opens;
  opens.reserve(in.size());
  for (auto file : in)
    opens.push_back({{file.getInode()}, file.getWriting(), file.getExecuting(), file.getGrant()});
  return opens;
}

std::vector<std::pair<uint16_t, uint64_t>> decodeUnanswered(
    capnp::List<rpc::Unanswered>::Reader in) {
  std::vector<std::pair<uint16_t, uint64_t>> unanswered;
  for (auto request : in) unanswered.emplace_back(request.getSlot(), request.getSequence());
  return unanswered;
}

Result<std::vector<FileLock>> decodeLocks(capnp::List<rpc::FileLock>::Reader in) {
  std::vector<FileLock> locks;
  locks.reserve(in.size());
  for (auto each : in) {
    auto lock = decodeLock(each);
    if (!lock) return lock.error();
    locks.push_back(*lock);
  }
  return locks;
}

void encode(const Node& in, rpc::Node::Builder out) {
  encodeWireAttributes(in.attributes, out.initAttributes());
  out.setLease(in.lease.value);
  out.setRoom(in.room);
  out.setElsewhere(in.elsewhere);
  out.setEstimated(in.estimated);
  out.setPaused(in.paused);
  if (in.elsewhere) return;
  if (!in.stripes.empty()) {
    out.setHashSeed(in.hashSeed);
    auto stripes = out.initStripes(in.stripes.size());
    for (size_t i = 0; i < in.stripes.size(); ++i) {
      stripes[i].setFirst(in.stripes[i].first);
      stripes[i].setMdt(in.stripes[i].mdt);
    }
  }
  if (!S_ISREG(in.attributes.mode)) return;
  out.setLayout(bytes(in.layoutRecord));
}

void encode(const DirPage& in, capnp::List<rpc::Entry>::Builder out) {
  for (size_t i = 0; i < in.entries.size(); ++i) {
    auto& entry = in.entries[i];
    out[i].setName(kj::StringPtr(entry.name.c_str(), entry.name.size()));
    out[i].setCookie(entry.cookie);
    encode(entry.node, out[i].initNode());
    out[i].setHasData(entry.data.has_value());
    if (entry.data) out[i].setData(bytes(*entry.data));
  }
}

void encode(const NamesPage& in, rpc::Session::NamesResults::Builder out) {
  auto names = out.initNames(in.names.size());
  for (size_t i = 0; i < in.names.size(); ++i) {
    auto& name = in.names[i];
    names[i].setParent(name.parent.value);
    names[i].setName(kj::StringPtr(name.name.c_str(), name.name.size()));
    names[i].setPath(kj::StringPtr(name.path.c_str(), name.path.size()));
  }
  out.setEnd(in.end);
  out.initNext().setParent(in.next.parent);
  out.getNext().setPlace(in.next.place);
}

void encode(const ChangeRecord& in, rpc::Change::Builder out) {
  out.setIndex(in.index);
  out.setType(static_cast<uint8_t>(in.type));
  wire::encodeTime(in.time, out.initTime());
  out.setLastLink(in.lastLink);
  out.setHasOwner(in.hasOwner);
  out.setUid(in.uid);
  out.setGid(in.gid);
  out.setTarget(in.target.value);
  out.setParent(in.parent.value);
  out.setName(in.name.c_str());
  out.setSource(in.source.value);
  out.setSourceParent(in.sourceParent.value);
  out.setSourceName(in.sourceName.c_str());
  out.setXattr(in.xattr.c_str());
}

void encode(const Quota& in, rpc::Quota::Builder out) {
  auto encodeOf = [](const QuotaOf& of, rpc::QuotaOf::Builder to) {
    to.setUsed(of.used);
    to.setSoft(of.soft);
    to.setHard(of.hard);
    to.setGraceEnds(of.graceEnds);
  };
  out.setId(in.id);
  encodeOf(in.bytes, out.initBytes());
  encodeOf(in.inodes, out.initInodes());
}

void encode(const ClusterMap& in, rpc::ClusterMap::Builder out) {
  out.setVersion(in.version);
  out.setFsname(in.fsname.c_str());
  out.setFeatureLevel(in.featureLevel);
  encodeOsts(in.osts, out.initOsts(in.osts.size()));
  encode(in.mdts, out.initMdts(in.mdts.size()));
  encodeConfig(in.config, out.initConfig());
  if (!in.chains.empty()) encodeChains(in.chains, out.initChains(in.chains.size()));
}

void encode(const std::vector<MdtAddress>& in, capnp::List<rpc::Mdt>::Builder out) {
  encodeMdts(in, out);
}

void encode(const std::vector<Recall>& in, capnp::List<rpc::Recall>::Builder out) {
  for (size_t i = 0; i < in.size(); ++i) {
    out[i].setKept(static_cast<rpc::Kept>(in[i].what));
    out[i].setInode(in[i].inode.value);
    out[i].setName(in[i].name.c_str());
  }
}

void encode(const TargetStatus& in, rpc::TargetStatus::Builder out) {
  out.setIndex(in.index);
  out.setUuid(in.uuid.c_str());
  out.setAddress(in.address.c_str());
  out.setActive(in.active);
  encodeSpace(in.space, out);
  encodeConnections(in.connections, out.initConnections());
}

QuotaKind decode(rpc::QuotaKind in) {
  KJ_REQUIRE(static_cast<size_t>(in) < std::size(kQuotaKinds),
             "unknown quota type (newer protocol version)");
  return static_cast<QuotaKind>(in);
}

std::string_view text(capnp::Text::Reader in) {
  return {in.begin(), in.size()};
}

std::string_view text(capnp::Data::Reader in) {
  return {in.asChars().begin(), in.size()};
}

kj::ArrayPtr<const kj::byte> bytes(std::string_view in) {
  return {reinterpret_cast<const kj::byte*>(in.data()), in.size()};
}

void encode(const std::vector<NamedInode>& in, capnp::List<rpc::NamedInode>::Builder out) {
  for (size_t i = 0; i < in.size(); ++i) {
    out[i].setDirectory(in[i].at.parent.value);
    out[i].setPlace(in[i].at.place.cookie());
    out[i].setInode(in[i].inode.value);
  }
}

std::vector<NamedInode> decode(capnp::List<rpc::NamedInode>::Reader in) {
  std::vector<NamedInode> names;
  for (auto name : in)
    names.push_back(
        {{{name.getDirectory()}, EntryPlace::fromCookie(name.getPlace())}, {name.getInode()}});
  return names;
}

void encode(const Quotas& in, capnp::List<rpc::LimitedQuota>::Builder out) {
  for (uint32_t i = 0; auto& [owner, quota] : in) {
    out[i].setKind(static_cast<uint8_t>(owner.kind));
    out[i].setId(owner.id);
    out[i++].setRecord(bytes(encodeQuota(quota)));
  }
}

Quotas decode(capnp::List<rpc::LimitedQuota>::Reader in) {
  Quotas quotas;
  for (auto quota : in) {
    auto kind = decode(static_cast<rpc::QuotaKind>(quota.getKind()));
    quotas[{kind, quota.getId()}] = decodeQuota(quota.getId(), text(quota.getRecord()));
  }
  return quotas;
}

}  // namespace trainfs::mds
