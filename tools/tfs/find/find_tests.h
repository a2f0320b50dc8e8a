// The tests of `tfs find` on one file after the other, each made from its value on the command
// line. Pure, but for the names of users and groups and the times of files that a value refers to.
#pragma once

#include <linux/fs.h>
#include <sys/stat.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tfs/cli/input_text.h"
#include "tfs/layout/layout_format.h"

namespace trainfs::tfs {

// A file that is looked at. What costs a question is asked only if a test needs it; nothing: it
// cannot be told (the walk has complained).
struct Candidate {
  std::string name;
  unsigned char type = 0;  // DT_*
  std::function<const struct stat*()> attributes;
  std::function<const Layout*()> layout;       // without components: none of its own
  std::function<std::optional<bool>()> empty;  // a directory
  std::function<const ClusterStatus*()> cluster;  // with the chains of its layout
  std::string_view path;
  unsigned depth = 0;
  std::function<std::optional<timespec>()> birthTime;
  std::function<const fsxattr*()> flags;        // and the project; only of files and directories
  std::function<std::vector<uint16_t>()> mdts;  // that store a directory's entries
  std::function<std::optional<std::vector<std::string>>()> xattrNames;
  std::function<std::optional<std::string>(const std::string&)> xattr;
  // Whether a read at one of these offsets fails with EIO.
  std::function<std::optional<bool>(const std::vector<uint64_t>&)> failsToRead;
  std::function<void(int, const std::string&)> complain;  // an errno and its explanation
};

// Nothing: what the test needs cannot be told. Such a file matches neither a test nor its negation.
using Test = std::function<std::optional<bool>(const Candidate&)>;

struct FindContext {
  time_t now = 0;
  // The index of an OST of that name (trainfs-OST0001, with or without _UUID).
  std::function<std::optional<uint32_t>(const std::string&)> ostIndex;
};

// Makes the test for a value; null: the value is wrong.
using MakeTest = std::function<Test(const std::string& value, const FindContext& context)>;
// Of an option, named without its dashes; null: there is no such test.
MakeTest findTest(const std::string& name);
// The tests without a value.
Test emptiness();
Test lostData();

// The letter of each DT_* value, as -type takes it.
inline constexpr std::string_view kTypeLetters = "?pc?d?b?f?l?s";

// A number without a sign, decimal or hexadecimal.
std::optional<uint64_t> parseFindNumber(const std::string& text);
// "+3", "-3" or "3".
std::optional<Bound> parseCountBound(std::string text);
// A size without a sign. Its suffix is also the unit of the comparison.
std::optional<Bound> parseSizeBound(char sign, const std::string& text);
// The targets of a list such as "0,4-7,NAME". Empty: the list is wrong.
std::vector<uint32_t> parseIndexList(
    const std::string& text,
    const std::function<std::optional<uint32_t>(const std::string&)>& indexOfName);

// What tests are made of.
Test onAttributes(std::function<bool(const struct stat&)> test);
Test onLayout(std::function<bool(const Layout&)> test);  // false without a layout
const Component& chief(const Layout& layout);

}  // namespace trainfs::tfs
