# PyPI's torch is linked with CUDA's libraries: gigabytes that a machine without a GPU loads and never uses.
# without_cuda DIR puts a small library into DIR, where torch has its own, that goes by the names of all of them and has
# the functions that torch wants; each only says that there is no device.
without_cuda() (
  set -euo pipefail
  cd "$1"
  work=$(mktemp -d)
  trap 'rm -r "$work"' EXIT
  # FUNCTION@VERSION, or FUNCTION
  nm -D --undefined-only ./*.so | awk 'NF == 2 && $2 ~ /^(__)?(cu|nccl|nv)/ {print $2}' | sort -u >"$work/functions"
  [ -s "$work/functions" ] || exit 0  # not linked with CUDA
  sed 's/@.*//; s/.*/int &(void) { return 100; }/' "$work/functions" | sort -u >"$work/no_cuda.c"  # cudaErrorNoDevice
  awk -F@ 'NF > 1 {of[$2] = of[$2] $1 "; "} END {for (version in of) print version " { " of[version] "};"}' \
    "$work/functions" >"$work/versions"
  gcc -w -fno-builtin -shared -fPIC -Wl,--version-script="$work/versions" -o libno_cuda.so "$work/no_cuda.c"
  for library in ./*.so; do readelf -d "$library"; done | grep -oE 'NEEDED.*\[lib(cu|nccl|nv)[^]]*' | sed 's/.*\[//' |
    sort -u | xargs -n 1 ln -sf libno_cuda.so
)
