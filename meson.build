project('trainfs', 'cpp',
  version: '0.4.0',
  license: 'Apache-2.0',
  meson_version: '>= 1.0.0',
  default_options: [
    'cpp_std=c++20',
    'buildtype=debugoptimized',
    'cpp_args=-gline-tables-only', # backtraces with lines; variables in a debugger: -Dcpp_args=-g, a fifth more time
    'warning_level=2',
    'b_ndebug=false',
    # Each unit costs up to 20 s for headers and templates. Use -Dunity=off to compile one file again and again.
    'unity=on',
    'unity_size=64',
    'pkg_config_path=/opt/trainfs-deps/lib/pkgconfig',
  ])

how_to_get = 'run tools/deps as root (Debian 12 and 13), or give the place of their .pc files with -Dpkg_config_path=DIR'

cxx = meson.get_compiler('cpp')
add_project_arguments('-fno-omit-frame-pointer', '-Wno-unused-parameter', '-Wno-missing-field-initializers',
  '-Werror=thread-safety', language: 'cpp')
# Objects do not contain the path of the checkout, so that several checkouts share one compiler cache.
add_project_arguments('-ffile-prefix-map=@0@/='.format(meson.project_source_root()), language: 'cpp')
if get_option('fuzzers')
  add_project_arguments('-fsanitize=fuzzer-no-link', '-fno-sanitize-recover=undefined', language: 'cpp')
endif

needed = {
  'fuse3': '>= 3.18', # fuse_req_is_uring()
  'capnp-rpc': '>= 1.0',
  'liburing': '>= 2.3',
  'raft': '>= 0.22', # raft_step(); earlier ones lose entries
  'lmdb': '>= 0.9.24',
  'openssl': '>= 3.0',
  'libxxhash': '>= 0.8.1',
  'libisal': '>= 2.30',
  'spdlog': '>= 1.10',
  'CLI11': '>= 2.1',
  'tomlplusplus': '>= 3.3',
  'nlohmann_json': '>= 3.11',
  'prometheus-cpp-core': '>= 1.0',
  'libmicrohttpd': '>= 0.9.75',
  'yaml-0.1': '>= 0.2.2',
  'liblz4': '>= 1.9',
  'libzstd': '>= 1.4',
  'zlib': '>= 1.2.11',
}
# Sanitizers bring their own allocator.
use_jemalloc = get_option('b_sanitize') == 'none'
if use_jemalloc
  needed += {'jemalloc': '>= 5.2'}
endif
if get_option('tests') # without them: -Dtests=false
  needed += {'catch2-with-main': '>= 3.4', 'benchmark': '>= 1.7'}
endif
# Stored formats and the Raft messages depend on these libraries. Run the stored samples and the simulation before you
# raise a limit.
upper_limits = {
  'raft': '< 0.23',
  'lmdb': '< 0.9.90', # 0.9.90 is the development branch with the page format of 1.0
}
dependencies = {}
missing = []
foreach name, version : needed
  versions = name in upper_limits ? [version, upper_limits[name]] : [version]
  found = dependency(name, version: versions, required: false, static: name == 'fuse3')
  if not found.found()
    missing += name + ' ' + ' and '.join(versions)
  endif
  dependencies += {name: found}
endforeach
if missing.length() > 0
  error('missing: ' + ', '.join(missing) + '. To get them: ' + how_to_get)
endif

coroutine = '''
  #include <kj/async.h>
  kj::Promise<void> pass() { co_await kj::Promise<void>(kj::READY_NOW); }
  int main() { kj::EventLoop loop; kj::WaitScope scope(loop); pass().wait(scope); }'''
if not cxx.compiles(coroutine, dependencies: dependencies['capnp-rpc'], name: 'KJ\'s coroutines')
  error('@0@ @1@ cannot compile KJ\'s coroutines (GCC 12 and 14 crash on them). '.format(cxx.get_id(), cxx.version()) + \
        'Use clang >= 16, which tools/deps installs: CC=clang-19 CXX=clang++-19 meson setup build')
endif
# The library has them only when it was itself compiled as C++20, and Debian 13's was not.
if not cxx.links(coroutine, dependencies: dependencies['capnp-rpc'], name: 'coroutines with this Cap\'n Proto')
  error('the Cap\'n Proto in @0@ is compiled without coroutines (not as C++20). To get one with them: ' \
        .format(dependencies['capnp-rpc'].get_variable('libdir')) + how_to_get)
endif

# For code that parses arguments, asks servers and prints. Optimizing it would triple its compile time.
unoptimized = ['optimization=0']

includes = include_directories('include', 'src')
# With thousands of connections, glibc's malloc takes over a quarter of the MDS's CPU time.
allocator = use_jemalloc ? [dependencies['jemalloc']] : []

doc_dir = get_option('datadir') / 'doc' / 'trainfs'
install_data('LICENSE', 'README.md', install_dir: doc_dir)
install_subdir('docs', install_dir: doc_dir)
install_subdir('packaging/monitoring', install_dir: get_option('datadir') / 'trainfs')

subdir('src')
subdir('tools')
subdir('man')
subdir('systemd')
# What tools/minicluster runs.
cluster_programs = [trainfs_mds, trainfs_oss, trainfs_client, mkfs_trainfs, mount_trainfs, umount_trainfs, tfs, trainfs_manager]
alias_target('cluster_programs', cluster_programs)
# What is installed, without the tests.
alias_target('programs', cluster_programs, libtrainfs, trainfs_gateway, trainfs_bucket_agent)
if get_option('tests')
  subdir('test')
endif
