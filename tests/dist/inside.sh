#!/usr/bin/env bash
# Runs as root in a minimal Debian system, with the output of `make dist` in /dist. Installs the package,
# and runs the examples of the manual as an ordinary user.
# shellcheck disable=SC2016 # The shell of the user expands the commands.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

apt_install() {
  apt-get install --yes --quiet "$@" >/tmp/apt.log 2>&1 || fail "$(tail /tmp/apt.log)"
}

# Runs a shell command as the user. Usage: expect STATUS TEXT COMMAND
expect() {
  local output status=0 started=$SECONDS
  output=$(runuser --login reader --command "export PIP_CERT=/dist/ca-certificates.crt; $3" 2>&1) || status=$?
  [[ $status = "$1" && $output = *"$2"* ]] || fail "\`$3\` exited with $status instead of $1, or did not print \"$2\":"$'\n'"$output"
  echo "ok, $((SECONDS - started)) s: ${3%%$'\n'*}"
}

compare='flashlock compare --out comparison'
audit='flashlock audit examples/shops/python/shop.toml'
verify='flashlock verify --backend redis --only interleaving -- python3 examples/adapters/broken.py get-then-del'

useradd --create-home --shell /bin/bash reader
expect 0 '.deb: OK' 'cd /dist && sha256sum --check SHA256SUMS'
expect 0 'flashlock 0.' 'mkdir .local && tar -xf /dist/*.tar.gz --strip-components 1 -C .local && .local/bin/flashlock --version'

echo '== Without the servers'
apt_install --no-install-recommends /dist/*.deb
expect 0 '' 'diff -r .local/share/flashlock /usr/share/flashlock && cmp .local/bin/flashlock /usr/bin/flashlock && rm -r .local'
expect 0 '' 'cp -r /usr/share/flashlock/examples .'
expect 0 'Microsoft' 'cat $(find /usr/share/flashlock/licenses/libmimalloc-sys-* -type f)'
expect 0 '--backend' 'source /usr/share/bash-completion/completions/flashlock
  COMP_WORDS=(flashlock verify --back) COMP_CWORD=2; _flashlock flashlock --back verify; echo "${COMPREPLY[@]}"'
expect 2 'apt install' "$verify"
expect 2 'apt install' "$audit"

sale=$(sed -n '/^curl --json/,/^```/p' /usr/share/flashlock/README.md | grep -v '^```')
expect 0 '"status":"PAID"' "flashlock serve & trap 'kill \$!' EXIT
  curl --silent --retry 20 --retry-all-errors --retry-delay 1 --fail http://127.0.0.1:8080/readyz && {
  $sale
  }"

echo '== With the recommended packages'
apt-get purge --yes --quiet flashlock >/dev/null
apt_install --install-recommends /dist/*.deb
expect 1 'foreign-release' "$verify"
expect 0 'No defect' 'flashlock verify --backend redis --only clock -- python3 examples/adapters/textbook.py'
expect 2 'apt install python3-pip' "$audit"
apt_install --no-install-recommends python3-pip
expect 1 'Oversold: 2 sold from a stock of 1' "$audit"
ci_job=$(sed -n 's/^ *- \(flashlock audit .*\)/\1/p' /usr/share/flashlock/docs/tools/audit.md)
expect 0 '<testsuite' "cd examples/shops/python && DESIGN=take-at-order ${ci_job/shop.toml/carts.toml} && cat audit/junit.xml"
expect 0 'report.html' "$compare"
expect 0 '' 'grep -q zookeeper comparison/report.csv && grep -q etcd comparison/report.csv'
expect 1 '' 'command -v cc cargo make'
echo 'The package works without a checkout or a compiler.'
