// trainfs-probe SCHEMA_DIRECTORY: a test client that sends any request to the servers of a
// minicluster. every_method.py starts it, chooses the requests and judges the replies.
//
// Each line on stdin is a JSON object, whose `do` names the command. The reply is one line on
// stdout. It also has what the servers have sent meanwhile: `received` and `callbacks`.
#include <kj/async-io.h>
#include <kj/debug.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <exception>
#include <string>
#include <utility>

#include "probe/bulk_commands.h"
#include "probe/rpc_commands.h"
#include "trainfs/base/logging.h"

namespace trainfs::probe {
namespace {

// Callbacks are answered while this waits. The caller sends one command at a time. Empty at the end
// of the input.
std::string readLine(kj::AsyncInputStream& input, kj::WaitScope& scope) {
  std::string line;
  std::array<char, 4096> buffer{};
  while (!line.ends_with('\n')) {
    const size_t bytes = input.tryRead(buffer.data(), 1, buffer.size()).wait(scope);
    if (bytes == 0) return {};
    line.append(buffer.data(), bytes);
  }
  return line;
}

Json run(const Json& command, RpcCommands& rpc, BulkCommands& bulk) {
  const std::string name = command.at("do");
  if (name == "describe")
    return {{"schemas", rpc.describe()}, {"bulk", BulkCommands::operations()}};
  if (name == "connect") return rpc.connect(command);
  if (name == "call") return rpc.call(command);
  if (name == "encode") return rpc.encode(command);
  if (name == "decode") return rpc.decode(command);
  if (name == "locate") return BulkCommands::locate(command);
  if (name == "connectBulk") return bulk.connect(command);
  if (name == "exchange") return bulk.exchange(command);
  if (name == "borrow") return bulk.borrow(command);
  KJ_REQUIRE(name == "poll", "unknown command", name);
  return Json::object();
}

void serve(const std::string& schemaDirectory) {
  auto io = kj::setupAsyncIo();
  auto input = io.lowLevelProvider->wrapInputFd(STDIN_FILENO);
  Received received;
  RpcCommands rpc(io, schemaDirectory, received);
  BulkCommands bulk(received);
  for (std::string line; !(line = readLine(*input, io.waitScope)).empty();) {
    Json reply = run(Json::parse(line), rpc, bulk);
    const Received recent = std::exchange(received, {});
    reply["received"] = toHex(recent.bytes.data(), recent.bytes.size());
    reply["callbacks"] = recent.callbacks;
    std::puts(reply.dump(-1, ' ', false, Json::error_handler_t::replace).c_str());
    std::fflush(stdout);
  }
}

}  // namespace
}  // namespace trainfs::probe

int main(int argc, char** argv) {
  trainfs::startLogging("trainfs-probe", "warning");
  try {
    KJ_REQUIRE(argc == 2, "usage: trainfs-probe SCHEMA_DIRECTORY");
    trainfs::probe::serve(argv[1]);
    return 0;
  } catch (const std::exception& error) {
    std::fprintf(stderr, "trainfs-probe: %s\n", error.what());
    return 2;
  }
}
