// Converts the records of records.h to and from activity.capnp. The decoders throw kj::Exception
// for a malformed message. Pure.
#pragma once

#include <capnp/any.h>

#include "activity/records.h"

namespace trainfs::activity {

void encode(const Report& report, capnp::AnyPointer::Builder out);
void encode(const Reply& reply, capnp::AnyPointer::Builder out);
void encode(const Query& query, capnp::AnyPointer::Builder out);
void encode(const View& view, capnp::AnyPointer::Builder out);

Report decodeReport(capnp::AnyPointer::Reader in);
Reply decodeReply(capnp::AnyPointer::Reader in);
Query decodeQuery(capnp::AnyPointer::Reader in);
View decodeView(capnp::AnyPointer::Reader in);

}  // namespace trainfs::activity
