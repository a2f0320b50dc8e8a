# tools/sim. A short form is a test.
own_memory = get_option('b_sanitize') == 'none' ? ['memory.cc'] : [] # it hides from them what is used too late
# The servers and their network, which test/client_sim uses too.
sim_world_dep = declare_dependency(dependencies: [mds_server_dep, mem_store_dep],
  link_with: static_library('sim_world', 'disk.cc', 'mds.cc', 'stream.cc', 'world.cc',
    include_directories: [includes, include_directories('..')], dependencies: [mds_server_dep, mem_store_dep],
    override_options: ['optimization=2']))
# The first four sources form one unity file. memory.cc stays out of it, so that new and delete are not inlined everywhere.
sim = executable('sim', 'session.cc', 'client.cc', 'history.cc', 'main.cc', own_memory,
  include_directories: [includes, include_directories('..')], dependencies: [sim_world_dep, client_core_dep],
  override_options: ['optimization=2', 'unity_size=4'])
test('sim', sim, args: ['--seeds', '20'], suite: 'simulation', timeout: 300)
