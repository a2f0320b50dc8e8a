#include "library/ops/names.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstdio>

#include "client/ops/namespace_ops.h"

namespace trainfs::library {
namespace {

namespace ops = client::ops;

bool isDirectory(const Found& found) {
  return found && S_ISDIR(found.attributes.mode);
}

Task<Status> mayRemove(Call& call, const Place& place, bool asDirectory) {
  const auto allowed = co_await mayCreate(call, place);
  if (!allowed) co_return allowed;
  if (isStickyFor(call, place.parent().attributes) && !call.owns(place.target.attributes))
    co_return Errno(EPERM);
  if (isDirectory(place.target) != asDirectory) co_return Errno(asDirectory ? ENOTDIR : EISDIR);
  co_return Done{};
}

// A place whose name does not exist yet.
Task<Result<Place>> resolveNew(Call& call, std::string path, bool forDirectory) {
  auto place = co_await resolve(call, std::move(path), LastLink::kEntry);
  if (place && place->target) co_return Errno(EEXIST);
  if (place && place->endsWithSlash && !forDirectory) co_return Errno(ENOENT);
  co_return place;
}

// The client remembers a new inode until it is released.
Task<Status> awaitEntry(Call& call, Reply<ops::Entry> replied) {
  auto entry = co_await replied;
  if (!entry) co_return entry.error();
  const Pin pin(call.client().inodes(), std::move(entry->inode));
  if (S_ISDIR(entry->taken.attributes.mode)) call.session().keepDirectory(pin);
  co_return Done{};
}

Task<Status> mayLinkTo(Call& call, const Found& file) {
  if (!call.session().protections().hardlinks || call.owns(file.attributes)) co_return Done{};
  if (!isLinkableByOthers(file.attributes.mode)) co_return Errno(EPERM);
  const auto allowed = co_await call.may(file, kMayRead | kMayWrite);
  co_return allowed.errnoOrZero() == EACCES ? Errno(EPERM) : allowed;
}

bool leadsThrough(const Place& place, const Found& directory) {
  return directory && std::ranges::find(place.directories, directory.id(), &Found::id) !=
                          place.directories.end();
}

Status checkRename(const Place& from, const Place& to, int flags) {
  const bool exchanges = flags == RENAME_EXCHANGE;
  if (!from.isEntry()) return Errno(EBUSY);
  if (!to.isEntry()) return Errno(flags == RENAME_NOREPLACE ? EEXIST : EBUSY);
  if (!from.target || (exchanges && !to.target)) return Errno(ENOENT);
  if (flags == RENAME_NOREPLACE && to.target) return Errno(EEXIST);
  if (from.endsWithSlash && !isDirectory(from.target)) return Errno(ENOTDIR);
  if (to.endsWithSlash && !isDirectory(exchanges ? to.target : from.target)) return Errno(ENOTDIR);
  if (leadsThrough(to, from.target)) return Errno(EINVAL);
  if (leadsThrough(from, to.target)) return Errno(exchanges ? EINVAL : ENOTEMPTY);
  return Done{};
}

Task<Status> mayRename(Call& call, const Place& from, const Place& to, bool exchanges) {
  auto allowed = co_await mayRemove(call, from, isDirectory(from.target));
  if (allowed && !to.target) allowed = co_await mayCreate(call, to);
  if (allowed && to.target)
    allowed = co_await mayRemove(call, to, isDirectory(exchanges ? to.target : from.target));
  if (from.parent().id() == to.parent().id()) co_return allowed;
  // The entry ".." of a directory changes.
  if (allowed && isDirectory(from.target)) allowed = co_await call.may(from.target, kMayWrite);
  if (allowed && exchanges && isDirectory(to.target))
    allowed = co_await call.may(to.target, kMayWrite);
  co_return allowed;
}

}  // namespace

Task<Status> mayCreate(Call& call, const Place& place) {
  if (const auto writable = call.mayChange(); !writable) co_return writable;
  co_return co_await call.may(place.parent(), kMayWrite | kMayExecute);
}

Task<Status> makeNode(Call& call, std::string path, client::CreateOp op) {
  const auto place = co_await resolveNew(call, std::move(path), S_ISDIR(op.mode));
  if (!place) co_return place.error();
  if (const auto allowed = co_await mayCreate(call, *place); !allowed) co_return allowed;
  if ((S_ISCHR(op.mode) || S_ISBLK(op.mode)) && !call.isRoot()) co_return Errno(EPERM);
  op.parent = place->parent().id();
  op.name = place->name;
  co_return co_await awaitEntry(call, call.start<ops::Entry>(ops::makeNode, std::move(op)));
}

Task<Status> makeLink(Call& call, std::string existing, std::string path) {
  const auto file = co_await find(call, std::move(existing), LastLink::kKeep);
  if (!file) co_return file.error();
  const auto place = co_await resolveNew(call, std::move(path), false);
  if (!place) co_return place.error();
  auto allowed = co_await mayLinkTo(call, *file);
  if (allowed) allowed = co_await mayCreate(call, *place);
  if (!allowed) co_return allowed;
  if (isDirectory(*file)) co_return Errno(EPERM);
  const LinkOp op{file->id(), place->parent().id(), place->name};
  co_return co_await awaitEntry(call, call.start<ops::Entry>(ops::link, op));
}

Task<Status> removeFile(Call& call, std::string path) {
  const auto place = co_await resolve(call, std::move(path), LastLink::kEntry);
  if (!place) co_return place.error();
  if (!place->isEntry()) co_return Errno(EISDIR);
  if (!place->target) co_return Errno(ENOENT);
  if (place->endsWithSlash) co_return Errno(isDirectory(place->target) ? EISDIR : ENOTDIR);
  if (const auto allowed = co_await mayRemove(call, *place, false); !allowed) co_return allowed;
  co_return co_await call.start<Done>(ops::unlink,
                                      client::UnlinkOp{place->parent().id(), place->name});
}

Task<Status> removeDirectory(Call& call, std::string path) {
  const auto place = co_await resolve(call, std::move(path), LastLink::kEntry);
  if (!place) co_return place.error();
  if (place->name.empty()) co_return Errno(EBUSY);
  if (!place->isEntry()) co_return Errno(place->name == "." ? EINVAL : ENOTEMPTY);
  if (!place->target) co_return Errno(ENOENT);
  if (const auto allowed = co_await mayRemove(call, *place, true); !allowed) co_return allowed;
  const client::RmdirOp op{
      .parent = place->parent().id(), .name = place->name, .meant = place->target.id()};
  co_return co_await call.start<Done>(ops::rmdir, op);
}

Task<Status> renameEntry(Call& call, std::string from, std::string to, int flags) {
  if (flags != 0 && flags != RENAME_NOREPLACE && flags != RENAME_EXCHANGE) co_return Errno(EINVAL);
  const auto source = co_await resolve(call, std::move(from), LastLink::kEntry);
  if (!source) co_return source.error();
  const auto target = co_await resolve(call, std::move(to), LastLink::kEntry);
  if (!target) co_return target.error();
  if (const auto valid = checkRename(*source, *target, flags); !valid) co_return valid;
  if (target->target && target->target.id() == source->target.id()) co_return Done{};
  const bool exchanges = flags == RENAME_EXCHANGE;
  if (const auto allowed = co_await mayRename(call, *source, *target, exchanges); !allowed)
    co_return allowed;
  // The user's right to replace an entry that appears meanwhile has not been checked.
  const bool isSticky = (target->parent().attributes.mode & S_ISVTX) != 0;
  const bool mustStayAbsent = flags == 0 && !target->target && isSticky;
  const client::RenameOp op{.parent = source->parent().id(),
                            .name = source->name,
                            .newParent = target->parent().id(),
                            .newName = target->name,
                            .noReplace = flags == RENAME_NOREPLACE || mustStayAbsent,
                            .exchange = exchanges};
  const auto renamed = co_await call.start<Done>(ops::rename, op);
  co_return mustStayAbsent&& renamed.errnoOrZero() == EEXIST ? Errno(ESTALE) : renamed;
}

}  // namespace trainfs::library
