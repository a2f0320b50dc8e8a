#include "client/transport/link_choice.h"

#include "protocol/identify.h"

namespace trainfs::client {

void LinkChoice::makeProbe(OssLinks::Link link) {
  probe_ = true;
  link_ = link;
}

void LinkChoice::choose(TimePoint now) {
  since_ = now;
  if (!probe_) link_ = links_->linkToTry(lane_);
}

BulkHeader LinkChoice::startIdentifying(uint16_t frameVersion) {
  identifying_ = true;
  const auto witness = links_->witness(link_);
  return makeIdentify(frameVersion, witness.ost, witness.tag);
}

LinkChoice::Identity LinkChoice::checkIdentity(const BulkHeader& reply, TimePoint now) {
  if (!isIdentify(reply) || reply.status != BulkStatus::kOk) {
    links_->wrongServer(link_);
    return Identity::kWrongServer;
  }
  identifying_ = false;
  since_ = now;
  return links_->reached(link_, now) ? Identity::kLinkCameUp : Identity::kLinkWasUp;
}

void LinkChoice::startDraining(TimePoint now) {
  constexpr std::chrono::seconds kDrainMax{1};
  drainBy_ = now + kDrainMax;
}

std::optional<LinkChoice::TimePoint> LinkChoice::drainsUntil(TimePoint now) const {
  return now < drainBy_ && links_->isUp(link_) ? std::optional(drainBy_) : std::nullopt;
}

}  // namespace trainfs::client
