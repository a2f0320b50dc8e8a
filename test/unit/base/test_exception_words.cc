// What KJ says, as a person reads it. The exceptions are made as KJ makes them.
#include <kj/debug.h>

#include <catch2/catch_test_macros.hpp>
#include <functional>

#include "trainfs/base/exception_words.h"

namespace trainfs::exception_words_test {

using trainfs::words;

std::string wordsOf(const std::function<void()>& fails) {
  try {
    fails();
  } catch (const kj::Exception& exception) {
    return words(exception);
  }
  return "did not fail";
}

std::string wordsOf(kj::StringPtr description) {
  return words(kj::Exception(kj::Exception::Type::FAILED, "file", 1, kj::str(description)));
}

TEST_CASE("words leave out the program's text and keep what it was about") {
  std::string path = "/srv", host = "nohost", service;
  CHECK(wordsOf([&] { KJ_REQUIRE(path.empty(), "no store here; make one", path.c_str()); }) ==
        "no store here; make one: /srv");
  CHECK(wordsOf([&] {
          KJ_FAIL_REQUIRE("DNS lookup failed.", host.c_str(), service.c_str(), strerror(2));
        }) == "DNS lookup failed: nohost, No such file or directory");
  CHECK(wordsOf([&] { KJ_FAIL_SYSCALL("::bind(fd, at(0), size)", EADDRINUSE, path.c_str()); }) ==
        "Address already in use: /srv");
  CHECK(wordsOf([&] { KJ_REQUIRE(path.empty()); }) == "expected path.empty()");
}

TEST_CASE("words of peers and of timers") {
  CHECK(wordsOf("remote exception: remote exception: too many calls\nstack: 1 2") ==
        "too many calls");
  CHECK(wordsOf("operation timed out") == "timed out waiting for a reply");
  CHECK(wordsOf("Message is too large.  To increase the limit, see ReaderOptions.") ==
        "Message is too large");
  CHECK(wordsOf("one (of two) may be served at a:7; both must not") ==
        "one (of two) may be served at a:7; both must not");
}

}  // namespace trainfs::exception_words_test
