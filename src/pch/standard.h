// Precompiled for targets with several units. The headers in this folder include only libraries, so
// a change to trainfs never rebuilds them. Sources still include what they use.
#pragma once

#include <spdlog/fmt/fmt.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <chrono>
#include <condition_variable>
#include <coroutine>
#include <deque>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <ranges>
#include <set>
#include <shared_mutex>
#include <span>
#include <sstream>
#include <string>
#include <thread>
#include <unordered_map>
#include <unordered_set>
#include <variant>
#include <vector>

namespace trainfs::pch {

// Never called. It makes the compiler instantiate these templates once instead of in every unit.
inline void instantiateLogging(const std::string& text) {
  spdlog::info("{} {}", fmt::format("{} {}", text, text.size()), 1);
}

}  // namespace trainfs::pch
