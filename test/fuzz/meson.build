# libFuzzer targets, one program each, described in target.h:
#   meson setup build-fuzz -Dfuzzers=true -Db_sanitize=address,undefined -Db_lundef=false
# As tests (suite `fuzz`) each searches for a minute. For longer, with the corpus it has:
#   build-fuzz/test/fuzz/NAME_fuzz -max_total_time=3600 build-fuzz/test/fuzz/corpus/NAME
# or all of them: tools/test --only fuzz/ --fuzz-seconds 3600
if cxx.get_id() != 'clang'
  error('-Dfuzzers=true needs clang (libFuzzer)')
endif
fuzz_targets = {
  'frame': base,
  'frame_reader': oss_core,
  'reply': client_data_dep,
  'write_buffer': client_data_dep,
  'shared_batch': fuse_support_dep,
  'disk_cache': client_core_dep,
  'layout_record': striping,
  'layout_text': striping,
  'layout_yaml': tfs_dep,
  'jsonl': tfs_dep,
  'config': base,
  'values': base,
  'trash_message': base,
  'target_file': base,
  'mount_options': [fuse_support_dep, declare_dependency(sources: files('../../tools/mount/retry_options.cc'),
    include_directories: include_directories('../../tools'))],
  'consensus': mds_core_dep,
  'map_update': [rpc, base],
  'lmdb_tree': [lmdb_file, base],
  'mds_checkpoint': mds_core_dep,
  'mds_identity': mds_core_dep,
  'mds_log': mds_core_dep,
  'mds_record': mds_core_dep,
  'tree_step': [mds_core_dep, declare_dependency(sources: files('../lib/cpp/mem_store.cc'))],
  'trash_step': [mds_core_dep, declare_dependency(sources: files('../lib/cpp/mem_store.cc'))],
  'mds_wire': [mds_server_dep, client_core_dep],
  'object_record': oss_core,
  'peer_frame': oss_core,
  'advertise': oss_control,
  'tier_rules': tiering,
  'key_file': auth,
  'key_records': auth,
  'handshake': auth,
  'backup': [backup_plan, oss_control],
  'activity': [mds_server_dep, client_core_dep, manager_monitor_dep, tfs_dep],
  'bucket_json': [library_dep, fuse_support_dep],
  'corpus_scan': [tfs_dep],
  'direct_access': [gateway_rules_dep, library_base_dep, tfs_dep],
}
foreach name, needs : fuzz_targets
  program = executable(name + '_fuzz', name + '_fuzz.cc', 'corpus.cc',
    include_directories: [includes, include_directories('..')], dependencies: [needs, dependencies['spdlog']],
    link_args: '-fsanitize=fuzzer')
  test(name, program, suite: 'fuzz', timeout: 300, is_parallel: true,
    args: ['-max_total_time=60', '-max_len=16384', '-rss_limit_mb=2048', '-print_final_stats=1',
           '-artifact_prefix=' + meson.current_build_dir() / name + '-',
           meson.current_build_dir() / 'corpus' / name])
endforeach
