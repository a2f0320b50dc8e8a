// What a kj::Exception says, for a person to read: without the source text of what failed, which is
// for whoever mends the program.
#pragma once

#include <kj/exception.h>

#include <string>

namespace trainfs {

// "::bind(fd, ...): Address already in use; toString() = *:7171" is "Address already in use: *:7171".
std::string words(const kj::Exception& exception);

}  // namespace trainfs
