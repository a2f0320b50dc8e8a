// The table of trainfs's own mount options. The parser, the help, remount, libtrainfs and the CSI
// driver all work from it. Pure.
//
// A new option needs a field in ClientOptions, a row in option_table.cc, and an entry in
// mount.trainfs(8).
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "client/options/client_options.h"

namespace trainfs::client {

struct Option {
  // Stores a value. Returns an empty string, or a description of the valid values.
  using Parser = std::string (*)(std::string_view text, ClientOptions& options);
  struct Value {
    Parser parse;
    // The option as it stands in a list, or an empty string if the list leaves it out.
    std::string (*show)(const Option& option, const ClientOptions& options);
    void (*copy)(const ClientOptions& from, ClientOptions& to);
  };

  static constexpr unsigned kRemount = 1;  // a remount can change it
  static constexpr unsigned kLibrary = 2;  // libtrainfs accepts it
  // A Kubernetes volume may set it. Such an option must not name a file or port of the node, lock
  // pods out, or prevent a restart of the client.
  static constexpr unsigned kVolume = 4;
  static constexpr unsigned kSecret = 8;  // errors do not repeat its value

  std::string_view name;
  std::string_view opposite;  // only a switch has one
  std::string_view alias;
  Value value;
  Parser parseInLibrary = nullptr;  // if libtrainfs accepts other values than a mount
  unsigned flags = 0;
  std::string_view title;     // for messages, if the names alone do not describe it
  std::string_view argument;  // for the help
  std::string_view help;

  bool has(unsigned flag) const { return (flags & flag) != 0; }
  std::string show(const ClientOptions& options) const { return value.show(*this, options); }
  std::string describe() const;  // such as "hard or soft"
};

enum class OptionsOf : uint8_t { kMount, kLibrary };

std::span<const Option> optionTable();

// Sets the option `name`, which has no `value` if it has no equals sign. Returns nothing if there
// is no such option, and otherwise what is wrong or an empty string.
std::optional<std::string> setOption(OptionsOf user, std::string_view name,
                                     std::optional<std::string_view> value, ClientOptions& options);

// A list from which setOption() restores the values. It leaves out `readOnly`.
std::string optionList(const ClientOptions& options);

// One paragraph for each option.
std::string optionHelp();
// The names that a Kubernetes volume may use, one on each line.
std::string volumeOptionNames();

}  // namespace trainfs::client
