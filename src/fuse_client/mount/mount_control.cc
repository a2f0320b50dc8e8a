#include "fuse_client/mount/mount_control.h"

#include "trainfs/base/logging.h"

namespace trainfs::client {

void MountControl::toggleDebug() {
  std::lock_guard lock(mutex_);
  trainfs::toggleDebug(options_.logLevel);
}

std::string MountControl::options(bool withKeyFile) const {
  std::lock_guard lock(mutex_);
  MountOptions shown = options_;
  if (!withKeyFile) shown.keyFile.clear();
  return optionList(shown);
}

std::string MountControl::change(const std::string& list) {
  std::lock_guard lock(mutex_);
  MountOptions wanted = options_;
  wanted.readOnly = false;  // the list says all
  // As in the kernel, no remount ends dirsync.
  std::erase_if(wanted.kernelOptions, [](const auto& option) { return option != "dirsync"; });
  wanted.kernelOptions.resize(wanted.kernelOptions.empty() ? 0 : 1);
  wanted.jobVariables.clear();  // a list leaves out job_var=none
  wanted.sharedBuffers = MountOptions().sharedBuffers;  // and the default of this one
  if (auto wrong = parseOptionList(list, false, wanted); !wrong.empty()) return wrong;
  if (auto wrong = checkRemount(options_, wanted); !wrong.empty()) return wrong;
  if (wanted.readaheadKib != options_.readaheadKib)
    if (auto wrong = hooks_.setReadahead(wanted.readaheadKib); !wrong.empty()) return wrong;
  setLogLevel(wanted.logLevel);
  options_ = wanted;
  hooks_.changed(options_);
  spdlog::info("mount options are now {}", optionList(options_));
  return {};
}

}  // namespace trainfs::client
