engine_sources += files('codec.cc', 'files.cc', 'index.cc', 'pack_job.cc', 'plan.cc', 'scan.cc', 'shard_reader.cc',
  'shard_writer.cc', 'spread.cc', 'unpack_job.cc', 'verify.cc', 'workers.cc')

# The binary indexes, and tfs index.
engine_sources += files('binary_index.cc', 'corpus_lines.cc', 'corpus_tar.cc', 'index_job.cc')
