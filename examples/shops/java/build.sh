#!/usr/bin/env bash
# Builds the shop into the repository's target/shops/java, and prints the path of its launcher.
# Exits with 3 if Maven is missing or a library cannot be downloaded.
set -euo pipefail

here=$(realpath "$(dirname "$0")")
dir=$(realpath "$here/../../..")/target/shops/java

rm -rf "$dir"
mvn --quiet --batch-mode --file "$here" "-DoutputDirectory=$dir/lib" dependency:copy-dependencies >&2 || exit 3
# The two warnings that are off concern the libraries' jars.
javac --release 25 -Xlint:all,-path,-classfile -Werror -proc:none -cp "$dir/lib/*" -d "$dir/classes" \
    "$here"/src/*.java "$here/../../batcher/Batcher.java"

printf '#!/usr/bin/env bash\nexec java -cp %q Server\n' "$dir/classes:$dir/lib/*" >"$dir/shop"
chmod +x "$dir/shop"
echo "$dir/shop"
