admin_sources += files('mount_attributes.cc', 'mounts.cc')
