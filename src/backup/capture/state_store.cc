#include "backup/capture/state_store.h"

#include <fcntl.h>

#include <set>

#include "base/small_file.h"

namespace trainfs::tfs {
namespace {

Folder openStateFolder(const Folder& work, const std::string& name) {
  if (mkdirat(work.fd(), name.c_str(), S_IRWXU) != 0 && errno != EEXIST)
    failAt("create", work.pathOf(name));
  return work.open(name);
}

std::string stateNameOf(const std::string& destination) {
  return "to." + destination;
}

std::string indexNameOf(uint64_t run, StateStore::Index index) {
  return (index == StateStore::Index::kMembers ? "members." : "stamps.") + std::to_string(run);
}

}  // namespace

StateStore::StateStore(const Folder& work, const std::string& className)
    : folder_(openStateFolder(work, className + ".state")) {}

backup::ClassState StateStore::load(const std::string& destination) const {
  std::string bytes;
  const auto name = stateNameOf(destination);
  const auto status = folder_.find(name);
  if (!status || !readSmallFile(folder_.procPath(name), status->st_size, bytes).empty()) return {};
  return backup::decodeClassState(bytes).value_or(backup::ClassState{});
}

void StateStore::save(const std::string& destination, const backup::ClassState& state) const {
  write(stateNameOf(destination), backup::encodeClassState(state));
}

std::optional<backup::SortedIndex> StateStore::openIndex(uint64_t run, Index index) const {
  Descriptor file(openat(folder_.fd(), indexNameOf(run, index).c_str(), O_RDONLY | O_CLOEXEC));
  return file ? std::optional(backup::SortedIndex(std::move(file))) : std::nullopt;
}

void StateStore::saveIndex(uint64_t run, Index index,
                           std::vector<backup::SortedIndex::Pair>& pairs) const {
  write(indexNameOf(run, index), backup::SortedIndex::encode(pairs));
}

void StateStore::write(const std::string& name, const std::string& bytes) const {
  if (!replaceFile(name, bytes, S_IRUSR | S_IWUSR, folder_.fd()))
    failAt("write", folder_.pathOf(name));
}

void StateStore::tidy(const std::vector<std::string>& destinations) const {
  std::set<std::string> needed;
  for (const auto& destination : destinations) {
    const uint64_t run = load(destination).baseRun;
    needed.insert({stateNameOf(destination), indexNameOf(run, Index::kMembers),
                   indexNameOf(run, Index::kStamps)});
  }
  for (const auto& name : folder_.list())
    if (!needed.contains(name)) unlinkat(folder_.fd(), name.c_str(), 0);
}

}  // namespace trainfs::tfs
