// Serves the calls of one session whose reply depends on the store alone, and grants no delegation.
// Used only by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <optional>

#include "mds.capnp.h"
#include "mds/base/statistics.h"
#include "mds/readers/readers.h"

namespace trainfs::mds {

class StoredReads {
 public:
  using Session = rpc::Session;
  using Readlink = capnp::CallContext<Session::ReadlinkParams, Session::ReadlinkResults>;
  using ReadData = capnp::CallContext<Session::ReadParams, Session::ReadResults>;
  using Getxattr = capnp::CallContext<Session::GetxattrParams, Session::GetxattrResults>;
  using Listxattr = capnp::CallContext<Session::ListxattrParams, Session::ListxattrResults>;
  using Pending = std::optional<kj::Promise<void>>;  // nothing: the reply is complete

  StoredReads(Readers& readers, Statistics& statistics)
      : readers_(readers), statistics_(statistics) {}

  Pending readlink(Readlink context);
  Pending read(ReadData context);
  Pending getxattr(Getxattr context);
  Pending listxattr(Listxattr context);

 private:
  // `fill(value, results)` runs if `read(view)` succeeds.
  template <typename Context, typename Read, typename Fill>
  Pending serve(Call call, Context context, Read read, Fill fill);
  template <typename Read, typename Reply>
  kj::Promise<void> serveLater(Read read, Reply reply);

  Readers& readers_;
  Statistics& statistics_;
  uint32_t waiting_ = 0;  // at most kSlotsPerSession; they take no slot
};

}  // namespace trainfs::mds
