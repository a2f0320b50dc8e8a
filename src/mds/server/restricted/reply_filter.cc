#include "mds/server/restricted/reply_filter.h"

#include <dirent.h>
#include <sys/stat.h>

#include <string>
#include <vector>

#include "mds/replica/net/wire.h"
#include "mds/server/access/object_rules.h"
#include "mds/server/access/read_rules.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

bool describesFile(rpc::Node::Reader node) {
  return !node.getElsewhere() && S_ISREG(node.getAttributes().getMode());
}

Attributes permissionFieldsOf(rpc::Attributes::Reader in) {
  return {.inode = {in.getInode()},
          .mode = in.getMode(),
          .uid = in.getUid(),
          .gid = in.getGid(),
          .flags = in.getFlags(),
          .acls = in.getAcls(),
          .absentXattrs = in.getAbsentXattrs()};
}

// 0 unless the session has the file open for writing.
auth::Grant writeGrantOf(Inquiry& inquiry, rpc::Node::Reader node) {
  const InodeId inode{node.getAttributes().getInode()};
  const uint8_t open = inquiry.principal().openAccess(inquiry.view(), inode).value_or(0);
  if ((open & auth::kGrantWrite) == 0) return 0;
  const auto record = node.getLayout().asChars();
  const auto layout = striping::decodeLayout({record.begin(), record.size()});
  auth::Grant grant = 0;
  if (layout) grantObjects(inquiry, {inode, layout->generation, auth::kGrantWrite}, open, grant);
  return grant;
}

}  // namespace

void ReplyFilter::complete(rpc::Node::Builder node) {
  const auto attributes = node.asReader().getAttributes();
  rights_.noteProject(attributes.getProject());
  if (!describesFile(node)) return;
  const InodeId inode{attributes.getInode()};
  uint8_t access = 0;
  inquiry_.decide([&] {
    node.setWriteGrant(writeGrantOf(inquiry_, node));
    return inquiry_.grantable(inode, access);
  });
  inquiry_.prefetch();
  node.setGrant(rights_.principal().sign(inode, access));
}

void ReplyFilter::complete(rpc::Reply::Builder reply) {
  if (reply.hasNode()) complete(reply.getNode());
  if (reply.hasExchanged()) complete(reply.getExchanged());
}

// The unnamed file has the data of `file`, and no permissions of its own.
void ReplyFilter::completeRestore(InodeId file, rpc::Session::RestoreResults::Builder results) {
  if (results.hasNode()) complete(results.getNode());
  if (!results.hasArrived()) return;
  uint8_t access = 0;
  inquiry_.decide([&] { return inquiry_.grantable(file, access); });
  inquiry_.prefetch();
  if ((access & auth::kGrantRead) == 0) {
    results.disownArrived();
    return;
  }
  auto fill = results.getArrived().getFill();
  fill.setGrant(rights_.principal().sign({fill.getAttributes().getInode()}, auth::kGrantRead));
}

uint8_t ReplyFilter::grantEntry(const View& view, rpc::Node::Builder node) {
  const auto attributes = node.asReader().getAttributes();
  rights_.noteProject(attributes.getProject());
  if (!describesFile(node)) return 0;
  const InodeId inode{attributes.getInode()};
  auto& principal = rights_.principal();
  const uint8_t access =
      inquiry_.grantableByMode(localFacts(view, permissionFieldsOf(attributes), kNoInode)) |
      principal.openAccess(view, inode).value_or(0);
  node.setGrant(principal.sign(inode, access));
  return access;
}

void ReplyFilter::completeEntry(rpc::Node::Builder node) {
  grantEntry(*rights_.service().parts.store.snapshot(), node);
}

// Cap'n Proto zeroes the bytes of what is replaced or disowned in a message.
void ReplyFilter::completeEntries(capnp::List<rpc::Entry>::Builder entries, bool isSearchable) {
  const auto view = rights_.service().parts.store.snapshot();
  for (auto entry : entries) {
    if (!isSearchable) {
      const auto attributes = entry.asReader().getNode().getAttributes();
      const Node bare = nodeElsewhere({attributes.getInode()}, IFTODT(attributes.getMode()));
      encode(bare, entry.initNode());
    }
    if ((grantEntry(*view, entry.getNode()) & auth::kGrantRead) != 0 || !entry.getHasData())
      continue;
    entry.setHasData(false);
    entry.disownData();
  }
}

void ReplyFilter::hideXattrs(rpc::Session::ListxattrResults::Builder results) {
  const auto names = results.asReader().getNames();
  std::vector<std::string> visible;
  for (const auto name : names)
    if (!isHiddenXattr(rights_.principal().caller(), text(name))) visible.emplace_back(text(name));
  if (visible.size() == names.size()) return;
  auto list = results.initNames(visible.size());
  for (size_t i = 0; i < visible.size(); ++i) list.set(i, visible[i].c_str());
}

}  // namespace trainfs::mds
