// The link that one connection uses to an OSS with several addresses: it picks the link for each
// new socket, checks which server answers there, and reports the results to OssLinks. It has no
// clock and no socket. One thread at a time.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "client/transport/oss_links.h"

namespace trainfs::client {

class LinkChoice {
 public:
  using TimePoint = OssLinks::TimePoint;

  // If `links` is null, the OSS has one address. Then host(), transferred(), and the functions
  // that choose, identify or leave a link must not be called.
  LinkChoice(std::shared_ptr<OssLinks> links, uint32_t lane)
      : links_(std::move(links)), lane_(lane) {}

  // From now on the connection only tests this link.
  void makeProbe(OssLinks::Link link);
  bool isProbe() const { return probe_; }
  // Picks the link for a new socket.
  void choose(TimePoint now);
  const std::string& host() const { return links_->host(link_); }

  // The first frame of a socket. Channels must wait until its reply has passed checkIdentity().
  BulkHeader startIdentifying(uint16_t frameVersion);
  bool isIdentifying() const { return identifying_; }
  void stopIdentifying() { identifying_ = false; }
  enum class Identity { kWrongServer, kLinkWasUp, kLinkCameUp };
  Identity checkIdentity(const BulkHeader& reply, TimePoint now);

  // Returns true if the link was up until now.
  bool failed(TimePoint now) { return links_ && links_->failed(link_, since_, now); }
  void transferred(uint32_t bytes, TimePoint from, TimePoint now) {
    links_->transferred(link_, bytes, from, now);
  }

  // The lane belongs to another link now.
  bool isMisplaced() const { return links_->linkOf(lane_).value_or(link_) != link_; }
  // The connection has stopped sending in order to leave the link.
  void startDraining(TimePoint now);
  // Until when it waits for its replies. Empty: it closes the socket now and resends the rest.
  std::optional<TimePoint> drainsUntil(TimePoint now) const;

 private:
  const std::shared_ptr<OssLinks> links_;
  const uint32_t lane_;
  OssLinks::Link link_ = 0;
  TimePoint since_, drainBy_;
  bool identifying_ = false, probe_ = false;
};

}  // namespace trainfs::client
