#include "client/file/data_source.h"

#include <utility>

#include "client/file/read_batch.h"

namespace trainfs::client {

void DataSource::readBatch(std::vector<Request> requests) {
  ReadBatch batch;
  for (auto& request : requests) {
    batch.admit(request.transfer);
    read(std::move(request.inode), request.offsetBytes, request.into, std::move(request.answer),
         std::move(request.transfer));
  }
}

}  // namespace trainfs::client
