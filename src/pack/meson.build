engine_sources += files('codec.cc', 'files.cc', 'index.cc', 'pack_job.cc', 'plan.cc', 'scan.cc', 'shard_reader.cc',
  'shard_writer.cc', 'spread.cc', 'unpack_job.cc', 'verify.cc', 'workers.cc')
