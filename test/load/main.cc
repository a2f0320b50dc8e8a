// trainfs-load: the simulated clients and OSTs of tools/loadgen, which starts and controls it.
//
// Each line on stdin is "STEP TIMEOUT_SECONDS ARGUMENT". The reply on stdout is the text of the
// step's Results, followed by the line "end". Between steps the nodes go on renewing their leases.
#include <kj/async-io.h>
#include <unistd.h>

#include <cstdio>
#include <exception>
#include <map>
#include <memory>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

#include "auth/key_file.h"
#include "base/descriptor_limit.h"
#include "load/base/simulation.h"
#include "load/scenarios.h"
#include "trainfs/base/logging.h"

namespace trainfs::load {
namespace {

constexpr size_t kCommandBytesMax = 256;

std::shared_ptr<auth::Keyring> keyringFor(const std::string& keyFile) {
  if (keyFile.empty()) return nullptr;
  return std::make_shared<auth::Keyring>(auth::loadKeyFile(keyFile));
}

// The arguments are NAME=VALUE.
Settings parseSettings(const std::vector<std::string>& arguments) {
  std::map<std::string, std::string> values;
  for (const auto& argument : arguments)
    if (const size_t equals = argument.find('='); equals != std::string::npos)
      values.emplace(argument.substr(0, equals), argument.substr(equals + 1));
  auto text = [&](const char* name) {
    const auto found = values.find(name);
    if (found == values.end())
      throw std::invalid_argument("this program is started by tools/loadgen; see its --help");
    return found->second;
  };
  auto number = [&](const char* name) { return static_cast<uint32_t>(std::stoul(text(name))); };
  Settings settings{.fsname = text("fsname"),
                    .clients = number("clients"),
                    .mockOsts = number("osts"),
                    .realOsts = number("real-osts"),
                    .racks = number("racks"),
                    .classes = number("classes"),
                    .filesPerClass = number("files"),
                    .readsPerClient = number("reads"),
                    .epochFiles = number("epoch-files"),
                    .hasCopies = number("copies") != 0,
                    .reportsActivity = number("activity") != 0,
                    .clientKeyring = keyringFor(text("client-key")),
                    .serverKeyring = keyringFor(text("server-key"))};
  std::istringstream servers(text("servers"));
  for (std::string address; std::getline(servers, address, ',');)
    if (!parseHostPort(address, kDefaultMdsPort, settings.servers.emplace_back()))
      throw std::invalid_argument("malformed address: " + address);
  return settings;
}

// Empty at the end of the input.
std::string readCommand(kj::AsyncInputStream& input, kj::WaitScope& scope) {
  std::string line;
  char next = 0;
  while (line.size() < kCommandBytesMax && input.tryRead(&next, 1, 1).wait(scope) == 1 &&
         next != '\n')
    line += next;
  return line;
}

// A failover makes tens of thousands of exceptions, and nothing prints their stack traces.
class NoStackTraces final : public kj::ExceptionCallback {
 public:
  StackTraceMode stackTraceMode() override { return StackTraceMode::NONE; }
};

[[noreturn]] void serveCommands(Settings settings) {
  NoStackTraces noStackTraces;
  auto io = kj::setupAsyncIo();
  auto input = io.lowLevelProvider->wrapInputFd(STDIN_FILENO);
  Simulation simulation(io, std::move(settings));
  Scenarios scenarios(simulation);
  for (;;) {
    std::istringstream command(readCommand(*input, io.waitScope));
    std::string step;
    uint32_t timeoutSeconds = 0;
    uint64_t argument = 0;
    // Destructors would only close thousands of connections one by one.
    if (!(command >> step >> timeoutSeconds >> argument)) _exit(0);
    scenarios.run(step, argument, timeoutSeconds * kj::SECONDS).wait(io.waitScope);
    std::printf("%send\n", simulation.takeResults().text().c_str());
    std::fflush(stdout);
  }
}

}  // namespace
}  // namespace trainfs::load

int main(int argc, char** argv) {
  trainfs::startLogging("trainfs-load", "warning");
  trainfs::raiseDescriptorLimit();
  try {
    trainfs::load::serveCommands(trainfs::load::parseSettings({argv + 1, argv + argc}));
  } catch (const std::exception& error) {
    std::fprintf(stderr, "trainfs-load: %s\n", error.what());
    return 2;
  }
}
