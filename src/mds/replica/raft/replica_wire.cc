#include "mds/replica/raft/replica_wire.h"

#include <kj/debug.h>

#include "mds/replica/net/wire.h"

namespace trainfs::mds {
namespace {

void encodeMoment(const ReplicaLetter::Moment& in, rpc::Moment::Builder out) {
  out.setTerm(in.term);
  out.setAt(in.at);
}

}  // namespace

void encode(const Member& in, rpc::Member::Builder out) {
  out.setId(in.id);
  out.setAddress(in.address.c_str());
  out.setRole(static_cast<rpc::Role>(in.role));
}

void encode(const Members& in, capnp::List<rpc::Member>::Builder out) {
  for (size_t i = 0; i < in.size(); ++i) encode(in[i], out[i]);
}

Member decode(rpc::Member::Reader in) {
  auto role = static_cast<Member::Role>(in.getRole());
  KJ_REQUIRE(role <= Member::Role::kSpare, "unknown replica role", in.getId());
  return {.id = in.getId(), .address = std::string(text(in.getAddress())), .role = role};
}

void encode(const ReplicaLetter& in, rpc::Letter::Builder out) {
  encodeMoment(in.sent, out.initSent());
  encodeMoment(in.heard, out.initHeard());
  out.setHead(bytes(in.head));
  out.setKeepFrom(in.keepFrom);
  auto entries = out.initEntries(in.entries.size());
  for (size_t i = 0; i < in.entries.size(); ++i) {
    auto& entry = in.entries[i];
    entries[i].setTerm(entry.term);
    entries[i].setKind(static_cast<uint8_t>(entry.kind));
    if (entry.bytes != nullptr) entries[i].setBytes(bytes(*entry.bytes));
  }
}

ReplicaLetter decode(rpc::Letter::Reader in, const Member& from) {
  ReplicaLetter letter{.from = from,
                       .sent = {in.getSent().getTerm(), in.getSent().getAt()},
                       .heard = {in.getHeard().getTerm(), in.getHeard().getAt()},
                       .head = std::string(text(in.getHead())),
                       .keepFrom = in.getKeepFrom()};
  for (auto entry : in.getEntries()) {
    auto kind = static_cast<LogEntry::Kind>(entry.getKind());
    KJ_REQUIRE(kind >= LogEntry::Kind::kCommands && kind <= LogEntry::Kind::kMembers,
               "unknown log entry type", entry.getKind());
    letter.entries.push_back({.term = entry.getTerm(), .kind = kind});
    if (entry.hasBytes())
      letter.entries.back().bytes = std::make_shared<std::string>(text(entry.getBytes()));
  }
  return letter;
}

}  // namespace trainfs::mds
