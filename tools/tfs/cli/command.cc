#include "tfs/cli/command.h"

#include <cstdio>

#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "tree/failure.h"

namespace trainfs::tfs {

int usageError(const char* command, const std::string& what) {
  std::fprintf(stderr, "tfs %s: %s\nTry 'tfs %s --help'.\n", command, printable(what).c_str(),
               command);
  return kExitUsage;
}

int failure(const char* command, const std::string& what, int code) {
  hideProgress();
  std::fprintf(stderr, "tfs %s: %s\n", command, printable(what).c_str());
  return code;
}

void warning(const char* command, const std::string& what) {
  failure(command, what, 0);
}

int pathFailure(const char* command, const std::string& path, int code, const std::string& why) {
  return failure(command, "'" + path + "': " + (why.empty() ? std::strerror(code) : why), code);
}

int notOnTrainfs(const char* command, const std::string& path, int code) {
  return failure(command, "'" + path + "' is not on a mounted trainfs file system", code);
}

Warn warningsOf(const char* command) {
  return [command](const std::string& what) { warning(command, what); };
}

int reportingFailures(const char* command, const std::function<int()>& body) {
  try {
    return body();
  } catch (const Failure& error) {
    return failure(command, error.what(), error.code);
  } catch (const std::runtime_error& error) {
    return failure(command, error.what(), EIO);
  }
}

int reportError(const Command& command, const Failure& error) {
  return error ? failure(command.name, error.message, error.code) : 0;
}

}  // namespace trainfs::tfs
