# Units for systemd, and examples of the files that they read.
unit_places = configuration_data({
  'sbindir': get_option('prefix') / get_option('sbindir'),
  'config_dir': get_option('config_dir'),
})
foreach unit : ['trainfs-bucket-agent@.service',
                'trainfs-gateway@.service', 'trainfs-manager@.service', 'trainfs-mds@.service', 'trainfs-oss@.service',
                'trainfs-mds-mount@.service', 'trainfs-oss-mount@.service']
  configure_file(input: unit + '.in', output: unit, configuration: unit_places,
    install_dir: get_option('systemd_unit_dir'))
endforeach
foreach example : ['bucket-agent.toml', 'gateway.toml', 'manager.toml', 'mds.toml', 'oss.toml',
                   'manager-backup.conf', 'manager-snapshots.conf', 'manager-user.conf', 'server-user.conf']
  configure_file(input: example + '.in', output: example + '.example', configuration: unit_places,
    install_dir: get_option('config_dir'))
endforeach
install_data('trainfs.sysusers', rename: 'trainfs.conf', install_dir: 'lib/sysusers.d')
install_data('trainfs-bucket-agent.sysusers', rename: 'trainfs-bucket-agent.conf', install_dir: 'lib/sysusers.d')
