#include "client/mds/mds_wire.h"

#include <kj/debug.h>
#include <linux/limits.h>

#include <unordered_map>

#include "client/base/grant_table.h"
#include "protocol/map_update.h"
#include "striping/layout_record.h"
#include "trainfs/process/target.h"

namespace trainfs::client {

namespace {

Attributes decodeAttributes(rpc::Attributes::Reader reader) {
  return {.inode = InodeId{reader.getInode()},
          .mode = reader.getMode(),
          .uid = reader.getUid(),
          .gid = reader.getGid(),
          .links = reader.getLinks(),
          .sizeBytes = reader.getSizeBytes(),
          .usedBytes = reader.getUsedBytes(),
          .device = reader.getDevice(),
          .flags = reader.getFlags(),
          .atime = decodeTime(reader.getAtime()),
          .mtime = decodeTime(reader.getMtime()),
          .ctime = decodeTime(reader.getCtime()),
          .btime = decodeTime(reader.getBtime()),
          .settings = reader.getSettings(),
          .setAt = decodeTime(reader.getSetAt()),
          .acls = reader.getAcls(),
          .absentXattrs = reader.getAbsentXattrs(),
          .project = reader.getProject()};
}

}  // namespace

std::string toString(capnp::Text::Reader text) {
  return {text.begin(), text.size()};
}

std::string toString(capnp::Data::Reader data) {
  return {reinterpret_cast<const char*>(data.begin()), data.size()};
}

// Small files differ in little but their OST: they share the layouts that were met last. Null: it
// is damaged.
std::shared_ptr<const Layout> sharedLayout(std::string record) {
  constexpr size_t kKnownMax = 1024, kRecordBytesMax = 1024;
  thread_local std::unordered_map<std::string, std::shared_ptr<const Layout>> known;
  if (auto found = known.find(record); found != known.end()) return found->second;
  auto decoded = striping::decodeLayout(record);
  if (!decoded) return nullptr;
  auto layout = std::make_shared<const Layout>(std::move(*decoded));
  if (known.size() >= kKnownMax) known.clear();
  if (record.size() <= kRecordBytesMax) known.emplace(std::move(record), layout);
  return layout;
}

Node decodeNode(rpc::Node::Reader reader) {
  Node node{.attributes = decodeAttributes(reader.getAttributes()),
            .layout = nullptr,
            .lease = InodeId{reader.getLease()},
            .room = reader.getRoom(),
            .elsewhere = reader.getElsewhere()};
  node.estimated = reader.getEstimated();
  node.paused = reader.getPaused();
  node.grant = reader.getGrant();
  node.writeGrant = reader.getWriteGrant();
  KJ_REQUIRE(node.attributes.inode != kNoInode, "the MDS reply has no inode");
  if (reader.hasStripes()) {
    KJ_REQUIRE(reader.getStripes().size() <= kDirectoryStripesMax,
               "the MDS sent a directory with too many stripes", node.attributes.inode.value);
    for (auto stripe : reader.getStripes())
      node.stripes.push_back({stripe.getFirst(), stripe.getMdt()});
    KJ_REQUIRE(node.stripes.empty() || node.stripes.front().first == 0,
               "the MDS sent corrupt directory stripes", node.attributes.inode.value);
    node.hashSeed = reader.getHashSeed();
  }
  if (auto bytes = reader.getLayout(); bytes.size() != 0) {
    node.layout = sharedLayout(toString(bytes));
    KJ_REQUIRE(node.layout != nullptr, "the MDS sent a corrupt layout",
               node.attributes.inode.value);
  }
  return node;
}

std::vector<Recall> decodeRecalls(capnp::List<rpc::Recall>::Reader reader) {
  KJ_REQUIRE(reader.size() <= kRecallsMax, "the MDS sent too many recalls in one reply",
             reader.size());
  std::vector<Recall> recalls;
  for (auto recall : reader) {
    KJ_REQUIRE(recall.getKept() <= rpc::Kept::EVERYTHING,
               "the MDS sent a recall of an unknown type");
    recalls.push_back(
        {static_cast<Kept>(recall.getKept()), InodeId{recall.getInode()}, recall.getName().cStr()});
  }
  return recalls;
}

DirPage decodePage(rpc::Session::ReaddirResults::Reader reader, uint32_t entriesMax) {
  auto entries = reader.getEntries();
  KJ_REQUIRE(entries.size() <= entriesMax, "the MDS sent more directory entries than requested",
             entries.size(), entriesMax);
  DirPage page{.entries = {},
               .names = toString(reader.getNames()),
               .end = reader.getEnd(),
               .keepNames = reader.getKeepNames(),
               .next = reader.getNext(),
               .omitsSnapshots = reader.getOmitsSnapshots(),
               .isSoleClient = reader.getIsSoleClient(),
               .clients = reader.getClients()};
  page.entries.reserve(entries.size());
  for (auto entry : entries) {
    auto& added = page.entries.emplace_back(
        DirEntry{toString(entry.getName()), entry.getCookie(), decodeNode(entry.getNode())});
    if (entry.getHasData()) added.data = toString(entry.getData());
  }
  return page;
}

std::vector<std::string> decodeXattrNames(capnp::List<capnp::Text>::Reader names) {
  KJ_REQUIRE(names.size() <= XATTR_LIST_MAX / 2, "the MDS sent too many extended attribute names",
             names.size());
  std::vector<std::string> result;
  for (auto name : names) result.push_back(toString(name));
  return result;
}

NamesPage decodeNames(rpc::Session::NamesResults::Reader reader) {
  KJ_REQUIRE(reader.getNames().size() <= kNamesPerPage, "the MDS sent too many paths in one reply",
             reader.getNames().size());
  auto next = reader.getNext();
  NamesPage page{.names = {}, .end = reader.getEnd(), .next = {next.getParent(), next.getPlace()}};
  for (auto name : reader.getNames())
    page.names.push_back({{name.getParent()}, toString(name.getName()), toString(name.getPath())});
  return page;
}

ClusterMap decodeMap(uint16_t mdt, rpc::ClusterMap::Reader reader) {
  ClusterMap map{
      .mdt = mdt, .version = reader.getVersion(), .fsname = toString(reader.getFsname())};
  map.featureLevel = reader.getFeatureLevel();
  map.osts = decodeOsts(reader.getOsts());
  map.mdts = decodeMdts(reader.getMdts());
  map.chains = decodeChains(reader.getChains());
  return map;
}

LookedUp decodeLookedUp(rpc::Session::LookupResults::Reader reader, InodeId directory) {
  LookedUp found{.keepName = reader.getKeepName(), .directory = directory};
  if (reader.getError() == 0) found.node = decodeNode(reader.getNode());
  return found;
}

std::vector<InodeId> decodeInodes(capnp::List<uint64_t>::Reader inodes) {
  std::vector<InodeId> result;
  result.reserve(inodes.size());
  for (auto inode : inodes) result.push_back(InodeId{inode});
  return result;
}

FsStats decodeStats(rpc::FsStats::Reader reader) {
  return {reader.getTotalBytes(), reader.getFreeBytes(), reader.getAvailableBytes(),
          reader.getFiles(), reader.getFreeFiles()};
}

Outcome decodeOutcome(rpc::Reply::Reader reader) {
  Outcome outcome{.node = std::nullopt,
                  .keepName = reader.getKeepName(),
                  .keepNames = reader.getKeepNames(),
                  .removed = InodeId{reader.getRemoved()}};
  if (reader.hasNode() && reader.getNode().getAttributes().getInode() != 0)
    outcome.node = decodeNode(reader.getNode());
  if (reader.hasExchanged()) outcome.exchanged = decodeNode(reader.getExchanged());
  for (auto directory : reader.getDirectories())
    outcome.directories.push_back(decodeNode(directory));
  return outcome;
}

void encodeIdentity(const Identity& identity, rpc::Identity::Builder builder) {
  builder.setUid(identity.uid);
  builder.setGid(identity.gid);
  builder.setRemoval(identity.removal);
  auto groups = builder.initGroups(identity.groups.size());
  for (uint32_t i = 0; i < identity.groups.size(); ++i) groups.set(i, identity.groups[i]);
}

void encodeLocks(const std::vector<FileLock>& locks, capnp::List<rpc::FileLock>::Builder builder) {
  for (uint32_t i = 0; i < locks.size(); ++i) encodeLock(locks[i], builder[i]);
}

FileLock requireLock(rpc::FileLock::Reader reader) {
  auto lock = decodeLock(reader);
  KJ_REQUIRE(lock.ok(), "the MDS sent a lock with an invalid type or range");
  return *lock;
}

void encodeOpens(const std::vector<OpenFile>& opens, capnp::List<rpc::OpenFile>::Builder builder,
                 const GrantTable* grants) {
  for (uint32_t i = 0; i < opens.size(); ++i) {
    builder[i].setInode(opens[i].inode.value);
    builder[i].setWriting(opens[i].writing);
    builder[i].setExecuting(opens[i].executing);
    if (grants != nullptr) builder[i].setGrant(grants->find(opens[i].inode));
  }
}

void encodeUnanswered(const std::map<uint16_t, uint64_t>& sequences,
                      capnp::List<rpc::Unanswered>::Builder builder) {
  uint32_t i = 0;
  for (auto& [slot, sequence] : sequences) {
    builder[i].setSlot(slot);
    builder[i++].setSequence(sequence);
  }
}

}  // namespace trainfs::client
