# Hadoop's own client on the WebHDFS gateway, in the versions that Spark ships.
# Full only: it fetches 150 MB with Maven, and starts a JVM for each version.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
versions=(3.3.4 3.4.1 3.5.0) # of Spark 3.5, 4.0 and 4.3
cache=${TRAINFS_TEST_HADOOP:-/var/cache/trainfs-test-hadoop}

# fetch_hadoop VERSION: puts the client's jars into $cache/VERSION, with Maven as this machine has it set up.
fetch_hadoop() {
  [ ! -e "$cache/$1/complete" ] || return 0
  mkdir -p "$cache/$1"
  cat >"$cache/$1/pom.xml" <<EOF
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>trainfs</groupId><artifactId>test</artifactId><version>1</version>
  <dependencies><dependency>
    <groupId>org.apache.hadoop</groupId><artifactId>hadoop-client-runtime</artifactId><version>$1</version>
  </dependency></dependencies>
</project>
EOF
  MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" timeout --foreground 150 mvn -B -q -f "$cache/$1/pom.xml" \
    -Dmaven.repo.local="$cache/repository" -DoutputDirectory="$cache/$1" \
    org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies >"$cache/$1/log" 2>&1 ||
    skip "Maven cannot fetch Hadoop $1: $(head -n 1 "$cache/$1/log")"
  chmod -R a+rX "$cache/$1"
  touch "$cache/$1/complete"
}

if [ -z "${TRAINFS_OWN_NETWORK:-}" ]; then
  { command -v mvn && command -v javac; } >/dev/null || "$ROOT/tools/deps" --java
  unshare --net true || skip "no network namespace can be made here"
  install -d -m 755 "$cache"
  exec {lock}>"$cache/lock"
  flock "$lock"
  for version in "${versions[@]}"; do fetch_hadoop "$version"; done
  exec {lock}>&-
  TRAINFS_OWN_NETWORK=1 exec unshare --net bash "$0"
fi
ip link set lo up
start_cluster 3
chmod 755 "$WORK"
install -d -o daemon "$mnt/user/daemon"
start_gateway "$(cluster_source)" --check-local-users
javac -J-XX:TieredStopAtLevel=1 -proc:none -encoding UTF-8 -cp "$cache/${versions[0]}/*" -d classes "$ROOT/test/clients/HadoopClient.java"
chmod -R a+rX classes

for version in "${versions[@]}"; do
  install -d -o daemon "$WORK/$version" "$mnt/$version"
  # The first version also pauses in an upload for longer than a request's head may take.
  pause_seconds=0
  [ "$version" != "${versions[0]}" ] || pause_seconds=$(by_form 1 65)
  env -C "$WORK/$version" LC_ALL=C.UTF-8 setpriv --reuid=daemon --regid=daemon --clear-groups \
    java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -cp "$WORK/classes:$cache/$version/*" HadoopClient \
    "webhdfs://localhost:$gateway_port" "/$version" "$mnt/$version" "$pause_seconds" || fail "Hadoop $version"
done
