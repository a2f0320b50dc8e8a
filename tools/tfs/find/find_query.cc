#include "tfs/find/find_query.h"

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "tfs/cli/lfs_gaps.h"

namespace trainfs::tfs {
namespace {

class FindParser {
 public:
  FindParser(int argc, char** argv, const FindContext& context)
      : words_(argv + 1, argv + argc), context_(context) {}

  FindQuery parse() {
    while (at_ < words_.size() && query_.error.empty() && !query_.help) take(words_[at_++]);
    if (query_.error.empty() && !query_.help) finish();
    return std::move(query_);
  }

 private:
  void take(const std::string& word) {
    if (onlyPaths_) return takePath(word);
    if (word == "--") {
      onlyPaths_ = true;
      return;
    }
    if (word == "!" || word == "-not") {
      negated_ = !negated_;
      negation_ = word;
      return;
    }
    bool isOption = word.size() > 1 && word[0] == '-';
    if (!isOption) return takePath(word);
    size_t begin = word[1] == '-' ? 2 : 1;
    size_t equals = word.find('=');
    std::string name = word.substr(begin, equals == word.npos ? word.npos : equals - begin);
    std::ranges::replace(name, '_', '-');  // lfs also has --stripe_count
    if (name == "empty") return add(emptiness());
    if (name == "lost") return add(lostData());
    if (auto make = findTest(name)) {
      std::string value;
      if (!takeValue(word, equals, value)) return;
      Test made = make(value, context_);
      if (!made) return fail("invalid value '" + value + "' for '-" + name + "'" + hint(name));
      return add(std::move(made));
    }
    takeSetting(word, name, equals);
  }

  void takePath(const std::string& word) {
    if (word == "(" || word == ")" || word == ",") return fail("'" + word + "' is not supported");
    if (negated_)
      return fail("'" + negation_ + "' must be followed by a test, not by '" + word + "'");
    // As in lfs. It catches `find . -name *.c`, where the shell has expanded the pattern.
    if (!query_.paths.empty() && query_.tests.size() != testsBeforePaths_)
      return fail("a test stands between the paths '" + query_.paths.back() + "' and '" + word +
                  "'; put the paths together, and quote patterns");
    testsBeforePaths_ = query_.tests.size();
    query_.paths.push_back(word);
  }

  void takeSetting(const std::string& word, const std::string& name, size_t equals) {
    takeKnownSetting(word, name, equals);
    if (negated_ && query_.error.empty())
      fail("'" + negation_ + "' must be followed by a test, not by '" + word + "'");
  }

  void takeFormat(const std::string& text) {
    if (query_.format) return fail("only one -printf or -ls can be given");
    query_.format = parsePrintFormat(text);
    if (!query_.format->error.empty()) fail("invalid format for -printf: " + query_.format->error);
  }

  void takeKnownSetting(const std::string& word, const std::string& name, size_t equals) {
    if (hasWord("print p a and lazy l", name)) return;
    std::string value;
    if (hasWord("printf threads skip k maxdepth D mindepth d", name) &&
        !takeValue(word, equals, value))
      return;
    const auto number = parseFindNumber(value);
    if (hasWord("print0 P 0", name)) {
      query_.nul = true;
    } else if (name == "json") {
      query_.json = true;
    } else if (hasWord("help h", name)) {
      query_.help = true;
    } else if (hasWord("ls printf", name)) {
      takeFormat(name == "ls" ? kLsFormat : value);
    } else if (name == "threads") {
      if (!number) fail("invalid number of threads '" + value + "'");
    } else if (hasWord("skip k", name)) {
      if (!number || *number > 99)
        return fail("invalid percentage '" + value + "' for '-skip': expected 0 to 99");
      query_.skipPercent = *number;
    } else if (hasWord("maxdepth D mindepth d", name)) {
      if (!number || *number > ~0u) return fail("invalid depth '" + value + "'");
      (hasWord("mindepth d", name) ? query_.depthMin : query_.depthMax) = *number;
    } else {
      fail(unknownOptionError("find", word));
    }
  }

  bool takeValue(const std::string& word, size_t equals, std::string& value) {
    if (equals != word.npos) return value = word.substr(equals + 1), true;
    if (at_ == words_.size()) return fail("option '" + word + "' needs a value"), false;
    value = words_[at_++];
    return true;
  }

  static std::string hint(const std::string& name) {
    if (name.starts_with("newer") && name.ends_with('t'))
      return ": expected YYYY-MM-DD, 'YYYY-MM-DD HH:MM[:SS]', HH:MM[:SS] or @SECONDS";
    if (name.find("newer") != name.npos) return std::string(": ") + std::strerror(errno);
    if (name == "projid") return ": expected a number, or a name from /etc/projid";
    if (name == "attrs") return ": expected a list of Immutable, Append_Only and No_Dump";
    if (name == "xattr") return ": expected NAME or NAME=VALUE, as regular expressions";
    if (name == "mdt-hash" || name == "H") return ": expected xxh3 (striped) or none";
    if (name == "ost" || name == "obd" || name == "O" || name == "only-on")
      return ": expected a comma-separated list of OST indexes or names (see 'tfs osts')";
    if (name == "chain") return ": expected a chain such as 3-17 (see 'tfs chain list --all')";
    return {};
  }

  void add(Test test) {
    if (negated_) {
      test = [positive = std::move(test)](const Candidate& file) {
        auto matched = positive(file);
        if (matched) *matched = !*matched;
        return matched;
      };
    }
    negated_ = false;
    query_.tests.push_back(std::move(test));
  }

  void finish() {
    if (query_.nul && query_.json) return fail("-print0 and --json are mutually exclusive");
    if (query_.format && (query_.nul || query_.json))
      return fail("-printf and -ls cannot be combined with -print0 or --json");
    if (negated_) return fail("'" + negation_ + "' must be followed by a test");
    if (query_.depthMin > query_.depthMax) fail("-mindepth is greater than -maxdepth");
    if (query_.paths.empty()) query_.paths.push_back(".");
  }

  void fail(std::string error) { query_.error = std::move(error); }

  std::vector<std::string> words_;
  const FindContext& context_;
  FindQuery query_;
  size_t at_ = 0, testsBeforePaths_ = 0;
  bool negated_ = false, onlyPaths_ = false;
  std::string negation_;
};

}  // namespace

FindQuery parseFind(int argc, char** argv, const FindContext& context) {
  return FindParser(argc, argv, context).parse();
}

bool matches(const FindQuery& query, const Candidate& candidate) {
  return std::all_of(query.tests.begin(), query.tests.end(),
                     [&](const Test& test) { return test(candidate).value_or(false); });
}

}  // namespace trainfs::tfs
