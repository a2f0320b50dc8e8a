#include "tfs/cli/command.h"

#include <cstdio>

#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "tfs/cli/lfs_gaps.h"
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

OptionReader::OptionReader(int argc, char** argv, const char* shortOptions,
                           const option* longOptions)
    : argc_(argc), argv_(argv), shortOptions_(shortOptions), longOptions_(longOptions) {
  opterr = 0;
  optind = 0;  // glibc: also forgets an earlier command line
}

int OptionReader::next() {
  return getopt_long(argc_, argv_, shortOptions_, longOptions_, nullptr);
}

std::string OptionReader::takeNumberAfter() {
  if (optind + 1 >= argc_) return {};
  std::string word = argv_[optind];
  if (word.empty() || word.find_first_not_of("0123456789") != word.npos) return {};
  optind++;
  return word;
}

std::string OptionReader::complaint(int outcome) const {
  std::string word = argv_[optind - 1];
  if (outcome == ':') return "option '" + word + "' needs a value";
  // Of several letters in one word, name the one that is meant.
  if (optopt > 0 && optopt < 256 && word.rfind("--", 0) != 0)
    word = std::string("-") + static_cast<char>(optopt);
  return unknownOptionError(argv_[0], word);
}

}  // namespace trainfs::tfs
