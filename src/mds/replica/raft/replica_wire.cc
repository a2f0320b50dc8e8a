#include "mds/replica/raft/replica_wire.h"

#include <kj/debug.h>

#include "mds/replica/net/wire.h"

namespace trainfs::mds {
namespace {

void encodeMoment(const ReplicaLetter::Moment& in, rpc::Moment::Builder out) {
  out.setTerm(in.term);
  out.setAt(in.at);
}

void encodeStanding(const Standing& in, rpc::Standing::Builder out) {
  out.setLastIndex(in.last.index);
  out.setLastTerm(in.last.term);
  out.setMatchIndex(in.match.index);
  out.setMatchTerm(in.match.term);
  out.setJustStarted(in.justStarted);
  out.setFitToLead(in.isFitToLead);
}

Standing decodeStanding(rpc::Standing::Reader in) {
  return {.last = {in.getLastIndex(), in.getLastTerm()},
          .match = {in.getMatchIndex(), in.getMatchTerm()},
          .justStarted = in.getJustStarted(),
          .isFitToLead = in.getFitToLead()};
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
  if (in.standing) encodeStanding(*in.standing, out.initStanding());
  if (in.scrubStep) {
    auto step = out.initScrubStep();
    step.setNumber(in.scrubStep->number);
    step.setIndex(in.scrubStep->index);
    step.setFrom(bytes(in.scrubStep->from));
    step.setReadsRecords(in.scrubStep->readsRecords);
    step.setOutvoted(in.scrubStep->outvoted);
  }
  if (in.scrubDigest) {
    auto digest = out.initScrubDigest();
    digest.setNumber(in.scrubDigest->number);
    digest.setRecords(in.scrubDigest->records);
    digest.setChanges(in.scrubDigest->changes);
  }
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
  if (in.hasStanding()) letter.standing = decodeStanding(in.getStanding());
  if (auto step = in.getScrubStep(); in.hasScrubStep())
    letter.scrubStep = {step.getNumber(), step.getIndex(), std::string(text(step.getFrom())),
                        step.getReadsRecords(), step.getOutvoted()};
  if (auto digest = in.getScrubDigest(); in.hasScrubDigest())
    letter.scrubDigest = {digest.getNumber(), digest.getRecords(), digest.getChanges()};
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
