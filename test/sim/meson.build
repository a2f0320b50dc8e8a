# tools/sim. A short form is a test.
own_memory = get_option('b_sanitize') == 'none' ? ['memory.cc'] : [] # it hides from them what is used too late
sim = executable('sim', 'client.cc', 'disk.cc', 'history.cc', 'main.cc', 'mds.cc', 'session.cc', 'stream.cc', 'world.cc', own_memory,
  cpp_pch: '../../src/pch/with_rpc.h',
  include_directories: [includes, include_directories('..')], dependencies: [mds_server_dep, client_core_dep, mem_store_dep],
  override_options: ['optimization=2', 'unity=off'])
test('sim', sim, args: ['--seeds', '20'], suite: 'simulation', timeout: 300)
