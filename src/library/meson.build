library_base_lib = static_library('library_base', 'base/options.cc', 'base/process.cc', 'base/loop.cc',
  'base/shared_buffer.cc',
  dependencies: [base, dependency('threads')])
library_base_dep = declare_dependency(link_with: library_base_lib,
  dependencies: [client_options_dep, dependency('threads')])

# The C interfaces of trainfs.h and agent/trainfs_agent.h. The gateway and tfs link it statically.
library_lib = static_library('library',
  'ops/attributes.cc', 'ops/call.cc', 'ops/files.cc', 'ops/listing.cc', 'ops/names.cc', 'ops/paths.cc',
  'ops/placement.cc', 'ops/session.cc',
  'ops/batch.cc', 'api/attribute_api.cc', 'api/file_api.cc', 'api/handles.cc', 'api/name_api.cc', 'api/volume_api.cc',
  'api/buffer_api.cc',
  'agent/bucket_call.cc', 'agent/capnp_json.cc', 'agent/fill_batch.cc', 'agent/inode_api.cc',
  cpp_args: '-DTRAINFS_VERSION="@0@"'.format(meson.project_version()),
  dependencies: [client_core_dep, library_base_dep, dependencies['nlohmann_json']])
library_dep = declare_dependency(link_with: library_lib, dependencies: [client_core_dep, library_base_dep])

# What keeps the shared library apart from its host; see docs/design/library.md.
isolation_args = ['-static-libstdc++']
foreach call : ['abort', '__assert_fail', '__cxa_atexit', 'pthread_create', 'signal', 'socket', 'getaddrinfo',
                'SSL_new', 'SSL_do_handshake']
  isolation_args += '-Wl,--wrap=' + call
endforeach
isolation_dep = declare_dependency(link_args: isolation_args, dependencies: library_dep,
  link_whole: static_library('isolation', 'host/log_handler.cc', 'host/private_spdlog.cc', 'host/wrapped_calls.cc',
    dependencies: library_dep, override_options: 'unity=off'))

exports_map = meson.current_source_dir() / 'host/exports.map'
libtrainfs = shared_library('trainfs', '../../packaging/tarball/random_word.cc',
  link_whole: library_lib, dependencies: isolation_dep, link_depends: exports_map,
  link_args: ['-Wl,--version-script=' + exports_map, '-Wl,-z,nodelete', '-Wl,--defsym=arc4random=trainfsRandomWord'],
  override_options: get_option('b_sanitize') == 'none' ? [] : ['b_lundef=false'],
  version: '1.0.0', install: true, install_dir: 'lib')
install_headers('../../include/trainfs.h')
# Its paths are relative to the file itself, so that an installation can be moved.
configure_file(input: 'trainfs.pc.in', output: 'trainfs.pc', configuration: {'version': meson.project_version()},
  install_dir: 'lib/pkgconfig')
