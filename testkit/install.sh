#!/usr/bin/env bash
# Installs the optional programs that tests use. The tests themselves never install anything.
set -euo pipefail
cd "$(dirname "$0")"

fail() {
  echo "$1" >&2
  exit 1
}

install_debian() {
  local package missing=()
  for package in $(grep -v '^#' debian-packages.txt); do
    [[ $(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null) == installed ]] || missing+=("$package")
  done
  ((${#missing[@]} > 0)) || return 0
  ((EUID == 0)) || fail "Run this as root to install ${missing[*]}."
  local apt=(apt-get -qq -o Acquire::Retries=3 -o DPkg::Lock::Timeout=300)
  "${apt[@]}" update
  # RUNLEVEL=1 asks the packages not to start their services.
  DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 "${apt[@]}" install --no-install-recommends "${missing[@]}" >/dev/null
}

install_conda() {
  local name prefix entry
  for name in ${*:-$(grep -o '^[^# ]*' conda-packages.txt)}; do
    read -ra entry < <(awk -v name="$name" '$1 == name' conda-packages.txt) ||
      fail "$name is not listed in testkit/conda-packages.txt."
    prefix=$(dirname "$PWD")/.out/conda/$name
    # An interrupted installation leaves no marker, and is repeated.
    [[ -e $prefix/installed ]] && continue
    command -v micromamba >/dev/null || fail "Installing $name requires micromamba on the PATH."
    rm -rf "$prefix"
    mkdir -p "$(dirname "$prefix")"
    timeout 300 micromamba create -y -q -p "$prefix" -c conda-forge "${entry[@]:1}"
    touch "$prefix/installed"
  done
}

# Installs the libraries in each release's own lockfile. released-build.ts compiles the release and links it to them.
install_releases() {
  local commit prefix file
  for commit in ${*:-$(sed -n "s/.*_RELEASE = '\(.*\)';/\1/p" released-build.ts)}; do
    prefix=$(dirname "$PWD")/.out/releases/$commit
    [[ -e $prefix/installed ]] && continue
    git cat-file -e "$commit" 2>/dev/null || fail "The release $commit is not in this clone. Run: git fetch --unshallow"
    mkdir -p "$prefix"
    for file in package.json package-lock.json; do git show "$commit:$file" >"$prefix/$file"; done
    npm ci --prefix "$prefix" --omit=dev --ignore-scripts --no-audit --no-fund --loglevel=error
    touch "$prefix/installed"
  done
}

case ${1:-} in
  debian) install_debian ;;
  conda) install_conda "${@:2}" ;;
  releases) install_releases "${@:2}" ;;
  *) fail 'Usage: testkit/install.sh debian | conda [NAME ...] | releases [COMMIT ...]' ;;
esac
