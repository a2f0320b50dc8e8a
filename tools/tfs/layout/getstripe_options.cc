#include "tfs/layout/getstripe_options.h"

#include <cstdlib>

#include "admin/output/sizes.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {
namespace {

std::string takeBound(const std::string& value, std::optional<Bound>& bound) {
  std::string number = value == "-1" ? "eof" : value;
  Bound parsed{takeSign(number), kExtentEof};
  if (number != "eof" && number != "EOF" && !parseStripeSize(number, parsed.limit))
    return "bad component offset '" + value + "'";
  bound = parsed;
  return {};
}

// "3", "OST0003", "trainfs-OST0003" or "trainfs-OST0003_UUID".
std::string takeOst(const std::string& value, std::optional<uint32_t>& ost) {
  size_t name = value.find("OST");
  bool named = name != value.npos;
  std::string digits = named ? value.substr(name + 3, value.find("_UUID") - (name + 3)) : value;
  auto index = parseUnsigned(named ? "0x" + digits : digits);
  if (!index || *index >= kSingleOstChains) return "unknown OST '" + value + "'";
  ost = static_cast<uint32_t>(*index);
  return {};
}

std::string takeFlags(const std::string& value, std::optional<bool>& initialized) {
  // No component is stale.
  if (value.ends_with(",^stale")) return takeFlags(value.substr(0, value.rfind(',')), initialized);
  if (value != "init" && value != "^init")
    return "bad component flags '" + value + "': expected 'init' or '^init'";
  initialized = value == "init";
  return {};
}

std::string takeComponentId(const std::string& value, std::optional<uint32_t>& componentId) {
  const uint64_t id = parseUnsigned(value).value_or(0);
  if (id == 0 || id > kComponentsMax) return "bad component id '" + value + "'";
  componentId = static_cast<uint32_t>(id);
  return {};
}

struct Modes {
  bool recursive = false, directory = false, quiet = false;
};

OptionTable getstripeOptions(GetstripeRequest& request, Modes& modes) {
  Selection& selection = request.selection;
  const auto field = [&selection](uint32_t bit) {
    return [&selection, bit] { selection.fields |= bit; };
  };
  // An attached argument chooses components; without one the option asks for the field.
  const auto filter = [&selection](uint32_t bit, auto take, auto& choice) {
    return [&selection, bit, take, &choice](const char* value) {
      if (value == nullptr) selection.fields |= bit;
      return value == nullptr ? "" : take(value, choice);
    };
  };
  // --count, --size, --index, -s and -M are from older releases of lfs.
  return {{"stripe-count stripe_count count", 'c', field(kFieldStripeCount)},
          {"stripe-size stripe_size size", "Ss", field(kFieldStripeSize)},
          {"stripe-index stripe_index index", 'i', field(kFieldStripeOffset)},
          {"pool", 'p', field(kFieldPool)},
          {"layout", 'L', field(kFieldPattern)},
          {"generation", 'g', field(kFieldGeneration)},
          {"fid", 'F', field(kFieldFid)},
          {"mdt mdt-index mdt_index", "mM", request.mdtIndex},
          {"copies mirror-count", 'N', field(kFieldMirrorCount)},
          {"parity", 0, field(kFieldParity)},
          {"component-count comp-count", 0, field(kFieldComponentCount)},
          {"component-id comp-id", 'I',
           filter(kFieldComponentId, takeComponentId, selection.componentId), optional_argument},
          {"component-flags comp-flags", 0,
           filter(kFieldComponentFlags, takeFlags, selection.initialized), optional_argument},
          {"component-start comp-start", 0,
           filter(kFieldComponentStart, takeBound, selection.componentStart), optional_argument},
          {"component-end comp-end", 'E',
           filter(kFieldComponentEnd, takeBound, selection.componentEnd), optional_argument},
          {"ost obd", 'O', [&](const char* ost) { return takeOst(ost, selection.ost); }},
          {"recursive", 'r', modes.recursive},
          {"directory", 'd', modes.directory},
          {"default", 'D', modes.directory},
          {"raw", 'R', selection.raw},
          {"quiet", 'q', modes.quiet},
          {"verbose", 'v', selection.verbose},
          {"yaml", 'y', selection.yaml},
          {"json", 0, request.json},
          {"hex-idx", 0, selection.hexIndex},
          {"no-follow", 0, [&] { request.followSymlinks = false; }}};
}

// As in lfs: a single field is asked of the path itself, everything of what is in a directory.
void settle(GetstripeRequest& request, const Modes& modes) {
  Selection& selection = request.selection;
  const bool single = !selection.verbose && (selection.fields != 0 || request.mdtIndex);
  if (selection.verbose || selection.fields == 0) selection.fields = kFieldsDefault;
  if (modes.quiet) selection.fields = kFieldObjects;
  request.depthMax = modes.recursive ? -1 : (single || modes.directory) ? 0 : 1;
  selection.showPath = request.depthMax != 0;
}

}  // namespace

GetstripeRequest parseGetstripe(int argc, char** argv) {
  GetstripeRequest request;
  Modes modes;
  request.paths = request.parse(argc, argv, getstripeOptions(request, modes));
  if (!request.hasStopped() && request.paths.empty()) request.error = "no filename|pathname";
  settle(request, modes);
  return request;
}

}  // namespace trainfs::tfs
