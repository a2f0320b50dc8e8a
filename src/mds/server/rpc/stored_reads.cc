#include "mds/server/rpc/stored_reads.h"

#include <string>
#include <utility>
#include <vector>

#include "mds/replica/net/wire.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {

template <typename Context, typename Read, typename Fill>
StoredReads::Pending StoredReads::serve(Call call, Context context, Read read, Fill fill) {
  auto reply = [context, fill,
                timed = kj::heap<Timed>(statistics_, call)](const auto& value) mutable {
    auto results = context.getResults();
    if (value) fill(*value, results);
    timed->answered(value.errnoOrZero());
    results.setError(value.errnoOrZero());
    results.setTook(timed->took().count());
  };
  const auto value = readers_.readAtOnce(read);
  if (!value) return serveLater(std::move(read), std::move(reply));
  reply(*value);
  return std::nullopt;
}

template <typename Read, typename Reply>
kj::Promise<void> StoredReads::serveLater(Read read, Reply reply) {
  if (waiting_ >= kSlotsPerSession)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "too many pending reads in one session"));
  ++waiting_;
  KJ_DEFER(--waiting_);
  Reading reading(readers_, std::move(read));
  if (reading.isPending()) co_await reading.wait();
  reply(reading.take());
}

StoredReads::Pending StoredReads::readlink(Readlink context) {
  const InodeId inode{context.getParams().getInode()};
  return serve(
      Call::kReadlink, context, [inode](const View& view) { return mds::readlink(view, inode); },
      [](const std::string& target, auto results) { results.setTarget(bytes(target)); });
}

StoredReads::Pending StoredReads::read(ReadData context) {
  const InodeId inode{context.getParams().getInode()};
  return serve(
      Call::kRead, context, [inode](const View& view) { return mds::read(view, inode); },
      [](const std::string& data, auto results) { results.setData(bytes(data)); });
}

StoredReads::Pending StoredReads::getxattr(Getxattr context) {
  const InodeId inode{context.getParams().getInode()};
  return serve(
      Call::kGetxattr, context,
      [inode, name = std::string(text(context.getParams().getName()))](const View& view) {
        return mds::getxattr(view, inode, name);
      },
      [](const std::string& value, auto results) { results.setValue(bytes(value)); });
}

StoredReads::Pending StoredReads::listxattr(Listxattr context) {
  const InodeId inode{context.getParams().getInode()};
  return serve(
      Call::kListxattr, context, [inode](const View& view) { return mds::listxattr(view, inode); },
      [](const std::vector<std::string>& names, auto results) {
        auto list = results.initNames(names.size());
        for (size_t i = 0; i < names.size(); ++i) list.set(i, names[i].c_str());
      });
}

}  // namespace trainfs::mds
