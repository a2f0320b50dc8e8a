# meson install puts everything where a distribution would, and the units are right.
. "$ROOT/test/cluster/lib.sh"
command -v meson >/dev/null || skip "there is no meson"
export CC=${CC:-clang-19} CXX=${CXX:-clang++-19}
meson setup "$WORK/build" "$ROOT" --prefix=/usr --sysconfdir=/etc -Dtests=false >"$WORK/setup" || fail "$(tail -n 20 "$WORK/setup")"
# What is built is the build's that is tested: only what is installed where is asked here.
meson introspect --installed "$WORK/build" >"$WORK/installed.json"
python3 - "$WORK/installed.json" "$WORK/build" <<'PYTHON'
import json, os, sys
places = set(json.load(open(sys.argv[1])).values())
source = os.environ["ROOT"]
wanted = """
/usr/sbin/trainfs-mds /usr/sbin/trainfs-oss /usr/sbin/trainfs-client /usr/sbin/mkfs.trainfs /usr/bin/tfs
/usr/bin/trainfs-minicluster /sbin/mount.trainfs /usr/lib/systemd/system/trainfs-mds@.service
/usr/lib/systemd/system/trainfs-oss@.service /etc/trainfs/mds.toml.example /etc/trainfs/oss.toml.example
/usr/sbin/trainfs-manager /usr/lib/systemd/system/trainfs-manager@.service /etc/trainfs/manager.toml.example
/usr/lib/systemd/system/trainfs-mds-mount@.service /usr/lib/systemd/system/trainfs-oss-mount@.service
/usr/share/bash-completion/completions/tfs /usr/share/zsh/vendor-completions/_tfs
/usr/share/bash-completion/completions/mkfs.trainfs /usr/share/zsh/vendor-completions/_trainfs
/usr/share/bash-completion/completions/trainfs-minicluster /usr/share/zsh/vendor-completions/_trainfs-minicluster
/sbin/mount.fuse.trainfs /sbin/umount.fuse.trainfs /usr/lib/sysusers.d/trainfs.conf
/usr/sbin/trainfs-gateway /usr/lib/systemd/system/trainfs-gateway@.service /etc/trainfs/gateway.toml.example
/usr/lib/systemd/system/trainfs-bucket-agent@.service /etc/trainfs/bucket-agent.toml.example
/usr/lib/sysusers.d/trainfs-bucket-agent.conf /usr/sbin/trainfs-bucket-agent
/usr/include/trainfs.h
/etc/trainfs/server-user.conf.example /etc/trainfs/manager-user.conf.example
/usr/share/doc/trainfs/README.md /usr/share/doc/trainfs/LICENSE /usr/share/doc/trainfs/docs""".split()
modules = [name for name in os.listdir(f"{source}/tools/trainfs_minicluster") if name.endswith(".py")]
wanted += [f"/usr/share/trainfs/trainfs_minicluster/{name}" for name in modules]
wanted += [f"/usr/share/man/man{page[-1]}/{page}" for page in os.listdir(f"{source}/man") if page[-1].isdigit()]
assert {page[-1] for page in wanted if "/man/" in page} == set("13578"), wanted
missing = [place for place in wanted if place not in places]
assert not missing, f"not installed: {missing}"
PYTHON

# The examples, with nothing but what is commented out turned on, and the units.
for each in mds oss; do
  sed 's/^#\([a-z-]* = \)/\1/' "$WORK/build/systemd/$each.toml.example" >"$WORK/$each.toml"
  grep -q '^metrics-listen' "$WORK/$each.toml" || fail "$(cat "$WORK/$each.toml")"
  expect "$WORK/$each.toml is valid" "$build/src/$each/trainfs-$each" "--config=$WORK/$each.toml" --check-config
done
sed 's/^#\([a-z-]* = \)/\1/' "$WORK/build/systemd/gateway.toml.example" >"$WORK/gateway.toml"
expect "$WORK/gateway.toml is valid" "$build/src/gateway/trainfs-gateway" "--config=$WORK/gateway.toml" --check-config
agent=$build/src/bucket_agent/trainfs-bucket-agent
printf '[default]\naws_access_key_id = id\naws_secret_access_key = secret\n' >"$WORK/corpus.credentials"
sed -E "/^#(anonymous|instance-metadata)/d; s/^#([a-z-]* = )/\1/; s,/etc/trainfs,$WORK," "$WORK/build/systemd/bucket-agent.toml.example" >"$WORK/agent.toml"
expect "$WORK/agent.toml is valid" "$agent" "--config=$WORK/agent.toml" --check-config
command -v systemd-analyze >/dev/null || { skip_part "there is no systemd-analyze: the units are not verified"; exit; }
mkdir "$WORK/units"
sed "s|/usr/sbin/trainfs-bucket-agent|$agent|" "$WORK/build/systemd/trainfs-bucket-agent@.service" >"$WORK/units/trainfs-bucket-agent@test.service"
said=$(systemd-analyze verify --man=no "$WORK/units/trainfs-bucket-agent@test.service" 2>&1) || fail "systemd-analyze: $said"
[[ $said != *trainfs-bucket-agent* ]] || fail "$said"
for each in mds oss; do
  for unit in "trainfs-$each" "trainfs-$each-mount"; do
    sed "s|/usr/sbin/trainfs-$each|$build/src/$each/trainfs-$each|" "$WORK/build/systemd/$unit@.service" \
      >"$WORK/units/$unit@test.service"
  done
  install -D -m 644 "$WORK/build/systemd/server-user.conf.example" "$WORK/units/trainfs-$each@test.service.d/user.conf"
  said=$(systemd-analyze verify --man=no "$WORK/units/trainfs-$each"{,-mount}@test.service 2>&1) || fail "systemd-analyze: $said"
  [[ $said != *"trainfs-$each"* ]] || fail "$said"
done
