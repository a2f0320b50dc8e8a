// The sessions of a mount: one with MDT0 from the start, one with any other MDT from the first call
// that is for it. Of the MDS thread.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "client/mds/mds_loop.h"
#include "client/mds/mds_session.h"

namespace trainfs::client {

class MdsSessions {
 public:
  MdsSessions(const MdsClientOptions& options, MdsEvents& events, MdsInbox& inbox,
              MdsLoop& loop, MdsSession::FirstSession onFirst,
              MapFeed::OnMap onMapOfMdt0);

  void submit(std::unique_ptr<MdsCall> call) { of(call->mdt).submit(std::move(call)); }
  CallRunner& calls(uint16_t mdt) { return of(mdt).calls(); }
  void check();             // renew all now
  void wake();              // all that are idle
  kj::Promise<void> end(bool settled);  // see MdsSession
  // Of MDT0: those that it has told of, then those of the mount.
  std::vector<HostPort> servers() const;
  std::string uuid() const { return sessions_.at(0)->servers().uuid(); }
  // See MdsClient::query.
  kj::Promise<void> query(ToolQuery query, Answer<std::string> answer);

 private:
  kj::Promise<kj::Own<MdsConnection>> connectionTo(uint16_t mdt);
  kj::Promise<std::string> ask(ToolQuery query);
  MdsSession& of(uint16_t mdt);
  void inheritSessions();
  void learn(const std::vector<MdtAddress>& mdts);
  void learnOfMdt0(std::vector<HostPort> told);

  const MdsClientOptions& options_;
  MdsEvents& events_;
  MdsInbox& inbox_;
  MdsLoop& loop_;
  std::map<uint16_t, std::vector<HostPort>> servers_;  // as MDT0 has told
  std::map<uint16_t, std::unique_ptr<MdsSession>> sessions_;
  std::map<uint16_t, Recorded<MdsSessionRecord>> inherited_;  // until their servers are known
  uint32_t queries_ = 0;  // in flight
};

}  // namespace trainfs::client
