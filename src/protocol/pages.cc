#include "protocol/pages.h"

#include <kj/debug.h>

namespace trainfs {

rpc::ClusterStatus::Reader StatusPages::page(size_t index) const {
  return pages_[index]->getRoot<rpc::ClusterStatus>().asReader();
}

void StatusPages::writeNextQuery(rpc::StatusQuery::Builder out) const {
  if (pages_.empty()) return out.setSections(sections_);
  const auto next = page(pages_.size() - 1).getNext();
  out.setSections(next.getSections());
  out.setFirst(next.getFirst());
  out.setContinues(true);
}

void StatusPages::add(rpc::ClusterStatus::Reader page) {
  KJ_REQUIRE(pages_.size() < kPagesMax, "the status of the MDS has too many pages");
  pages_.push_back(std::make_unique<capnp::MallocMessageBuilder>());
  pages_.back()->setRoot(page);
}

std::unique_ptr<capnp::MallocMessageBuilder> StatusPages::join() {
  auto message = std::make_unique<capnp::MallocMessageBuilder>();
  const auto out = message->initRoot<rpc::Mds::StatusResults>();
  beginJoin(out);
  while (joinNext(out)) {
  }
  return message;
}

void StatusPages::beginJoin(rpc::Mds::StatusResults::Builder out) {
  out.setStatus(page(0));
  if (pages_.size() == 1) {
    joinedPages_ = 1;
    return;
  }
  Counts all;
  for (size_t i = 0; i < pages_.size(); ++i) {
    const auto in = page(i);
    all.osts += in.getOsts().size();
    all.addresses += in.getMap().getOsts().size();
    all.replications += in.getReplication().getOsts().size();
    all.chains += in.getMap().getChains().size();
    all.resyncs += in.getReplication().getResyncs().size();
    all.sessions += in.getSessions().size();
    all.refused += in.getRefused().size();
  }
  auto status = out.getStatus();
  status.disownNext();
  status.initOsts(all.osts);
  status.getMap().initOsts(all.addresses);
  status.getMap().initChains(all.chains);
  status.getReplication().initOsts(all.replications);
  status.getReplication().initResyncs(all.resyncs);
  status.initSessions(all.sessions);
  status.initRefused(all.refused);
}

bool StatusPages::joinNext(rpc::Mds::StatusResults::Builder out) {
  if (joinedPages_ == pages_.size()) return false;
  const auto in = page(joinedPages_++);
  const auto append = [](auto from, auto to, uint32_t& next) {
    for (const auto item : from) to.setWithCaveats(next++, item);
  };
  auto status = out.getStatus();
  auto replication = status.getReplication();
  append(in.getOsts(), status.getOsts(), joined_.osts);
  append(in.getMap().getOsts(), status.getMap().getOsts(), joined_.addresses);
  append(in.getReplication().getOsts(), replication.getOsts(), joined_.replications);
  append(in.getReplication().getResyncs(), replication.getResyncs(), joined_.resyncs);
  append(in.getSessions(), status.getSessions(), joined_.sessions);
  append(in.getRefused(), status.getRefused(), joined_.refused);
  auto chains = status.getMap().getChains();
  for (const auto row : in.getMap().getChains()) chains.set(joined_.chains++, row);
  return true;
}

}  // namespace trainfs
