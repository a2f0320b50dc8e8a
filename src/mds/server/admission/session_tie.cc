#include "mds/server/admission/session_tie.h"

#include <cerrno>
#include <utility>

namespace trainfs::mds {

void SessionTie::tieMain(const std::shared_ptr<Core>& core, const OpenedSession& opened,
                         const Peer& peer, rpc::SessionRequest::Reader request,
                         rpc::SessionOpened::Builder reply) {
  reply.setMayIdle(core->service.idle().isAllowed());
  if (isLifeline() || opened.session->attachment != opened.attachment) return;
  core_ = core;
  session_ = opened.session;
  attachment_ = opened.attachment;
  if (!request.getWantsLifeline()) return;
  const uint64_t token = core->leader.options.random();
  opened.session->exitWatch = ExitWatch(token);
  reply.setLifelineToken(token);
  reply.setPeerPort(peer.port);
}

int SessionTie::tieLifeline(const std::shared_ptr<Core>& core, const Peer& peer,
                            rpc::Lifeline::Reader request) {
  if (attachment_ != 0 || (request.getResetsMain() && request.getPort() != peer.port))
    return EINVAL;
  const auto session = core->clients.sessions.find(SessionId{request.getSession()});
  if (!session || session->ending) return ESTALE;
  auto watch = session->exitWatch;
  if (!watch.arm(request.getToken(), request.getResetsMain())) return ESTALE;
  if (!admitLifeline_ || !admitLifeline_()) return EAGAIN;
  session->exitWatch = watch;
  core_ = core;
  session_ = session;
  attachment_ = session->attachment;
  line_ = ExitWatch::Line::kLifeline;
  return 0;
}

std::shared_ptr<Session> SessionTie::session() const {
  auto session = session_.lock();
  return session && !session->ending && session->attachment == attachment_ ? session : nullptr;
}

bool SessionTie::mayBeSilent() const {
  const auto tied = session();
  return tied && (isLifeline() || tied->isIdle());
}

bool SessionTie::expects(PeerEnding ending) const {
  const auto tied = session();
  return isLifeline() || (ending == PeerEnding::kReset && tied && tied->exitWatch.isArmed());
}

void SessionTie::ended(PeerEnding ending) {
  admitLifeline_ = nullptr;
  const auto core = core_.lock();
  auto tied = session();
  if (!core || core->leader.isStopped() || !tied) return;
  if (tied->exitWatch.ended(line_, ending, core->leader.timer.now()))
    core->service.exited(std::move(tied));
}

}  // namespace trainfs::mds
