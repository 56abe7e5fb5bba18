#!/usr/bin/env bash
# Builds and lints the adapter of a Java or Go library, and prints the path of the program that runs it.
# Usage, from the root of the repository: build.sh LIBRARY [VERSION]
# Exits with 3 if the library cannot be downloaded.
set -euo pipefail

here=$(dirname "$0")
library=${1:-}
version=${2:-}
program=target/peers/$library${version:+-$version}

# Usage: build_java PROFILE MAIN_CLASS [OTHER_CLASS…]
build_java() {
  local dir=$PWD/$program.d sources=("$here/java/Kit.java")
  for class in "${@:2}"; do
    sources+=("$here/java/$class.java")
  done
  rm -rf "$dir"
  mvn --quiet --batch-mode --file "$here/java" --activate-profiles "$1" ${version:+"-Dlibrary.version=$version"} \
    "-DoutputDirectory=$dir" dependency:copy-dependencies || exit 3
  # The two warnings that are off concern the libraries' jars.
  javac -Xlint:all,-path,-classfile -Werror -proc:none -cp "$dir/*" -d "$dir" "${sources[@]}"

  # The processes are short-lived, so the optimizing compiler and a concurrent collector only cost time.
  printf '#!/usr/bin/env bash\nexec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp %q %s "$@"\n' \
    "$dir:$dir/*" "$2" >"$program"
  chmod +x "$program"
}

# Usage: build_go PACKAGE MODULE
build_go() {
  local dir=$PWD/$program.d output=$PWD/$program
  rm -rf "$dir"
  cp -r "$here/go" "$dir"
  [ -z "$version" ] || go -C "$dir" get "$2@v$version" "./$1" || exit 3
  go -C "$dir" build -buildvcs=false -o "$output" "./$1"
}

mkdir -p target/peers
case $library in
  redisson) build_java redisson RedissonAdapter ../reproductions/RedissonInterrupt ;;
  redisson-fenced) build_java redisson RedissonFencedAdapter RedissonAdapter ;;
  curator) build_java curator CuratorAdapter ;;
  spring-redis) build_java spring-redis SpringRedisAdapter SpringRedis ;;
  spring-jdbc) build_java spring-jdbc SpringJdbcAdapter ;;
  shedlock) build_java shedlock ShedLockAdapter SpringRedis ;;
  redsync) build_go redsync github.com/go-redsync/redsync/v4 ;;
  etcd-go) build_go etcd go.etcd.io/etcd/client/v3 ;;
  *)
    echo "usage: $0 redisson|redisson-fenced|curator|spring-redis|spring-jdbc|shedlock|redsync|etcd-go [VERSION]"
    exit 2
    ;;
esac >&2
echo "$program"
