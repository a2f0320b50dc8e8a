# tools/sim clients. Its parts are separate units, so that an edit of the model or the workload compiles in seconds.
client_sim_includes = [includes, include_directories('..')]
client_sim_dependencies = [sim_world_dep, client_core_dep]
client_sim_parts = []
foreach name, sources : {
  'servers': ['base/link.cc', 'cluster/osts.cc', 'cluster/servers.cc'],
  'daemon': ['node/daemon.cc', 'cluster/ost_client.cc', 'node/seams.cc', 'main.cc'],
  'kernel': ['node/kernel.cc', 'node/node.cc', 'node/vfs.cc', 'node/shared_calls.cc', 'snapshot_story.cc'],
  'model': ['model/call.cc', 'model/model.cc', 'model/process.cc', 'schedule.cc', 'base/scheduler.cc', 'workload.cc'],
}
  client_sim_parts += static_library('client_sim_' + name, sources, include_directories: client_sim_includes,
    dependencies: client_sim_dependencies, override_options: busy_test_options)
endforeach

# The first definition of a symbol counts: that of a mutant, then that of seams.cc, then the product's.
client_sim = executable('client_sim', get_option('b_sanitize') == 'none' ? ['base/memory.cc'] : [],
  cpp_args: '-fno-builtin', link_whole: client_sim_parts, dependencies: client_sim_dependencies,
  link_args: ['-Wl,--allow-multiple-definition', '-Wl,-z,now'] + cxx.get_supported_link_arguments('-fuse-ld=lld'))
