#include "activity/loss_notices.h"

#include <algorithm>

#include "activity.capnp.h"

namespace trainfs::activity {

void encodeLossNotices(const LossNotices& notices, capnp::AnyPointer::Builder out) {
  auto list = out.initAs<rpc::ActivityReport>().initNotices(notices.size());
  for (size_t i = 0; const auto& [inode, stamp] : notices) {
    list[i].setInode(inode.value);
    list[i++].setStamp(stamp);
  }
}

std::optional<LossNotices> decodeLossNotices(capnp::AnyPointer::Reader in) {
  const auto root = in.getAs<rpc::ActivityReport>();
  if (!root.hasNotices()) return std::nullopt;
  const auto list = root.getNotices();
  LossNotices notices;
  for (size_t i = 0; i < std::min<size_t>(list.size(), kLossNoticesMax); ++i)
    notices[{list[i].getInode()}] = list[i].getStamp();
  return notices;
}

}  // namespace trainfs::activity
