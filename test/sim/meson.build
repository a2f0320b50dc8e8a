# tools/sim. A short form is a test.
own_memory = get_option('b_sanitize') == 'none' ? ['memory.cc'] : [] # it hides from them what is used too late
# The first eight sources form one unity file. memory.cc stays out of it, so that new and delete are not inlined everywhere.
sim = executable('sim', 'disk.cc', 'mds.cc', 'session.cc', 'stream.cc', 'world.cc', 'client.cc', 'history.cc', 'main.cc', own_memory,
  include_directories: [includes, include_directories('..')], dependencies: [mds_server_dep, client_core_dep, mem_store_dep],
  override_options: ['optimization=2', 'unity_size=8'])
test('sim', sim, args: ['--seeds', '20'], suite: 'simulation', timeout: 300)
