#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <future>
#include <thread>
#include <vector>

#include "client/cache/pending_writes.h"
#include "fuse_client/kernel/page_invalidator.h"

namespace trainfs::client::page_invalidator_test {

using namespace std::chrono_literals;

struct PagesFixture {
  using Kind = PageUse::Lock::Kind;
  using Ranges = std::vector<FileRange>;

  std::shared_ptr<PageUse> use = std::make_shared<PageUse>();
  const PageUse::Clock::time_point start = PageUse::Clock::now();
  const uint64_t page = pageBytes();
  const FileRange third{2 * page, page};
  const Ranges aroundThird{{0, 2 * page}, {3 * page, kAllPages.lengthBytes - (3 * page)}};
};

TEST_CASE_METHOD(PagesFixture, "pages: an invalidation skips a slow read, which is then repeated",
                 "[fuse]") {
  auto fill = use->hold(Kind::kFill, third, start);
  CHECK(use->plan(kAllPages, start) == Ranges{kAllPages});
  CHECK_FALSE(use->detour(kAllPages, 10ms, start + 10ms));
  const auto late = start + PageUse::kFillPatience;
  CHECK(use->detour(kAllPages, 100ms, late).value().parts == aroundThird);
  CHECK(use->plan(kAllPages, late) == aroundThird);

  CHECK_FALSE(use->finishFill(*fill, late));
  CHECK(use->plan(kAllPages, late + PageUse::kFillPatience) == Ranges{kAllPages});
  CHECK(use->finishFill(*fill, late));
  CHECK(use->plan(kAllPages, late + 1h) == Ranges{kAllPages});
}

TEST_CASE_METHOD(PagesFixture, "pages: the last page of a write is skipped only if it is locked",
                 "[fuse]") {
  auto write = use->hold(Kind::kLastPage, {third.offsetBytes + 5, 1}, start);
  CHECK(use->plan(kAllPages, start + 1s) == Ranges{kAllPages});
  auto parts = aroundThird;
  parts.push_back(third);
  CHECK(use->detour(kAllPages, 1s, start + 1s).value().parts == parts);
  CHECK(use->detour(third, 1s, start + 2s).value().parts.empty());
  CHECK(use->plan(kAllPages, start + 2s) == aroundThird);

  use->hold(Kind::kFill, third, start + 2s);
  CHECK(use->plan(kAllPages, start + 2s) == Ranges{kAllPages});
}

TEST_CASE_METHOD(PagesFixture, "pages: dirty pages that a truncation holds are invalidated later",
                 "[fuse]") {
  auto truncation = use->hold(Kind::kTruncation, {}, start);
  CHECK_FALSE(use->detour(kAllPages, 1s, start + 1s));
  use->opened(true, false);
  const auto detour = use->detour(kAllPages, 1s, start + 1s).value();
  CHECK(detour.parts.empty());
  CHECK(use->plan(kAllPages, start + 1s).empty());
  truncation.reset();
  CHECK(use->endDetour(detour));
}

TEST_CASE_METHOD(PagesFixture, "pages: what a write leaves to be dropped", "[fuse]") {
  const FileRange range{page - 1, page + 2};
  auto dropped = [&](bool cached, bool alone, bool kernelDrops) {
    return use->finishWrite(use->beginWrite(range, cached), alone, kernelDrops);
  };
  use->opened(false, true);
  CHECK_FALSE(dropped(false, true, false));
  CHECK_FALSE(dropped(true, true, false));
  CHECK(dropped(true, false, false) == FileRange{page, page});
  auto refused = use->beginWrite(range, /*cached=*/true);
  refused.failed = true;
  CHECK(use->finishWrite(refused, /*alone=*/true, false) == FileRange{0, 3 * page});
  CHECK(dropped(false, true, false) == FileRange{0, 3 * page});
  CHECK_FALSE(dropped(false, true, true));
  use->opened(true, false);
  CHECK(dropped(false, true, true) == FileRange{0, 3 * page});

  use->beginInvalidation(kAllPages);
  use->endInvalidation();
  use->hold(Kind::kFill, third, start);
  CHECK(dropped(true, true, true) == FileRange{0, 3 * page});
  CHECK_FALSE(dropped(true, true, true));
}

TEST_CASE_METHOD(PagesFixture, "pages: write-back is finite unless the kernel gets new pages",
                 "[fuse]") {
  using enum PageUse::WriteBack;
  use->hold(Kind::kFill, third, start);
  use->beginWriteBack();
  CHECK(use->writeBack(start) == kIdle);
  auto write = use->hold(Kind::kWriteBack, third, start);
  CHECK(use->writeBack(start) == kPending);
  use->hold(Kind::kFill, third, start);
  CHECK(use->writeBack(start) == kFlowing);
  CHECK(use->writeBack(start + PageUse::kWriteBackPatience) == kPending);

  write.reset();
  CHECK(use->writeBack(start) == kFlowing);
  CHECK(use->writeBack(PageUse::Clock::now() + PageUse::kWriteBackGap) == kIdle);
}

TEST_CASE("pages: an old kernel may have write-back that the client has not received", "[fuse]") {
  using enum PageUse::WriteBack;
  std::atomic<bool> hasQueued = true;
  PageInvalidator pages({.invalidate = [](InodeId, FileRange) {},
                         .extend = [](InodeId, uint64_t) {},
                         .hasQueuedRequests = [&] { return hasQueued.load(); }});
  const auto writeBack = [&pages] {
    const auto outcome = std::make_shared<std::promise<PageUse::WriteBack>>();
    pages.writeBackMappings([outcome](PageUse::WriteBack state) {
      outcome->set_value(state);
      return false;
    });
    return outcome->get_future().get();
  };
  CHECK(writeBack() == kIdle);
  bool isFirst = false;
  const auto use = pages.open({1}, isFirst);
  use->opened(/*dirtiesPages=*/true, /*dropsPages=*/false);
  CHECK(writeBack() == kFlowing);
  hasQueued = false;
  CHECK(writeBack() == kIdle);
  const auto truncation =
      use->hold(PageUse::Lock::Kind::kTruncation, {}, PageUse::Clock::now() - 1min);
  CHECK(writeBack() == kPending);
}

TEST_CASE("pages: a blocked invalidation holds up no other file", "[fuse]") {
  constexpr uint64_t kBlockedFiles = 5;
  std::promise<void> unblock, healthy;
  const auto unblocked = unblock.get_future().share();
  PageInvalidator pages({.invalidate =
                             [&](InodeId inode, FileRange) {
                               if (inode.value <= kBlockedFiles) unblocked.wait();
                             },
                         .extend = [](InodeId, uint64_t) {}});
  for (uint64_t inode = 1; inode <= kBlockedFiles; ++inode)
    pages.invalidate({inode}, kAllPages, nullptr);
  pages.invalidate({kBlockedFiles + 1}, kAllPages, makeWaiter([&] { healthy.set_value(); }));
  CHECK(healthy.get_future().wait_for(60s) == std::future_status::ready);
  unblock.set_value();
}

TEST_CASE("pages: a thread that can block in the kernel runs no completion", "[fuse]") {
  std::promise<void> queued;
  std::promise<std::thread::id> notifier, completer;
  PageInvalidator pages({.invalidate =
                             [&](InodeId, FileRange) {
                               queued.get_future().wait();
                               notifier.set_value(std::this_thread::get_id());
                             },
                         .extend = [](InodeId, uint64_t) {}});
  pages.invalidate({1}, kAllPages,
                   makeWaiter([&] { completer.set_value(std::this_thread::get_id()); }));
  queued.set_value();
  CHECK(completer.get_future().get() != notifier.get_future().get());
}

}  // namespace trainfs::client::page_invalidator_test
