// One schedule: a cluster, its clients, their processes and the faults, all chosen by the seed.
#pragma once

namespace trainfs::client_sim {

// After beginSchedule(). The processes make at least `calls` calls.
[[noreturn]] void simulate(int calls);

}  // namespace trainfs::client_sim
