engine_sources += files('binary_index.cc', 'codec.cc', 'files.cc', 'index.cc', 'jsonl_rows.cc', 'pack_job.cc', 'plan.cc',
  'released_files.cc', 'row_shards.cc', 'scan.cc', 'shard_reader.cc', 'shard_writer.cc', 'spread.cc', 'unpack_job.cc', 'verify.cc', 'workers.cc')
subdir('corpus')
subdir('source')
