#!/usr/bin/env bash
# Installs a library, builds its adapter, and prints the path of the program that runs the adapter.
# The same path with `.reproduce` runs the library's reproductions. For a current library, the
# path with `.compare` runs the adapter for `flashlock compare`: a JVM then has its default compiler and collector.
# Usage, from the root of the repository: build.sh LIBRARY [VERSION]
# Exits with 3 if the library cannot be downloaded.
set -euo pipefail

here=$(realpath "$(dirname "$0")")
library=${1:-}
version=${2:-}
program=target/peers/$library${version:+-$version}
dir=$PWD/$program.d

# Usage: write_launcher FILE COMMAND…
write_launcher() {
  printf '#!/usr/bin/env bash\nexec%s "$@"\n' "$(printf ' %q' "${@:2}")" >"$1"
  chmod +x "$1"
}

# Usage: build_java PROFILE MAIN_CLASS REPRODUCTION_CLASS
build_java() {
  local sources=("$here/java/$2.java" "$here/reproductions/$3.java") options=()
  [ -z "$version" ] || options+=("-Dlibrary.version=$version")
  case $1-$version in
    spring-redis-5.*) options+=(-Dlettuce.version=5.1.8.RELEASE) ;;
    spring-redis-6.*) options+=(-Dlettuce.version=6.2.6.RELEASE) ;;
  esac
  # Outside a comparison the processes are short-lived, so the optimizing compiler and a concurrent collector only cost time.
  local jvm=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
  rm -rf "$dir"
  MAVEN_OPTS=${MAVEN_OPTS:-${jvm[*]}} mvn --quiet --batch-mode --file "$here/java" --activate-profiles "$1" "${options[@]}" \
    "-DoutputDirectory=$dir" dependency:copy-dependencies || exit 3
  # The two warnings that are off concern the libraries' jars.
  javac "${jvm[@]/#/-J}" -Xlint:all,-path,-classfile -Werror -proc:none -cp "$dir/*" -d "$dir" \
    -sourcepath "$here/java:$here/reproductions" "${sources[@]}"

  local runtime=(-cp "$dir:$dir/*")
  # The default codec of these releases reads private fields of the JDK.
  [[ $1-$version != redisson-3.12.* ]] ||
    runtime+=(--add-opens=java.{base/java.{lang,math,net,text,util,util.concurrent},sql/java.sql}=ALL-UNNAMED)
  write_launcher "$program" java "${jvm[@]}" "${runtime[@]}" "$2"
  write_launcher "$program.reproduce" java "${jvm[@]}" "${runtime[@]}" "$3"
  write_launcher "$program.compare" java "${runtime[@]}" "$2"
}

# Usage: build_go PACKAGE MODULE
build_go() {
  rm -rf "$dir"
  cp -r "$here/go" "$dir"
  # These releases predate go-redis 9, and WithFailFast.
  [[ $1-$version != redsync-4.[0-7].* ]] || rm "$dir/redsync/goredis.go"
  [[ $1-$version != redsync-4.[0-9].* ]] || rm "$dir/redsync/failfast.go"
  [ -z "$version" ] || go -C "$dir" get "$2@v$version" "./$1" || exit 3
  go -C "$dir" build -buildvcs=false -o "${dir%.d}" "./$1"
  go -C "$dir" build -buildvcs=false -o "${dir%.d}.reproduce" "./reproductions/$1"
  write_launcher "$program.compare" "${dir%.d}"
}

# Builds an adapter of older-go in a module of its own, so that the library keeps the dependencies of its time.
# Usage: build_older_go MODULE
build_older_go() {
  rm -rf "$dir"
  mkdir -p "$dir/reproductions"
  cp -r "$here/go/kit" "$here/older-go/$library/." "$dir"
  cp -r "$here/go/reproductions/verdict" "$dir/reproductions"
  go -C "$dir" mod init flashlock/adapters
  go -C "$dir" get "$1@v${version:?}" || exit 3
  go -C "$dir" get ./... || exit 3
  go -C "$dir" vet ./...
  go -C "$dir" build -buildvcs=false -o "${dir%.d}" .
  go -C "$dir" build -buildvcs=false -o "${dir%.d}.reproduce" ./reproduction
}

# Installs the release that requirements.txt names, unless there is a version.
# Usage: build_python PACKAGE ADAPTER_FILE
build_python() {
  local requirement=("$1" --constraint "$here/requirements.txt")
  [ -z "$version" ] || requirement=("$1==$version")
  rm -rf "$dir"
  python3 -m pip install --quiet --target "$dir" "${requirement[@]}" || exit 3
  local run=(env "PYTHONPATH=$dir" python3)
  write_launcher "$program" "${run[@]}" "$here/$2"
  write_launcher "$program.reproduce" "${run[@]}" "$here/reproductions/defects.py"
  write_launcher "$program.compare" "${run[@]}" "$here/$2"
}

# Usage: build_older_python PACKAGE [OTHER_REQUIREMENT…]
build_older_python() {
  # aiozk needs Python 3.9 or older.
  local python=$PWD/target/peers/python3.9
  [ -d "$python" ] || micromamba create --yes --quiet --prefix "$python" --override-channels -c conda-forge \
    python=3.9 pip || exit 3
  rm -rf "$dir"
  "$python/bin/pip" install --quiet --target "$dir" "$1==${version:?}" "${@:2}" || exit 3
  local run=(env "PYTHONPATH=$dir" "$python/bin/python")
  write_launcher "$program" "${run[@]}" "$here/older.py" "$1"
  write_launcher "$program.reproduce" "${run[@]}" "$here/reproductions/defects.py"
}

# Usage: build_node PACKAGE CLIENT_PACKAGE
build_node() {
  npm install --silent --no-save --legacy-peer-deps --prefix "$dir" "$1@${version:?}" "$2" || exit 3
  local run=(env "LIBRARY_DIR=$dir" node)
  write_launcher "$program" "${run[@]}" "$here/older.mjs" "$library"
  write_launcher "$program.reproduce" "${run[@]}" "$here/reproductions/defects.mjs"
}

build_node_redlock() {
  npm install --loglevel=error --no-package-lock --prefix "$here" || exit 3
  write_launcher "$program" node "$here/redlock_adapter.mjs"
  write_launcher "$program.reproduce" env "LIBRARY_DIR=$here" node "$here/reproductions/defects.mjs"
  write_launcher "$program.compare" node "$here/redlock_adapter.mjs"
}

# The lock is part of the server. A version builds that server, for use with PATH=PROGRAM.d:$PATH.
build_etcd_rpc() {
  if [ -n "$version" ]; then
    rm -rf "$dir"
    mkdir "$dir"
    go -C "$dir" mod init server
    go -C "$dir" get "go.etcd.io/etcd/server/v3@v$version" || exit 3
    go -C "$dir" build -buildvcs=false -o etcd go.etcd.io/etcd/server/v3
  fi
  write_launcher "$program" python3 "$here/etcd_rpc_adapter.py"
  write_launcher "$program.reproduce" python3 "$here/reproductions/defects.py"
}

# The launchers hold absolute paths, so a checkout that has moved needs a new build too.
is_up_to_date() {
  [ -x "$program" ] && [ -e "$program.built" ] && [ "$(<"$program.built")" = "$PWD" ] &&
    [ -z "$(find "$here" \( -name node_modules -o -name __pycache__ \) -prune -o -type f -newer "$program.built" -print -quit)" ]
}

# A new build would delete the files of an adapter that another run is using.
if is_up_to_date; then
  echo "$program"
  exit
fi
mkdir -p target/peers
rm -f "$program.built"
case $library in
  redisson) build_java redisson RedissonAdapter RedissonDefects ;;
  redisson-fair) build_java redisson RedissonFairAdapter RedissonDefects ;;
  redisson-fenced) build_java redisson RedissonFencedAdapter RedissonDefects ;;
  curator) build_java curator CuratorAdapter CuratorDefects ;;
  curator-semaphore) build_java curator CuratorSemaphoreAdapter CuratorSemaphoreDefects ;;
  spring-redis) build_java spring-redis SpringRedisAdapter SpringRedisDefects ;;
  spring-redis-pubsub) build_java spring-redis SpringRedisPubSubAdapter SpringRedisDefects ;;
  spring-jdbc) build_java spring-jdbc SpringJdbcAdapter SpringJdbcDefects ;;
  spring-jdbc-5) build_java spring-jdbc SpringJdbc5Adapter SpringJdbc5Defects ;;
  shedlock) build_java shedlock ShedLockAdapter ShedLockDefects ;;
  lock4j) build_java lock4j Lock4jAdapter Lock4jDefects ;;
  redsync) build_go redsync github.com/go-redsync/redsync/v4 ;;
  etcd-go) build_go etcd go.etcd.io/etcd/client/v3 ;;
  go-zero) build_older_go github.com/zeromicro/go-zero ;;
  go-zookeeper) build_older_go github.com/go-zookeeper/zk ;;
  pglock) build_older_go cirello.io/pglock ;;
  rueidis) build_older_go github.com/redis/rueidis ;;
  etcd-rpc) build_etcd_rpc ;;
  redis-py) build_python redis redis_py_adapter.py ;;
  pottery) build_python pottery pottery_adapter.py ;;
  kazoo) build_python kazoo kazoo_adapter.py ;;
  redis-py-without-lua) build_older_python redis ;;
  redlock-py) build_older_python redlock-py ;;
  aiozk) build_older_python aiozk ;;
  etcd3) build_older_python etcd3 protobuf==3.20.3 ;;
  sherlock) build_older_python sherlock 'redis==4.*' ;;
  python-redis-lock) build_older_python python-redis-lock 'redis==3.*' ;;
  redis-semaphore) build_node redis-semaphore ioredis@5 ;;
  redis-lock) build_node redis-lock redis@4 ;;
  redis-lock-callbacks) build_node redis-lock redis@3 ;;
  node-redlock) build_node_redlock ;;
  *)
    echo "usage: $0 LIBRARY [VERSION], with one of:" $(sed -n 's/^  \([a-z0-9-]*\)) build_.*/\1/p' "$0")
    exit 2
    ;;
esac >&2
echo "$PWD" >"$program.built"
echo "$program"
