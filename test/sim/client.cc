#include "sim/client.h"

#include <sys/stat.h>

#include <cerrno>
#include <utility>

#include "striping/directory_stripes.h"

namespace trainfs::sim {
namespace {

constexpr uint32_t kFileMode = S_IFREG | 0644, kDirectoryMode = S_IFDIR | 0777;

// What is done as often as it is here.
constexpr Step::Kind kKinds[] = {
    Step::Kind::kCreate,          Step::Kind::kCreate,   Step::Kind::kCreate, Step::Kind::kRemove,
    Step::Kind::kRemove,          Step::Kind::kRename,   Step::Kind::kRename, Step::Kind::kRename,
    Step::Kind::kMakeDirectory,   Step::Kind::kExchange, Step::Kind::kLink,   Step::Kind::kLook,
    Step::Kind::kRemoveDirectory, Step::Kind::kLook,     Step::Kind::kLook,   Step::Kind::kLook};

std::string nameOf(uint32_t name) {
  return std::string(1, static_cast<char>('a' + name % kNames));
}

std::string nameOfDirectory(uint64_t number) {
  return "d" + std::to_string(number);
}

}  // namespace

Client::Client(World& world, Books& books, World::Host self)
    : world_(world), books_(books), self_(self) {}

Session& Client::sessionWith(uint16_t mdt) {
  auto& session = sessions_[mdt];
  if (session == nullptr) session = std::make_unique<Session>(world_, self_, mdt);
  return *session;
}

Cache::Name Client::placeOf(uint32_t name) const {
  return {books_.directories[name / kNames], nameOf(name)};
}

// ---- steps ----

Step Client::randomStep() {
  auto& random = world_.random;
  auto name = [&] { return static_cast<uint32_t>(random.between(0, kAllNames - 1)); };
  Step step{
      .kind = kKinds[random.between(0, std::size(kKinds) - 1)], .name = name(), .newName = name()};
  if (step.kind == Step::Kind::kLink && lastFile_.inode == kNoInode) step.kind = Step::Kind::kLook;
  step.maker = step.kind == Step::Kind::kLink
                   ? lastFile_.maker
                   : makerOf(books_.moment(), step.kind == Step::Kind::kMakeDirectory);
  return step;
}

client::Operation Client::operationOf(const Step& step) const {
  auto [parent, name] = placeOf(step.name);
  auto [newParent, newName] = placeOf(step.newName);
  switch (step.kind) {
    case Step::Kind::kCreate:
      return client::CreateOp{.parent = parent, .name = name, .mode = kFileMode};
    case Step::Kind::kMakeDirectory:
      return client::CreateOp{.parent = parent,
                              .name = name,
                              .mode = kDirectoryMode,
                              .mdt = static_cast<uint16_t>(step.maker / 2 % world_.mdts)};
    case Step::Kind::kRemove:
      return client::UnlinkOp{.parent = parent, .name = name, .keepOpen = {}};
    case Step::Kind::kRemoveDirectory:
      return client::RmdirOp{.parent = parent, .name = name, .keepOpen = {}, .meant = {}};
    case Step::Kind::kLink:
      return LinkOp{.inode = lastFile_.inode, .parent = parent, .name = name};
    default:
      return client::RenameOp{.parent = parent,
                              .name = name,
                              .newParent = newParent,
                              .newName = newName,
                              .exchange = step.kind == Step::Kind::kExchange,
                              .keepOpen = {},
                              .meant = {}};
  }
}

kj::Promise<void> Client::step(Step step) {
  Operation done{.step = step, .client = static_cast<uint32_t>(self_)};
  auto [directory, name] = placeOf(step.name);
  done.called = books_.moment();
  bool answered = true;
  if (step.kind == Step::Kind::kLook) {
    auto found = co_await look(directory, name);
    done.error = found.errnoOrZero();
    if (found) done.found = found->attributes.uid, note(*found);
  } else {
    for (auto& [mdt, session] : sessions_)  // nobody recalls what it changes itself
      for (auto changed : {step.name, step.newName}) session->cache().forget(placeOf(changed));
    auto outcome =
        co_await change(operationOf(step), directory, name, static_cast<uint32_t>(step.maker));
    answered = outcome.has_value();
    if (answered) done.error = outcome->errnoOrZero();
    if (step.kind == Step::Kind::kLink && done.error == ESTALE) done.error = ENOENT;
  }
  if (answered) done.answered = books_.moment();
  books_.history.push_back(done);
}

void Client::lookIntoCache(uint32_t name) {
  for (auto& [mdt, session] : sessions_)
    if (auto maker = session->cache().find(placeOf(name), world_.timer.now()))
      books_.history.push_back({.step = {.name = name},
                                .client = static_cast<uint32_t>(self_),
                                .called = books_.moment(),
                                .answered = books_.moment(),
                                .error = *maker == 0 ? ENOENT : 0,
                                .found = *maker});
}

kj::Promise<void> Client::moveNames() {
  auto directory = books_.directories[world_.random.between(0, kDirectories - 1)];
  std::vector<uint16_t> mdts{static_cast<uint16_t>(world_.random.between(0, world_.mdts - 1))};
  if (world_.random.chance(50)) mdts.push_back(static_cast<uint16_t>((mdts[0] + 1) % world_.mdts));
  SetXattrOp op{
      .inode = directory, .name = striping::kStripesXattr, .value = striping::formatMdts(mdts)};
  auto outcome = co_await change(op, directory, {}, 0);
  if (outcome && !*outcome)
    books_.wrong =
        "names of a directory cannot be moved: error " + std::to_string(outcome->errnoOrZero());
}

kj::Promise<void> Client::moveDirectory() {
  auto which = world_.random.between(0, kDirectories - 1);
  auto name = nameOfDirectory(which);
  client::RenameOp op{.parent = kRootInode,
                      .name = name,
                      .newParent = books_.directories[(which + 1) % kDirectories],
                      .newName = name,
                      .keepOpen = {},
                      .meant = {}};
  if (world_.random.chance(50)) std::swap(op.parent, op.newParent);
  auto outcome = co_await change(op, op.parent, name, 0);
  int error = outcome ? outcome->errnoOrZero() : 0;
  if (error != 0 && error != ENOENT && error != EINVAL)  // EINVAL: it would be below itself
    books_.wrong = "a directory cannot be moved: error " + std::to_string(error);
}

kj::Promise<void> Client::makeDirectory(uint16_t mdt) {
  auto name = nameOfDirectory(books_.directories.size());
  client::CreateOp op{.parent = kRootInode, .name = name, .mode = kDirectoryMode, .mdt = mdt};
  for (;;) {
    auto outcome = co_await change(op, kRootInode, name, 0);
    if (outcome && *outcome) {
      books_.directories.push_back((*outcome)->node->attributes.inode);
      co_return;
    }
    co_await world_.timer.afterDelay(100 * kj::MILLISECONDS);  // MDT0 has not heard of that one yet
  }
}

// ---- which MDT ----

kj::Promise<Client::Changed> Client::change(client::Operation operation, InodeId directory,
                                            std::string name, uint32_t uid) {
  for (;;) {
    auto& session = sessionWith(striped_.mdtOf(directory, name));
    auto outcome = co_await session.execute(operation, uid);
    if (outcome && co_await isMisled(directory, outcome->errnoOrZero())) continue;
    if (outcome && *outcome)
      for (auto& changed : (*outcome)->directories) noteTime(changed);
    co_return outcome;
  }
}

// What another MDT has, that one tells of. It may be gone by then.
kj::Promise<Result<client::Node>> Client::look(InodeId directory, std::string name) {
  for (;;) {
    auto& session = sessionWith(striped_.mdtOf(directory, name));
    auto version = session.cache().version();
    auto told = co_await session.lookup(directory, name);
    if (co_await isMisled(directory, told.errnoOrZero())) continue;
    if (!told) co_return told.error();
    auto found = told->node ? Result<client::Node>(*told->node) : Errno(ENOENT);
    if (found && found->elsewhere) {
      auto inode = found->attributes.inode;
      found = co_await sessionWith(inode.birthMdt()).getattr(inode);
      if (client::isGone(found.errnoOrZero())) continue;
    }
    if (told->keepName)
      session.cache().keep({directory, name}, found ? found->attributes.uid : 0, version);
    co_return found;
  }
}

kj::Promise<bool> Client::isMisled(InodeId directory, int error) {
  if (error != kNameIsElsewhere) co_return false;
  auto node = co_await sessionWith(directory.birthMdt()).getattr(directory);
  if (node) striped_.learn(*node);
  co_return true;
}

// ---- what it keeps in mind ----

void Client::note(const client::Node& found) {
  if (S_ISREG(found.attributes.mode)) lastFile_ = {found.attributes.inode, found.attributes.uid};
}

// Clients know by it which of two answers is the newer one, whatever is done to the servers'
// clocks.
void Client::noteTime(const client::Node& directory) {
  auto& last = lastTimes_[directory.attributes.inode];
  if (directory.attributes.ctime < last)
    books_.wrong = "a directory's last change has gone back in time";
  last = directory.attributes.ctime;
}

}  // namespace trainfs::sim
