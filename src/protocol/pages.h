// Collects the pages of Mds.status and joins them. An older server ignores the query and sends
// everything as one page. Used by one thread.
#pragma once

#include <capnp/message.h>

#include <memory>
#include <vector>

#include "mds.capnp.h"
#include "protocol/sections.h"

namespace trainfs {

class StatusPages {
 public:
  static constexpr size_t kPagesMax = 1024;

  explicit StatusPages(StatusSections sections) : sections_(sections) {}

  bool isComplete() const { return !pages_.empty() && !page(pages_.size() - 1).hasNext(); }
  void writeNextQuery(rpc::StatusQuery::Builder out) const;
  // Copies it. Throws kj::Exception after kPagesMax.
  void add(rpc::ClusterStatus::Reader page);

  // Returns a message whose root is Mds.StatusResults.
  std::unique_ptr<capnp::MallocMessageBuilder> join();
  // The same in steps: beginJoin() once, then joinNext() until it returns false.
  void beginJoin(rpc::Mds::StatusResults::Builder out);
  bool joinNext(rpc::Mds::StatusResults::Builder out);

 private:
  struct Counts {
    uint32_t osts = 0, addresses = 0, replications = 0, chains = 0, resyncs = 0, sessions = 0,
             refused = 0;
  };

  rpc::ClusterStatus::Reader page(size_t index) const;

  const StatusSections sections_;
  std::vector<std::unique_ptr<capnp::MallocMessageBuilder>> pages_;
  size_t joinedPages_ = 0;
  Counts joined_;
};

// `call` sends a request and returns its response. Returns as StatusPages::join().
template <typename Call>
std::unique_ptr<capnp::MallocMessageBuilder> fetchStatus(rpc::Mds::Client mds,
                                                         StatusSections sections, Call call) {
  StatusPages pages(sections);
  while (!pages.isComplete()) {
    auto request = mds.statusRequest();
    pages.writeNextQuery(request.initQuery());
    pages.add(call(request).getStatus());
  }
  return pages.join();
}

inline rpc::ClusterStatus::Reader joinedStatus(capnp::MallocMessageBuilder& message) {
  return message.getRoot<rpc::Mds::StatusResults>().asReader().getStatus();
}

}  // namespace trainfs
