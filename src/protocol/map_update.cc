#include "protocol/map_update.h"

#include <capnp/message.h>
#include <capnp/serialize-packed.h>
#include <kj/debug.h>
#include <kj/io.h>

#include "protocol/config_wire.h"

namespace trainfs {

namespace {

constexpr size_t kMapOstsMax = 65535;
// A packed message can unpack to a thousand times its size.
constexpr uint64_t kMapChangesBytesMax = 32 * kMiB;

std::vector<uint32_t> decodeOstIndexes(capnp::List<uint32_t>::Reader in) {
  KJ_REQUIRE(in.size() <= kMapOstsMax, "the MDS sent a map update with too many OSTs", in.size());
  std::vector<uint32_t> indexes;
  for (uint32_t index : in) indexes.push_back(index);
  return indexes;
}

}  // namespace

void encodeOsts(const std::vector<OstAddress>& in, capnp::List<rpc::Ost>::Builder out) {
  for (size_t i = 0; i < in.size(); ++i) {
    auto& ost = in[i];
    auto entry = out[i];
    entry.setIndex(ost.index);
    entry.setUuid(ost.uuid);
    entry.setHost(ost.host);
    entry.setPorts(kj::arrayPtr(ost.ports.data(), ost.ports.size()));
    entry.setChainVersion(ost.chainVersion);
    entry.setActive(ost.active);
    entry.setNode(ost.node);
    entry.setRack(ost.rack);
    entry.setLost(ost.lost);
    entry.setDataTag(ost.dataTag);
    if (ost.addresses.empty()) continue;
    auto addresses = entry.initAddresses(ost.addresses.size());
    for (size_t a = 0; a < ost.addresses.size(); ++a) addresses.set(a, ost.addresses[a]);
  }
}

void encodeMdts(const std::vector<MdtAddress>& in, capnp::List<rpc::Mdt>::Builder out) {
  for (size_t i = 0; i < in.size(); ++i) {
    out[i].setIndex(in[i].index);
    auto servers = out[i].initServers(in[i].servers.size());
    for (size_t s = 0; s < in[i].servers.size(); ++s) servers.set(s, in[i].servers[s]);
    out[i].setActive(in[i].active);
  }
}

std::vector<OstAddress> decodeOsts(capnp::List<rpc::Ost>::Reader in) {
  KJ_REQUIRE(in.size() <= kMapOstsMax, "the MDS sent a cluster map with too many OSTs", in.size());
  std::vector<OstAddress> osts;
  osts.reserve(in.size());
  for (auto ost : in) {
    auto ports = ost.getPorts();
    KJ_REQUIRE(ports.size() <= kOstPortsMax, "the MDS sent an OST with too many ports",
               ost.getIndex(), ports.size());
    osts.push_back({.index = ost.getIndex(),
                    .uuid = ost.getUuid().cStr(),
                    .host = ost.getHost().cStr(),
                    .ports = {},
                    .chainVersion = ost.getChainVersion(),
                    .active = ost.getActive(),
                    .node = ost.getNode().cStr(),
                    .rack = ost.getRack().cStr(),
                    .lost = ost.getLost()});
    osts.back().dataTag = ost.getDataTag();
    for (auto port : ports) osts.back().ports.push_back(port);
    auto addresses = ost.getAddresses();
    KJ_REQUIRE(addresses.size() < kOstAddressesMax, "the MDS sent an OST with too many addresses",
               ost.getIndex(), addresses.size());
    for (auto host : addresses) osts.back().addresses.emplace_back(host.cStr());
  }
  return osts;
}

std::vector<MdtAddress> decodeMdts(capnp::List<rpc::Mdt>::Reader in) {
  KJ_REQUIRE(in.size() <= kMdtsMax, "the MDS sent a cluster map with too many MDTs", in.size());
  std::vector<MdtAddress> mdts;
  for (auto mdt : in) {
    auto& address = mdts.emplace_back();
    address.index = mdt.getIndex();
    address.active = mdt.getActive();
    for (auto server : mdt.getServers()) address.servers.emplace_back(server.cStr());
  }
  return mdts;
}

void encodeChains(const std::vector<ChainRow>& in, capnp::List<capnp::Data>::Builder out) {
  for (size_t i = 0; i < in.size(); ++i) {
    const std::string bytes = encodeChainRow(in[i]);
    out.set(i, kj::arrayPtr(bytes.data(), bytes.size()).asBytes());
  }
}

std::vector<ChainRow> decodeChains(capnp::List<capnp::Data>::Reader in) {
  std::vector<ChainRow> rows;
  for (auto bytes : in) {
    auto row = decodeChainRow({bytes.asChars().begin(), bytes.size()});
    KJ_REQUIRE(row.has_value(), "the MDS sent a malformed chain");
    rows.push_back(std::move(*row));
  }
  return rows;
}

kj::Array<kj::byte> encodeMapChanges(const MapChanges& changes) {
  // One segment, because pointers between segments are slow to follow.
  constexpr size_t kWordsPerOst = 32;
  capnp::MallocMessageBuilder message(capnp::SUGGESTED_FIRST_SEGMENT_WORDS +
                                      (changes.osts.size() * kWordsPerOst));
  auto out = message.initRoot<rpc::MapChanges>();
  out.setFsname(changes.fsname);
  encodeOsts(changes.osts, out.initOsts(changes.osts.size()));
  out.setUp(kj::arrayPtr(changes.up.data(), changes.up.size()));
  if (!changes.upTags.empty())
    out.setUpTags(kj::arrayPtr(changes.upTags.data(), changes.upTags.size()));
  out.setDown(kj::arrayPtr(changes.down.data(), changes.down.size()));
  if (changes.mdts) encodeMdts(*changes.mdts, out.initMdts(changes.mdts->size()));
  if (changes.config) encodeConfig(*changes.config, out.initConfig());
  out.setFeatureLevel(changes.featureLevel);
  if (!changes.chains.empty()) encodeChains(changes.chains, out.initChains(changes.chains.size()));
  kj::VectorOutputStream packed;
  capnp::writePackedMessage(packed, message);
  return kj::heapArray<kj::byte>(packed.getArray());
}

MapChanges decodeMapChanges(kj::ArrayPtr<const kj::byte> bytes) {
  kj::ArrayInputStream packed(bytes);
  capnp::ReaderOptions limits;
  limits.traversalLimitInWords = kMapChangesBytesMax / sizeof(capnp::word);
  capnp::PackedMessageReader message(packed, limits);
  auto in = message.getRoot<rpc::MapChanges>();
  MapChanges changes;
  changes.fsname = in.getFsname().cStr();
  changes.osts = decodeOsts(in.getOsts());
  changes.up = decodeOstIndexes(in.getUp());
  const auto tags = in.getUpTags();
  KJ_REQUIRE(tags.size() == 0 || tags.size() == changes.up.size(),
             "the MDS sent a map update with a wrong number of data tags", tags.size());
  for (const uint64_t tag : tags) changes.upTags.push_back(tag);
  changes.down = decodeOstIndexes(in.getDown());
  if (in.hasMdts()) changes.mdts = decodeMdts(in.getMdts());
  if (in.hasConfig()) changes.config = decodeConfig(in.getConfig());
  changes.featureLevel = in.getFeatureLevel();
  changes.chains = decodeChains(in.getChains());
  return changes;
}

}  // namespace trainfs
