#include "mds/coordination/sizes/fragment_stats.h"

#include <utility>

#include "mds/cluster/map/chain_heads.h"
#include "protocol/group_rows.h"
#include "trainfs/base/exception_words.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::mds {
namespace {

kj::Promise<MemberFragments> statFragmentsOn(OstTable& osts, kj::Timer& timer, ChainMember member,
                                             std::vector<ObjectId> objects, kj::Duration timeout) {
  MemberFragments result{.ost = member.ost, .fragment = member.fragment};
  for (ObjectId& object : objects) object = fragmentId(object, member.fragment);
  try {
    auto control = KJ_REQUIRE_NONNULL(osts.control(member.ost), "it is down");
    result.found = co_await timer.timeoutAfter(timeout, Glimpse::stat(control, objects));
  } catch (const kj::Exception& exception) {
    spdlog::debug("cannot stat fragments on OST {}: {}", member.ost, words(exception));
  }
  co_return result;
}

}  // namespace

std::string flawOfFragment(const Glimpse::Found& fragment, ParityCode code, uint64_t objectBytes) {
  if (fragment.error != 0) return "is corrupt";
  if (!fragment.exists) return "is missing";
  if (fragment.unsealed) return "is not sealed";
  const uint64_t lengthBytes =
      FragmentShape::ofObject(code, objectBytes).lengthBytes(fragmentOf(fragment.object).value());
  if (fragment.sizeBytes == lengthBytes) return {};
  return fmt::format("has {} bytes instead of {}", fragment.sizeBytes, lengthBytes);
}

bool isDataLost(const OstTable& osts, ChainId chain) {
  const ChainRow* group = isParityGroup(chain) ? osts.chain(chain) : nullptr;
  if (group == nullptr) return isChainLost(osts, chain);
  const auto remains = [&osts](const ChainMember& member) { return !osts.isLost(member.ost); };
  return !areEnoughFor(chain, fragmentsAmong(group->members, remains));
}

kj::Promise<std::vector<MemberFragments>> statFragments(OstTable& osts, kj::Timer& timer,
                                                        ChainRow group,
                                                        std::vector<ObjectId> objects,
                                                        kj::Duration timeout) {
  auto calls = kj::heapArrayBuilder<kj::Promise<MemberFragments>>(group.serving());
  for (const ChainMember& member : group.members)
    if (member.serves()) calls.add(statFragmentsOn(osts, timer, member, objects, timeout));
  auto replies = co_await kj::joinPromises(calls.finish());
  std::vector<MemberFragments> members;
  for (auto& reply : replies) members.push_back(std::move(reply));
  co_return members;
}

}  // namespace trainfs::mds
