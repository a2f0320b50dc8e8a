#include "mds/replica/net/wire.h"

#include <kj/debug.h>
#include <sys/stat.h>

#include "protocol/config_wire.h"
#include "protocol/map_update.h"

namespace trainfs::mds {

namespace {

std::string copy(capnp::Text::Reader in) {
  return std::string(text(in));
}
std::string copy(capnp::Data::Reader in) {
  return std::string(reinterpret_cast<const char*>(in.begin()), in.size());
}

Time decodeWireTime(rpc::Time::Reader in) {
  return {in.getSeconds(), in.getNanoseconds()};
}

void encodeWireTime(const Time& in, rpc::Time::Builder out) {
  out.setSeconds(in.seconds);
  out.setNanoseconds(in.nanoseconds);
}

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
  encodeWireTime(in.atime, out.initAtime());
  encodeWireTime(in.mtime, out.initMtime());
  encodeWireTime(in.ctime, out.initCtime());
  encodeWireTime(in.btime, out.initBtime());
  out.setSettings(in.settings);
  out.setAcls(in.acls);
  out.setProject(in.project);
  out.setAbsentXattrs(in.absentXattrs);
  encodeWireTime(in.setAt, out.initSetAt());
}

Status keepOpen(capnp::List<uint64_t>::Reader in, ChangeRequest& out) {
  if (in.size() > kKeepOpenMax) return Errno(E2BIG);
  for (uint64_t inode : in) out.keepOpen.push_back({inode});
  return Done{};
}

Status decodeCreate(rpc::Create::Reader in, ChangeRequest& out) {
  if (in.getName().size() > kNameBytesMax || in.getTarget().size() > kSymlinkBytesMax)
    return Errno(ENAMETOOLONG);
  if (in.getLayout().size() > kLayoutTextBytesMax) return Errno(E2BIG);
  out.op = CreateOp{.parent = {in.getParent()},
                    .name = copy(in.getName()),
                    .mode = in.getMode(),
                    .umask = in.getUmask(),
                    .device = in.getDevice(),
                    .target = copy(in.getTarget()),
                    .exclusive = in.getExclusive(),
                    .writing = in.getWriting(),
                    .unnamed = in.getUnnamed(),
                    .linkable = in.getLinkable()};
  out.layoutText = copy(in.getLayout());
  out.opening = in.getOpening() || in.getWriting();
  out.mdt = in.getMdt();
  return Done{};
}

Status decodeRename(rpc::Rename::Reader in, ChangeRequest& out) {
  if (in.getName().size() > kNameBytesMax || in.getNewName().size() > kNameBytesMax)
    return Errno(ENAMETOOLONG);
  out.op = RenameOp{.parent = {in.getParent()},
                    .name = copy(in.getName()),
                    .newParent = {in.getNewParent()},
                    .newName = copy(in.getNewName()),
                    .noReplace = in.getNoReplace(),
                    .exchange = in.getExchange(),
                    .whiteout = in.getWhiteout()};
  out.meant = {in.getMeant()};
  return keepOpen(in.getKeepOpen(), out);
}

SetAttrOp decodeSetAttr(rpc::SetAttr::Reader in) {
  return {.inode = {in.getInode()},
          .mask = in.getMask(),
          .mode = in.getMode(),
          .uid = in.getUid(),
          .gid = in.getGid(),
          .sizeBytes = in.getSizeBytes(),
          .atime = decodeWireTime(in.getAtime()),
          .mtime = decodeWireTime(in.getMtime()),
          .flags = in.getFlags(),
          .keepBytes = in.getKeepBytes(),
          .project = in.getProject()};
}

Status decodeSetXattr(rpc::SetXattr::Reader in, ChangeRequest& out) {
  if (in.getName().size() > kXattrNameBytesMax) return Errno(ERANGE);
  bool isLayout = text(in.getName()) == kLayoutXattr;
  if (in.getValue().size() > (isLayout ? kLayoutTextBytesMax : kXattrValueBytesMax))
    return Errno(E2BIG);
  out.op = SetXattrOp{.inode = {in.getInode()},
                      .name = copy(in.getName()),
                      .value = copy(in.getValue()),
                      .create = in.getCreate(),
                      .replace = in.getReplace()};
  return Done{};
}

Status decodeWrite(rpc::Write::Reader in, ChangeRequest& out) {
  if (in.getData().size() > kMdtBytesMax) return Errno(E2BIG);
  out.op = WriteOp{.inode = {in.getInode()},
                   .offsetBytes = in.getOffsetBytes(),
                   .data = copy(in.getData()),
                   .killPrivileges = in.getKillPrivileges(),
                   .atEnd = in.getAtEnd()};
  return Done{};
}

Status decodeAccessed(capnp::List<rpc::Accessed>::Reader in, ChangeRequest& out) {
  if (in.size() > kAccessedMax) return Errno(E2BIG);
  AccessedOp accessed;
  for (auto file : in)
    accessed.files.push_back(
        {{file.getInode()}, decodeWireTime(file.getTime()), file.getSettings()});
  out.op = std::move(accessed);
  return Done{};
}

}  // namespace

Result<ReportOp> decode(rpc::Report::Reader in) {
  if (in.getExists().size() > kExistsMax) return Errno(E2BIG);
  ReportOp report{.inode = {in.getInode()},
                  .sizeBytes = in.getSizeBytes(),
                  .usedBytes = in.getUsedBytes(),
                  .mtime = decodeWireTime(in.getMtime()),
                  .stillWriting = in.getStillWriting(),
                  .killPrivileges = in.getKillPrivileges(),
                  .settings = in.getSettings(),
                  .overtaken = in.getOvertaken(),
                  .generation = in.getGeneration()};
  for (auto object : in.getExists())
    report.exists.emplace_back(object.getComponent(), object.getStripe());
  return report;
}

Status decode(rpc::Operation::Reader in, ChangeRequest& out) {
  switch (in.which()) {
    case rpc::Operation::CREATE:
      return decodeCreate(in.getCreate(), out);
    case rpc::Operation::LINK: {
      auto link = in.getLink();
      if (link.getName().size() > kNameBytesMax) return Errno(ENAMETOOLONG);
      out.op = LinkOp{{link.getInode()}, {link.getParent()}, copy(link.getName())};
      return Done{};
    }
    case rpc::Operation::UNLINK: {
      auto unlink = in.getUnlink();
      if (unlink.getName().size() > kNameBytesMax) return Errno(ENAMETOOLONG);
      out.op = UnlinkOp{.parent = {unlink.getParent()}, .name = copy(unlink.getName())};
      return keepOpen(unlink.getKeepOpen(), out);
    }
    case rpc::Operation::RMDIR: {
      auto rmdir = in.getRmdir();
      if (rmdir.getName().size() > kNameBytesMax) return Errno(ENAMETOOLONG);
      out.op = RmdirOp{.parent = {rmdir.getParent()}, .name = copy(rmdir.getName())};
      out.meant = {rmdir.getMeant()};
      return keepOpen(rmdir.getKeepOpen(), out);
    }
    case rpc::Operation::RENAME:
      return decodeRename(in.getRename(), out);
    case rpc::Operation::SETATTR:
      out.op = decodeSetAttr(in.getSetattr());
      return Done{};
    case rpc::Operation::SETXATTR:
      return decodeSetXattr(in.getSetxattr(), out);
    case rpc::Operation::REMOVEXATTR: {
      auto remove = in.getRemovexattr();
      if (remove.getName().size() > kXattrNameBytesMax) return Errno(ERANGE);
      out.op = RemoveXattrOp{{remove.getInode()}, copy(remove.getName())};
      return Done{};
    }
    case rpc::Operation::REPORT: {
      auto report = decode(in.getReport());
      if (!report) return report.error();
      out.op = *std::move(report);
      return Done{};
    }
    case rpc::Operation::ACCESSED:
      return decodeAccessed(in.getAccessed(), out);
    case rpc::Operation::WRITE:
      return decodeWrite(in.getWrite(), out);
  }
  KJ_FAIL_REQUIRE("unknown operation (newer protocol version)", static_cast<uint16_t>(in.which()));
}

std::vector<BatchedChange> decode(capnp::List<rpc::BatchedChange>::Reader in) {
  KJ_REQUIRE(in.size() <= kBatchChangesMax, "too many changes in one batch", in.size());
  std::vector<BatchedChange> changes;
  changes.reserve(in.size());
  for (auto change : in) {
    KJ_REQUIRE(change.getKind() <= rpc::BatchedChange::Kind::SETATTR &&
                   change.getTarget().size() <= kSymlinkBytesMax &&
                   change.getName().size() <= kNameBytesMax &&
                   change.getReport().getExists().size() <= kBatchedObjectsMax,
               "malformed change in a batch");
    changes.push_back({.kind = static_cast<BatchedChange::Kind>(change.getKind()),
                       .directory = {change.getDirectory()},
                       .inode = {change.getInode()},
                       .name = copy(change.getName()),
                       .uid = change.getUid(),
                       .gid = change.getGid(),
                       .time = decodeWireTime(change.getTime()),
                       .permissions = change.getPermissions(),
                       .writing = change.getWriting(),
                       .report = *decode(change.getReport()),
                       .target = {change.getTarget().begin(), change.getTarget().end()},
                       .attributes = decodeSetAttr(change.getAttributes())});
  }
  return changes;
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
  encodeWireTime(in.time, out.initTime());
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
