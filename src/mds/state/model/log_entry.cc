#include "mds/state/model/log_entry.h"

#include <kj/debug.h>

#include "trainfs/base/codec.h"

namespace trainfs::mds {

std::string packCommands(const std::vector<std::string_view>& commands) {
  Writer writer;
  for (auto command : commands) writer.putString(command);
  return writer.take();
}

std::vector<std::string_view> commandsIn(const LogEntry& entry) {
  std::vector<std::string_view> commands;
  if (entry.kind != LogEntry::Kind::kCommands) return commands;
  size_t bytes = entry.bytes->size();
  Reader reader(*entry.bytes);
  while (reader.ok() && !reader.finished()) commands.push_back(reader.getString(bytes));
  KJ_REQUIRE(reader.finished() && !commands.empty(), "corrupt log entry", entry.term, bytes);
  return commands;
}

}  // namespace trainfs::mds
