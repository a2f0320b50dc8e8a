// The layout that `tfs migrate` and `tfs mirror` give a file, and whether the file has it already.
// Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "admin/cluster/cluster.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

// What the command line asks for. All that it leaves open stays as the file has it.
struct LayoutChange {
  enum class Scope {
    kFields,      // the file keeps its components
    kPlain,       // -c or -o: one component, `layout`'s only one
    kComponents,  // -E: the components of `layout`
    kWhole,       // --copy: exactly `layout`
  };
  Scope scope = Scope::kFields;
  Layout layout = {};  // from the options of setstripe; no components if there were none
  bool hasStripeSize = false, hasPool = false;
  int addedCopies = 0;                    // tfs mirror; negative to remove copies
  std::string node = {}, rack = {};       // every stripe gets a copy there
  std::optional<ParityCode> parity = {};  // --parity; an empty code for "none"

  bool isEmpty() const {
    return layout.components.empty() && addedCopies == 0 && node.empty() && rack.empty() && !parity;
  }
  // It names at most a pool and a code.
  bool isOnlyOfPool() const;
};

// striping::shapeOf(), with the number of copies that the placed components really have.
Layout presentShape(Layout layout);

// The same as a template for other files. The code of an encoded file becomes the setting.
Layout templateShape(const Layout& layout);

struct TargetLayout {
  Layout layout;
  std::string error;  // not empty: why the change does not apply to this file
};
TargetLayout targetFor(const Layout& present, const LayoutChange& change,
                       const ClusterStatus& status);

// True if moving the file would not bring it any closer to `target` and the change's node or rack.
bool isInPlace(const Layout& present, const Layout& target, const LayoutChange& change,
               const ClusterStatus& status);

// True if placement may put new objects of that pool on the OST. An empty pool is all OSTs.
bool takesObjects(const ClusterStatus& status, const TargetStatus& ost, const std::string& pool);

}  // namespace trainfs::tfs
