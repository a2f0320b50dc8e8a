#include "oss/data/statistics.h"

namespace trainfs::oss {

void append(std::string& text, const WorkerStatistics::Operations& operations) {
  for (auto& [op, name] : kBulkOpNames)
    appendTimer(text, std::string("request.") + name, operations[static_cast<size_t>(op)].timer);
}

}  // namespace trainfs::oss
