#include "client/file/io/io_context.h"

#include <algorithm>

#include "client/cache/layout_view.h"

namespace trainfs::client {

bool IoContext::needsDownOst(Inode& inode) const {
  const auto layout = LayoutView(inode).current();
  auto isDown = [&](ChainId chain) { return data.isDown(inode.id.birthMdt(), chain); };
  return layout && std::ranges::any_of(layout->components, [&](const Component& component) {
           return std::ranges::any_of(component.chains, isDown);
         });
}

void exclusively(const InodePtr& inode, OrderedAccess::Operation operation) {
  inode->writes.afterWriteBacks(PendingWrites::Stage::kStored,
                                [inode, operation = std::move(operation)]() mutable {
                                  inode->access->exclusive(std::move(operation));
                                });
}

Task<Access> exclusively(InodePtr inode) {
  co_await inode->writes.afterWriteBacks(PendingWrites::Stage::kStored);
  co_return co_await inode->access->exclusive();
}

}  // namespace trainfs::client
