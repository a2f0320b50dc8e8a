#include "backup_formats/policy.h"

#include <fnmatch.h>

#include <algorithm>
#include <ranges>
#include <utility>

namespace trainfs::backup {
namespace {

constexpr uint64_t kHour = 3600, kDay = 24 * kHour;

// A pattern that matches a directory matches all below it.
bool matchesPath(const std::string& pattern, const std::string& path) {
  constexpr int kFlags = FNM_PATHNAME | FNM_LEADING_DIR;
  if (pattern.find('/') != std::string::npos)
    return fnmatch(pattern.c_str() + (pattern[0] == '/' ? 1 : 0), path.c_str(), kFlags) == 0;
  for (size_t name = 0;; ++name) {
    if (fnmatch(pattern.c_str(), path.c_str() + name, kFlags) == 0) return true;
    name = path.find('/', name);
    if (name == std::string::npos) return false;
  }
}

bool matchesAny(const std::vector<std::string>& patterns, const std::string& path) {
  return std::ranges::any_of(patterns, [&](const auto& each) { return matchesPath(each, path); });
}

std::vector<std::string> criticalPatterns() {
  return {"checkpoint", "checkpoints", "checkpoint-*", "models", "config", "configs", "*.ckpt",
          "*.pt", "*.pth", "*.safetensors", "*.onnx", "*.gguf", "*.yaml", "*.yml", "*.toml",
          "config.json",
          // PyTorch and its distributed checkpoints
          "*.pt2", "*.pth.tar", "*.distcp", ".metadata",
          // DeepSpeed
          "global_step*", "latest", "zero_to_fp32.py",
          // Hugging Face
          "*pytorch_model*.bin", "*pytorch_model_fsdp*", "adapter_model.bin", "optimizer*.bin",
          "scheduler*.bin", "training_args.bin", "random_states_*.pkl", "*.bin.index.json",
          "*.safetensors.index.json", "*_config.json", "model_index.json", "trainer_state.json",
          "tokenizer.json", "tokenizer.model", "spiece.model", "special_tokens_map.json",
          "added_tokens.json", "vocab.json", "vocab.txt", "merges.txt", "chat_template.*"};
}

}  // namespace

const Destination* Policy::findDestination(const std::string& name) const {
  const auto found = std::ranges::find(destinations, name, &Destination::name);
  return found == destinations.end() ? nullptr : &*found;
}

const BackupClass* Policy::findClass(const std::string& name) const {
  if (name == checkpoint.name) return &checkpoint;
  const auto found = std::ranges::find(classes, name, &BackupClass::name);
  return found == classes.end() ? nullptr : &*found;
}

bool Policy::isExcluded(const std::string& path) const {
  return matchesAny(exclude, path);
}

const BackupClass* Policy::classOf(const std::string& path) const {
  if (isExcluded(path)) return nullptr;
  const auto found = std::ranges::find_if(
      classes, [&](const BackupClass& each) { return matchesAny(each.patterns, path); });
  return found == classes.end() ? &classes.back() : &*found;
}

Policy defaultPolicy() {
  Policy policy;
  policy.classes = {{"critical", criticalPatterns(), kHour, 30 * kDay},
                    {"important",
                     {"dataset", "datasets", "logs", "lightning_logs", "*.log", "*.tfevents.*"},
                     kDay,
                     7 * kDay},
                    {"normal", {}, 7 * kDay, 3 * kDay}};
  policy.checkpoint = {kCheckpointClass, {}, kHour, 7 * kDay};
  return policy;
}

int64_t countedGapSeconds(const BackupClass& of) {
  return static_cast<int64_t>(
      std::max<uint64_t>(2 * of.everySeconds, std::min<uint64_t>(kDay, of.keepSeconds / 4)));
}

}  // namespace trainfs::backup
