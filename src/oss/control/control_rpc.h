// The OssControl capability that an MDS gets for one OST: hands its orders to the data workers and
// answers when they are carried out.
#pragma once

#include "oss.capnp.h"
#include "oss/control/scrubber.h"
#include "oss/data/data_worker.h"

namespace trainfs::oss {

// `number` counts the OSTs of this process. Lives on the control thread's event loop; what is
// passed by reference and the workers outlive that loop's turns.
rpc::OssControl::Client makeOssControl(uint32_t number, Ost& ost, uint16_t mdt,
                                       SessionTable& sessions, Workers workers, Scrubber& scrubber);

}  // namespace trainfs::oss
