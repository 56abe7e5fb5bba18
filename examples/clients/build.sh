#!/usr/bin/env bash
# Generates a client from the OpenAPI document, builds its example, and prints the example's path.
# Usage, from the root of the repository: build.sh java|go OPENAPI_FILE
set -euo pipefail

here=$(realpath "$(dirname "$0")")
document=$(realpath "${2:?usage: $0 java|go OPENAPI_FILE}")
dir=$PWD/target/clients/$1

build_java() {
  mvn --quiet --batch-mode --file "$here/java" "-DoutputDirectory=$dir/lib" dependency:copy-dependencies
  mvn --quiet --batch-mode --file "$here/java" "-DoutputDirectory=$dir" -Dmdep.stripVersion \
    -Dartifact=org.openapitools:openapi-generator-cli:7.27.0 dependency:copy
  # With the last property, a later version's new enum values do not break the client.
  java -jar "$dir/openapi-generator-cli.jar" generate --input-spec "$document" --output "$dir/generated" \
    --generator-name java --library native --additional-properties useJakartaEe=true,enumUnknownDefaultCase=true \
    >"$dir/generator.log"
  if grep ERROR "$dir/generator.log"; then exit 1; fi

  find "$dir/generated/src/main" -name '*.java' -exec javac -nowarn -cp "$dir/lib/*" -d "$dir/classes" {} +
  javac -Xlint:all,-path,-classfile -Werror -cp "$dir/classes:$dir/lib/*" -d "$dir/classes" "$here/java/Sale.java"
  printf '#!/usr/bin/env bash\nexec java -cp %q Sale "$@"\n' "$dir/classes:$dir/lib/*" >"$dir/sale"
  chmod +x "$dir/sale"
}

build_go() {
  cp "$here"/go/* "$dir"
  mkdir "$dir/api"
  go -C "$dir" run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 \
    -generate types,client,skip-prune -package api -o api/api.go "$document"
  go -C "$dir" mod tidy
  go -C "$dir" vet .
  go -C "$dir" build -buildvcs=false -o sale .
}

case $1 in
  java | go)
    rm -rf "$dir"
    mkdir -p "$dir"
    "build_$1" >&2
    ;;
  *)
    echo "usage: $0 java|go OPENAPI_FILE" >&2
    exit 2
    ;;
esac
echo "$dir/sale"
