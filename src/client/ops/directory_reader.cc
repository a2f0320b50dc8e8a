#include "client/ops/directory_reader.h"

#include <dirent.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "client/cache/attribute_view.h"
#include "client/cache/loss_view.h"
#include "client/ops/local_change.h"
#include "client/ops/loss_checks.h"
#include "client/ops/snapshot_ops.h"

namespace trainfs::client::ops {

namespace {

constexpr uint32_t kPageEntriesMax = 1024;
constexpr uint32_t kPageGrowth = 4;
constexpr uint32_t kPageNamesMax = 4096;
constexpr uint64_t kCookieDot = ListingPage::kCookieDot;
constexpr uint64_t kCookieDotDot = ListingPage::kCookieDotDot;

}  // namespace

// ---- getting the right page ----

DirectoryReader::DirectoryReader(Client& client, InodeId directory, int flags)
    : client_(client), directory_(client.inodes().obtain(directory)), flags_(flags) {
  client_.inodes().addHandle(directory_, false);
  noteDirectoryOpened(client_, *directory_);
  losses_ = LossView(*directory_).newMark();
}

void DirectoryReader::sync(const CallPtr& call, Answer<Done> answer) {
  client_.mds().afterLocalChanges(
      directory_->id, [call, directory = directory_, mark = losses_, answer = std::move(answer)] {
        checkSync(call, directory, mark, Done{}, answer);
      });
}

uint64_t DirectoryReader::lossMark() const {
  return LossView(*directory_).valueOf(losses_);
}

void DirectoryReader::inheritLossMark(uint64_t earlier) {
  LossView(*directory_).inheritMark(losses_, earlier);
}

void DirectoryReader::close() {
  client_.files().handles().close(directory_, false);
}

void DirectoryReader::read(const CallPtr& call, Position position, Answer<Batch> answer) {
  auto self = shared_from_this();  // The answer may drop the caller's reference.
  auto& abandoned = client_.abandonedChanges();
  if (abandoned.anyMetadata()) {
    const Subjects entries{{Subject::Part::kAnyEntry, directory_->id}};
    if (abandoned.concerns(entries)) {
      return abandoned.after(entries, [=] {
        if (call->hasGivenUp()) return answer(Errno(EINTR));
        self->read(call, position, answer);
      });
    }
  }
  if (client_.snapshot() != nullptr) answer = againUnlessWhole(call, position, std::move(answer));
  client_.accessTimes().read(directory_, flags_);
  auto next = takePrefetch(position);
  if (!next) return answerOrFetch(position, nullptr, answer);
  // The MDS request holds the prefetch until this has run.
  next->inFlight.afterAll([call, self, position, arrived = next.get(), answer = std::move(answer)] {
    if (call->hasGivenUp()) return answer(Errno(EINTR));
    self->answerOrFetch(position, arrived, answer);
  });
}

// A batch cannot wait, so this takes the place of whileWhole().
Answer<DirectoryReader::Batch> DirectoryReader::againUnlessWhole(const CallPtr& call,
                                                                 Position position,
                                                                 Answer<Batch> answer) {
  return [=, self = shared_from_this(), answer = std::move(answer)](Result<Batch> batch) {
    SnapshotPin& pin = *call->client().snapshot();
    if (pin.isHeld()) return answer(batch);
    pin.confirm([=](Status whole) {
      if (!whole) return answer(whole.error());
      self->read(call, position, answer);
    });
  };
}

std::shared_ptr<PrefetchedListing> DirectoryReader::takePrefetch(Position position) {
  std::lock_guard lock(mutex_);
  if (!std::exchange(hasBegun_, true) && position.cookie == 0)
    return client_.walkAhead().beginListing(directory_->id);
  const bool fits = next_ && next_->page.after == position.cookie &&
                    (position.listed == Listed::kNames || next_->page.listed == Listed::kNodes);
  return fits ? std::move(next_) : nullptr;
}

void DirectoryReader::answerOrFetch(Position position, PrefetchedListing* arrived,
                                    const Answer<Batch>& answer) {
  std::lock_guard lock(mutex_);
  // Swapping frees the old page after the answer instead of before it.
  if (arrived != nullptr) std::swap(page_, arrived->page);
  const bool valid = isPageValid(position.listed);
  if (arrived != nullptr) {
    const bool isFirst = page_.after == 0;  // it may be seconds old
    changing_ = !valid && !isFirst;
    if (valid && isFirst) {
      nextEntries_ *= kPageGrowth;
      noteListed(client_, page_.content, page_.askedAt);
    } else if (valid) {
      client_.walkAhead().noteSubdirectories(directory_->id, page_.content);
    }
    if (valid) prefetch();
  }
  if (valid && page_.covers(position.cookie)) return answer(Batch(*this, position));
  fetch(position, answer);
}

bool DirectoryReader::isPageValid(Listed listed) const {
  if (!page_.content.keepNames || !client_.coherence().mayCache()) return false;
  if (listed == Listed::kNodes && page_.listed == Listed::kNames) return false;
  return Inodes::isUnchangedSince(*directory_, page_.askedAt);
}

void DirectoryReader::fetch(Position position, const Answer<Batch>& answer) {
  ListingPage wanted{.after = ListingPage::mdsCookieOf(position.cookie),
                     .listed = position.listed,
                     .askedAt = client_.inodes().now()};
  request(wanted,
          [this, self = shared_from_this(), wanted, position, answer](Result<DirPage> reply) {
            if (!reply) return answer(reply.error());
            std::lock_guard lock(mutex_);
            page_ = wanted;
            page_.fill(directory_->id, std::move(*reply), client_.inodes());
            noteListed(client_, page_.content, page_.askedAt);
            if (!changing_) prefetch();
            client_.walkAhead().noteSubdirectories(directory_->id, page_.content);
            // An empty page that is not the last one is a protocol error.
            if (!page_.covers(position.cookie)) return answer(Errno(EIO));
            answer(Batch(*this, position));
          });
}

void DirectoryReader::prefetch() {
  if (page_.content.end || !page_.content.keepNames) return;
  // The kernel always requests attributes with the first page, so that says nothing about the rest.
  const auto listed = page_.after == 0 ? Listed::kNames : page_.listed;
  auto next = next_ = std::make_shared<PrefetchedListing>();
  next->page = {page_.endCookie(), listed, client_.inodes().now()};
  next->inFlight.add();
  request(next->page,
          [next, id = directory_->id, &inodes = client_.inodes()](Result<DirPage> reply) {
            if (reply) next->page.fill(id, std::move(*reply), inodes);
            next->inFlight.settled();
          });
}

void DirectoryReader::request(const ListingPage& page, Answer<DirPage> answer) {
  uint32_t entries = kPageNamesMax;
  if (page.listed == Listed::kNodes)
    entries = std::exchange(nextEntries_, std::min(nextEntries_ * kPageGrowth, kPageEntriesMax));
  else
    client_.namesAhead().listedNames(directory_->id, page.after);
  client_.mds().readdir(directory_->id, page.after, entries, page.listed, std::move(answer));
}

// ---- returning entries ----

Status DirectoryReader::copyTo(DirectorySink& sink, Position position) {
  if (!copyDots(sink, position.cookie)) return Done{};
  if (page_.listed == Listed::kNames) return copyNames(sink, position.cookie);
  copyEntries(sink, position);
  return Done{};
}

// Returns false if the sink is full.
bool DirectoryReader::copyDots(DirectorySink& sink, uint64_t cookie) const {
  if (cookie >= kCookieDotDot) return true;
  const InodeId parent = AttributeView(*directory_).parentOrSelf();
  if (cookie < kCookieDot && !sink.addName(".", directory_->id, S_IFDIR, kCookieDot)) return false;
  return sink.addName("..", parent, S_IFDIR, kCookieDotDot);
}

Status DirectoryReader::copyNames(DirectorySink& sink, uint64_t cookie) {
  auto names = page_.namesAfter(cookie).value_or("");
  while (!names.empty()) {
    auto name = unpack(names);
    if (!name) return Errno(EIO);
    // Packed names end with a NUL byte.
    const char* text = name->name.data();  // NOLINT(bugprone-suspicious-stringview-data-usage)
    if (!sink.addName(text, name->inode, DTTOIF(name->type), name->cookie)) break;
    page_.lastCookie = name->cookie;
    page_.lastEnd = page_.content.names.size() - names.size();
  }
  return Done{};
}

void DirectoryReader::copyEntries(DirectorySink& sink, Position position) const {
  auto& inodes = client_.inodes();
  const auto entries = page_.entriesAfter(position.cookie).value_or(std::span<const DirEntry>());
  for (const auto& entry : entries) {
    const auto& node = entry.node;
    // Attributes that came without a delegation may have changed since the page arrived.
    if (position.listed == Listed::kNames || node.elsewhere || node.lease == kNoInode ||
        (client_.snapshot() != nullptr && isMutable(node.attributes))) {
      if (!sink.addName(entry.name.c_str(), node.attributes.inode, node.attributes.mode,
                        entry.cookie))
        return;
      continue;
    }
    auto inode = inodes.obtain(node.attributes.inode);
    auto taken = inodes.take(*inode, node, page_.askedAt);
    // The kernel takes the size even of attributes that it may not cache.
    if (!taken.current && S_ISREG(node.attributes.mode)) {
      inodes.dropIfUnused(inode->id);
      if (!sink.addName(entry.name.c_str(), inode->id, node.attributes.mode, entry.cookie)) return;
      continue;
    }
    ToldName name{directory_->id, entry.name};
    if (!sink.addEntry({inode, taken, std::move(name)}, entry.cookie)) return;
    inodes.setParent(*inode, directory_->id);
  }
}

}  // namespace trainfs::client::ops
