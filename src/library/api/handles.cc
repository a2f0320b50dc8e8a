#include "library/api/handles.h"

namespace trainfs::library {

std::string& lastError() {
  thread_local std::string message;
  return message;
}

Result<SessionPtr> Connection::session() {
  return session_.get([this] {
    auto opened = Session::open(options_, uuid_, lastError());
    if (opened && uuid_.empty()) uuid_ = (*opened)->uuid();
    return opened;
  });
}

Result<size_t> copyOut(const Result<std::string>& value, void* buffer, size_t size) {
  if (!value) return value.error();
  if (size == 0) return value->size();
  if (buffer == nullptr) return Errno(EFAULT);
  if (value->size() > size) return Errno(ERANGE);
  return value->copy(static_cast<char*>(buffer), size);
}

Task<Result<Found>> findSubject(Call& call, Subject subject) {
  if (subject.file != nullptr)
    return call.refresh(call.client().inodes().obtain(subject.file->inode));
  return find(call, subject.path, subject.flags != 0 ? LastLink::kKeep : LastLink::kFollow);
}

}  // namespace trainfs::library

trainfs::Result<trainfs::library::FilePtr> trainfs_file::opened() {
  using namespace trainfs::library;
  return ofProcess.get([this] {
    return runCall<FilePtr>(actor, [this](Call& call) { return openInode(call, inode, flags); });
  });
}
