tfs_sources += files('bucket.cc', 'bucket_admin.cc', 'bucket_link.cc', 'bucket_status.cc', 'bucket_unlink.cc', 'hsm.cc',
  'transfer.cc')
