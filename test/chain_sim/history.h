// What clients may see of one object: invariants 1 to 3. Pure.
//
// The object is a set of registers: the value of each cell, whether the object reaches each cell,
// and whether it exists. Each attempt of a change takes effect at most once, at some time between
// its start and its end. A read must return the value of an attempt that was not certainly
// overwritten before the read began.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "chain_sim/disk.h"

namespace trainfs::chain_sim {

class History {
 public:
  using Tick = uint64_t;

  // What a change writes or a read returns.
  struct Values {
    static constexpr int kUntouched = -1;
    static constexpr size_t kRegisters = (2 * kCells) + 1;

    Values() { registers.fill(kUntouched); }
    int& cell(uint32_t number) { return registers[number]; }
    int& reaches(uint32_t number) { return registers[kCells + number]; }
    int& exists() { return registers[kRegisters - 1]; }
    // The object has no more than so many cells.
    void endAt(uint32_t cells);

    std::array<int, kRegisters> registers;
  };

  History();

  Tick tick() { return ++clock_; }

  // An attempt is named by the tick of its start. Changes are numbered from 1.
  void begin(Tick attempt, uint32_t change, const Values& values);
  enum class Effect : uint8_t {
    kVolatile,
    kDurable,
    kRemoves,  // a truncation or destroy, which is durable too
  };
  void acknowledge(Tick attempt, const Values& values, Effect effect);
  // The server says that it did nothing. False: a client has seen the attempt's effect.
  bool cancel(Tick attempt);
  // No attempt of the change takes effect any more.
  void close(uint32_t change);
  // The same for an abandoned change, after a stat that returned `seen`.
  void recover(uint32_t change, const Values& seen);
  void synced(Tick start);

  // Returns the invariant that is violated and how, or an empty string.
  std::string observe(Tick start, const Values& seen);

  // The same for a replica that is not being read. `serves`: it could become the head now.
  // Otherwise it could do so with a new verifier.
  std::string check(const Values& stored, bool serves) const;

  // Unsynced changes may be lost. `forced`: synced ones too.
  void changeVerifier(bool forced);

 private:
  static constexpr Tick kNever = ~Tick{0};

  struct Entry {
    int value = 0;
    uint32_t change = 0;
    Tick start = 0, end = kNever;
    Tick overwritten = kNever;  // at the latest
    bool durablyOverwritten = false;
    bool removed = false;  // by a truncation, a destroy or a size recovery
    bool seen = false;
  };

  std::string explain(size_t index, int value) const;

  Tick clock_ = 0;
  std::array<std::vector<Entry>, Values::kRegisters> entries_;
};

}  // namespace trainfs::chain_sim
