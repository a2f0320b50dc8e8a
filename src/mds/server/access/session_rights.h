// The state of one restricted session, and the checks that the services call for it. Owned by the
// session.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "mds/replica/net/session_access.h"
#include "mds/server/access/inquiry.h"

namespace trainfs::mds {

class SessionRights final : public SessionAccess {
 public:
  // Returns Session::access, after setting it and Session::mayHaveOpen if need be.
  static std::shared_ptr<SessionRights> attach(AccessService& service, Session& session,
                                               auth::PeerKey key);
  SessionRights(AccessService& service, Session& session, auth::PeerKey key);

  AccessService& service() { return service_; }
  Session& session() { return session_; }
  Principal& principal() { return principal_; }

  // See AccessService::refuse().
  int refuse(std::string_view action, InodeId inode, const Verdict& verdict);
  // After the session was opened or resumed: its open files are those of Session::opens.
  void adoptOpens();
  // An inode that the session has seen belongs to that project.
  void noteProject(uint32_t project);
  // The directory under whose delegation the key's own directory is cached; or no inode.
  InodeId parentOfRoot(const View& view) const;

  std::unique_ptr<ChangeCheck> beginCheck() override;
  void mapIdentity(Identity& identity) const override;
  bool admitCreated(InodeId inode, bool writing) override;
  bool hasForeignPrivileges(InodeId file) override;
  InodeId leaseFor(InodeId directory, InodeId inode) override;
  std::vector<Recall> censor(std::vector<Recall> recalls) override;
  bool maySeeProject(uint32_t project) const override;

 private:
  static constexpr size_t kProjectsMax = 1024;  // then it starts over

  bool mayHaveOpen(const OpenedFile& file);
  bool isSiblingOfRoot(const View& view, InodeId inode, InodeId parent) const;

  AccessService& service_;
  Session& session_;
  Principal principal_;
  std::unordered_set<uint32_t> projects_;
};

// A rule for a client's claim that it has a file open. If it allows the claim, it notes the file as
// open. EROFS or EACCES: the claim may hold without `writing`.
Verdict checkOpenClaim(Inquiry& inquiry, const OpenedFile& file);

}  // namespace trainfs::mds
