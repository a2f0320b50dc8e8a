#include "protocol/operation_wire.h"

#include <kj/debug.h>

#include <string>
#include <utility>
#include <variant>

namespace trainfs::wire {
namespace {

using Decoded = Result<ClientOperation>;

std::string copy(capnp::Text::Reader in) {
  return {in.begin(), in.size()};
}

std::string copy(capnp::Data::Reader in) {
  return {reinterpret_cast<const char*>(in.begin()), in.size()};
}

capnp::Data::Reader toData(const std::string& bytes) {
  return {reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()};
}

// Text readers are terminated, and a name of the kernel or of this program never holds a NUL.
capnp::Text::Reader toText(const std::string& text) {
  return {text.c_str(), text.size()};
}

void encodeKept(const std::vector<InodeId>& kept, capnp::List<uint64_t>::Builder out) {
  for (uint32_t i = 0; i < kept.size(); ++i) out.set(i, kept[i].value);
}

std::vector<InodeId> decodeKept(capnp::List<uint64_t>::Reader in) {
  std::vector<InodeId> kept;
  for (const uint64_t inode : in) kept.push_back({inode});
  return kept;
}

void encodeUnlink(const std::string& name, InodeId parent, const std::vector<InodeId>& keepOpen,
                  rpc::Unlink::Builder out) {
  out.setParent(parent.value);
  out.setName(toText(name));
  encodeKept(keepOpen, out.initKeepOpen(keepOpen.size()));
}

void encode(const CreateOp& op, rpc::Operation::Builder to) {
  auto out = to.initCreate();
  out.setParent(op.parent.value);
  out.setName(toText(op.name));
  out.setMode(op.mode);
  out.setUmask(op.umask);
  out.setDevice(op.device);
  out.setTarget(toData(op.target));
  out.setExclusive(op.exclusive);
  out.setWriting(op.opening == Opening::kWriting);
  out.setOpening(op.opening == Opening::kReading);
  out.setUnnamed(op.unnamed);
  out.setLinkable(op.linkable);
  out.setMdt(op.mdt);
  if (!op.layoutText.empty()) out.setLayout(toText(op.layoutText));
}

Decoded decodeCreate(rpc::Create::Reader in) {
  if (in.getName().size() > kNameBytesMax || in.getTarget().size() > kSymlinkBytesMax)
    return Errno(ENAMETOOLONG);
  if (in.getLayout().size() > kLayoutTextBytesMax) return Errno(E2BIG);
  const Opening unlessWriting = in.getOpening() ? Opening::kReading : Opening::kNot;
  return ClientOperation(CreateOp{.parent = {in.getParent()},
                                  .name = copy(in.getName()),
                                  .mode = in.getMode(),
                                  .umask = in.getUmask(),
                                  .device = in.getDevice(),
                                  .target = copy(in.getTarget()),
                                  .exclusive = in.getExclusive(),
                                  .writing = in.getWriting(),
                                  .mdt = in.getMdt(),
                                  .opening = in.getWriting() ? Opening::kWriting : unlessWriting,
                                  .unnamed = in.getUnnamed(),
                                  .linkable = in.getLinkable(),
                                  .layoutText = copy(in.getLayout())});
}

void encode(const LinkOp& op, rpc::Operation::Builder to) {
  auto out = to.initLink();
  out.setInode(op.inode.value);
  out.setParent(op.parent.value);
  out.setName(toText(op.name));
}

Decoded decodeLink(rpc::Link::Reader in) {
  if (in.getName().size() > kNameBytesMax) return Errno(ENAMETOOLONG);
  return ClientOperation(
      LinkOp{.inode = {in.getInode()}, .parent = {in.getParent()}, .name = copy(in.getName())});
}

void encode(const UnlinkOp& op, rpc::Operation::Builder to) {
  encodeUnlink(op.name, op.parent, op.keepOpen, to.initUnlink());
}

Decoded decodeUnlink(rpc::Unlink::Reader in) {
  if (in.getName().size() > kNameBytesMax) return Errno(ENAMETOOLONG);
  if (in.getKeepOpen().size() > kKeepOpenMax) return Errno(E2BIG);
  return ClientOperation(UnlinkOp{.parent = {in.getParent()},
                                  .name = copy(in.getName()),
                                  .keepOpen = decodeKept(in.getKeepOpen())});
}

void encode(const RmdirOp& op, rpc::Operation::Builder to) {
  auto out = to.initRmdir();
  encodeUnlink(op.name, op.parent, op.keepOpen, out);
  out.setMeant(op.meant.value);
}

Decoded decodeRmdir(rpc::Unlink::Reader in) {
  if (in.getName().size() > kNameBytesMax) return Errno(ENAMETOOLONG);
  if (in.getKeepOpen().size() > kKeepOpenMax) return Errno(E2BIG);
  return ClientOperation(RmdirOp{.parent = {in.getParent()},
                                 .name = copy(in.getName()),
                                 .keepOpen = decodeKept(in.getKeepOpen()),
                                 .meant = {in.getMeant()}});
}

void encode(const RenameOp& op, rpc::Operation::Builder to) {
  auto out = to.initRename();
  out.setParent(op.parent.value);
  out.setName(toText(op.name));
  out.setNewParent(op.newParent.value);
  out.setNewName(toText(op.newName));
  out.setNoReplace(op.noReplace);
  out.setExchange(op.exchange);
  out.setWhiteout(op.whiteout);
  out.setMeant(op.meant.value);
  encodeKept(op.keepOpen, out.initKeepOpen(op.keepOpen.size()));
}

Decoded decodeRename(rpc::Rename::Reader in) {
  if (in.getName().size() > kNameBytesMax || in.getNewName().size() > kNameBytesMax)
    return Errno(ENAMETOOLONG);
  if (in.getKeepOpen().size() > kKeepOpenMax) return Errno(E2BIG);
  return ClientOperation(RenameOp{.parent = {in.getParent()},
                                  .name = copy(in.getName()),
                                  .newParent = {in.getNewParent()},
                                  .newName = copy(in.getNewName()),
                                  .noReplace = in.getNoReplace(),
                                  .exchange = in.getExchange(),
                                  .whiteout = in.getWhiteout(),
                                  .keepOpen = decodeKept(in.getKeepOpen()),
                                  .meant = {in.getMeant()}});
}

void encodeSetAttr(const SetAttrOp& op, rpc::SetAttr::Builder out) {
  out.setInode(op.inode.value);
  out.setMask(op.mask);
  out.setMode(op.mode);
  out.setUid(op.uid);
  out.setGid(op.gid);
  out.setSizeBytes(op.sizeBytes);
  encodeTime(op.atime, out.initAtime());
  encodeTime(op.mtime, out.initMtime());
  out.setFlags(op.flags);
  out.setKeepBytes(op.keepBytes);
  out.setProject(op.project);
}

void encode(const SetAttrOp& op, rpc::Operation::Builder to) {
  encodeSetAttr(op, to.initSetattr());
}

SetAttrOp decodeSetAttr(rpc::SetAttr::Reader in) {
  return {.inode = {in.getInode()},
          .mask = in.getMask(),
          .mode = in.getMode(),
          .uid = in.getUid(),
          .gid = in.getGid(),
          .sizeBytes = in.getSizeBytes(),
          .atime = decodeTime(in.getAtime()),
          .mtime = decodeTime(in.getMtime()),
          .flags = in.getFlags(),
          .keepBytes = in.getKeepBytes(),
          .project = in.getProject()};
}

void encode(const SetXattrOp& op, rpc::Operation::Builder to) {
  auto out = to.initSetxattr();
  out.setInode(op.inode.value);
  out.setName(toText(op.name));
  out.setValue(toData(op.value));
  out.setCreate(op.create);
  out.setReplace(op.replace);
}

Decoded decodeSetXattr(rpc::SetXattr::Reader in) {
  if (in.getName().size() > kXattrNameBytesMax) return Errno(ERANGE);
  const bool isLayout = in.getName() == kLayoutXattr;
  if (in.getValue().size() > (isLayout ? kLayoutTextBytesMax : kXattrValueBytesMax))
    return Errno(E2BIG);
  return ClientOperation(SetXattrOp{.inode = {in.getInode()},
                                    .name = copy(in.getName()),
                                    .value = copy(in.getValue()),
                                    .create = in.getCreate(),
                                    .replace = in.getReplace()});
}

void encode(const RemoveXattrOp& op, rpc::Operation::Builder to) {
  auto out = to.initRemovexattr();
  out.setInode(op.inode.value);
  out.setName(toText(op.name));
}

Decoded decodeRemoveXattr(rpc::RemoveXattr::Reader in) {
  if (in.getName().size() > kXattrNameBytesMax) return Errno(ERANGE);
  return ClientOperation(RemoveXattrOp{{in.getInode()}, copy(in.getName())});
}

void encode(const ReportOp& op, rpc::Operation::Builder to) {
  encodeReport(op, to.initReport());
}

Decoded decodeReportOperation(rpc::Report::Reader in) {
  auto report = decodeReport(in);
  if (!report) return report.error();
  return ClientOperation(*std::move(report));
}

void encode(const WriteOp& op, rpc::Operation::Builder to) {
  auto out = to.initWrite();
  out.setInode(op.inode.value);
  out.setOffsetBytes(op.offsetBytes);
  out.setData(toData(op.data));
  out.setKillPrivileges(op.killPrivileges);
  out.setAtEnd(op.atEnd);
}

Decoded decodeWrite(rpc::Write::Reader in) {
  if (in.getData().size() > kMdtBytesMax) return Errno(E2BIG);
  return ClientOperation(WriteOp{.inode = {in.getInode()},
                                 .offsetBytes = in.getOffsetBytes(),
                                 .data = copy(in.getData()),
                                 .killPrivileges = in.getKillPrivileges(),
                                 .atEnd = in.getAtEnd()});
}

void encode(const AccessedOp& op, rpc::Operation::Builder to) {
  auto out = to.initAccessed(op.files.size());
  for (uint32_t i = 0; i < op.files.size(); ++i) {
    out[i].setInode(op.files[i].inode.value);
    encodeTime(op.files[i].time, out[i].initTime());
    out[i].setSettings(op.files[i].settings);
  }
}

Decoded decodeAccessed(capnp::List<rpc::Accessed>::Reader in) {
  if (in.size() > kAccessedMax) return Errno(E2BIG);
  AccessedOp accessed;
  for (auto file : in)
    accessed.files.push_back({{file.getInode()}, decodeTime(file.getTime()), file.getSettings()});
  return ClientOperation(std::move(accessed));
}

}  // namespace

void encodeOperation(const ClientOperation& op, rpc::Operation::Builder out) {
  std::visit([&](const auto& each) { encode(each, out); }, op);
}

// An operation without a decoder must not compile.
#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wswitch"
Result<ClientOperation> decodeOperation(rpc::Operation::Reader in) {
  switch (in.which()) {
    case rpc::Operation::CREATE:
      return decodeCreate(in.getCreate());
    case rpc::Operation::LINK:
      return decodeLink(in.getLink());
    case rpc::Operation::UNLINK:
      return decodeUnlink(in.getUnlink());
    case rpc::Operation::RMDIR:
      return decodeRmdir(in.getRmdir());
    case rpc::Operation::RENAME:
      return decodeRename(in.getRename());
    case rpc::Operation::SETATTR:
      return ClientOperation(decodeSetAttr(in.getSetattr()));
    case rpc::Operation::SETXATTR:
      return decodeSetXattr(in.getSetxattr());
    case rpc::Operation::REMOVEXATTR:
      return decodeRemoveXattr(in.getRemovexattr());
    case rpc::Operation::REPORT:
      return decodeReportOperation(in.getReport());
    case rpc::Operation::WRITE:
      return decodeWrite(in.getWrite());
    case rpc::Operation::ACCESSED:
      return decodeAccessed(in.getAccessed());
  }
  KJ_FAIL_REQUIRE("unknown operation (newer protocol version)", static_cast<uint16_t>(in.which()));
}
#pragma GCC diagnostic pop

void encodeReport(const ReportOp& op, rpc::Report::Builder out) {
  out.setInode(op.inode.value);
  out.setSizeBytes(op.sizeBytes);
  out.setUsedBytes(op.usedBytes);
  encodeTime(op.mtime, out.initMtime());
  auto exists = out.initExists(op.exists.size());
  for (uint32_t i = 0; i < op.exists.size(); ++i) {
    exists[i].setComponent(op.exists[i].first);
    exists[i].setStripe(op.exists[i].second);
  }
  out.setStillWriting(op.stillWriting);
  out.setKillPrivileges(op.killPrivileges);
  out.setSettings(op.settings);
  out.setOvertaken(op.overtaken);
  out.setGeneration(op.generation);
}

Result<ReportOp> decodeReport(rpc::Report::Reader in) {
  if (in.getExists().size() > kExistsMax) return Errno(E2BIG);
  ReportOp report{.inode = {in.getInode()},
                  .sizeBytes = in.getSizeBytes(),
                  .usedBytes = in.getUsedBytes(),
                  .mtime = decodeTime(in.getMtime()),
                  .stillWriting = in.getStillWriting(),
                  .killPrivileges = in.getKillPrivileges(),
                  .settings = in.getSettings(),
                  .overtaken = in.getOvertaken(),
                  .generation = in.getGeneration()};
  for (auto object : in.getExists())
    report.exists.emplace_back(object.getComponent(), object.getStripe());
  return report;
}

void encodeChange(const BatchedChange& change, rpc::BatchedChange::Builder out) {
  using Kind = BatchedChange::Kind;
  out.setKind(static_cast<rpc::BatchedChange::Kind>(change.kind));
  out.setDirectory(change.directory.value);
  out.setInode(change.inode.value);
  if (change.kind == Kind::kReport) encodeReport(change.report, out.initReport());
  if (!change.isMutation()) return;
  if (change.kind == Kind::kSetAttr) encodeSetAttr(change.attributes, out.initAttributes());
  if (change.kind == Kind::kSymlink) out.setTarget(kj::StringPtr(change.target.c_str()).asBytes());
  out.setName({change.name.c_str(), change.name.size()});
  out.setUid(change.uid);
  out.setGid(change.gid);
  encodeTime(change.time, out.initTime());
  out.setPermissions(change.permissions);
  out.setWriting(change.writing);
  out.setOtherDirectory(change.otherDirectory.value);
  out.setRemoval(change.removal);
  if (change.kind != Kind::kRename) return;
  out.setNewName({change.newName.c_str(), change.newName.size()});
  out.setReplaced(change.replaced.value);
}

std::vector<BatchedChange> decodeChanges(capnp::List<rpc::BatchedChange>::Reader in) {
  KJ_REQUIRE(in.size() <= kBatchChangesMax, "too many changes in one batch", in.size());
  std::vector<BatchedChange> changes;
  changes.reserve(in.size());
  for (auto change : in) {
    KJ_REQUIRE(change.getKind() <= rpc::BatchedChange::Kind::UNLINK_EXTRA &&
                   change.getTarget().size() <= kSymlinkBytesMax &&
                   change.getName().size() <= kNameBytesMax &&
                   change.getNewName().size() <= kNameBytesMax &&
                   change.getReport().getExists().size() <= kBatchedObjectsMax,
               "malformed change in a batch");
    changes.push_back({.kind = static_cast<BatchedChange::Kind>(change.getKind()),
                       .directory = {change.getDirectory()},
                       .inode = {change.getInode()},
                       .name = copy(change.getName()),
                       .uid = change.getUid(),
                       .gid = change.getGid(),
                       .time = decodeTime(change.getTime()),
                       .permissions = change.getPermissions(),
                       .writing = change.getWriting(),
                       .report = *decodeReport(change.getReport()),
                       .target = {change.getTarget().begin(), change.getTarget().end()},
                       .attributes = decodeSetAttr(change.getAttributes()),
                       .otherDirectory = {change.getOtherDirectory()},
                       .newName = copy(change.getNewName()),
                       .replaced = {change.getReplaced()},
                       .removal = change.getRemoval()});
  }
  return changes;
}

}  // namespace trainfs::wire
