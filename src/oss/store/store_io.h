// One data worker's access to the files and the index of one OST. It holds no state of objects.
// Part of an ObjectStore; runs on its reactor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <ctime>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "oss/loop/disk_queue.h"
#include "oss/loop/reactor.h"
#include "oss/store/object_index.h"
#include "oss/store/object_state.h"
#include "trainfs/result.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class StoreIo {
 public:
  StoreIo(Reactor& reactor, ObjectIndex& index, std::string directory, std::string name)
      : reactor_(reactor),
        index_(index),
        reader_(index),
        directory_(std::move(directory)),
        name_(std::move(name)) {}
  StoreIo(const StoreIo&) = delete;

  // The OST's name, for the log.
  const std::string& name() const { return name_; }

  const std::string& directory() const { return directory_; }
  static uint16_t directoryOf(ObjectId id);
  std::string directoryPath(uint16_t directory) const;
  std::string pathOf(ObjectId id) const;

  void setDisk(std::unique_ptr<DiskQueue> disk) { disk_ = std::move(disk); }
  DiskQueue& disk() { return *disk_; }
  Task<int> makeDirectories(uint16_t directory);
  // Reads less than `room` holds only at the end of the file.
  Task<Result<size_t>> readFully(int fd, uint64_t offsetBytes, std::span<std::byte> room);
  Task<Status> writeFully(int fd, uint64_t offsetBytes, std::span<const std::byte> data);
  Task<int> applyMtime(ObjectState& object, timespec mtime);

  ObjectIndex& index() const { return index_; }
  ObjectIndex::Reader& reader() { return reader_; }
  // Returns when the change is durable.
  Task<Status> commit(IndexChange change);

 private:
  static constexpr unsigned kInodesPerDirectoryShift = 7;

  Reactor& reactor_;
  std::unique_ptr<DiskQueue> disk_ = std::make_unique<DiskQueue>(reactor_);
  ObjectIndex& index_;
  ObjectIndex::Reader reader_;
  const std::string directory_, name_;
};

}  // namespace trainfs::oss
