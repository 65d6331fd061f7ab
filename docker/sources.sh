#!/usr/bin/env bash
# Downloads the source code of glibc, Bash and BusyBox, in the exact versions that these installed Debian or Ubuntu packages
# were built from: sources.sh DIRECTORY PACKAGE...
# It keeps its own package lists, so it does not need root or change the system's apt configuration.
set -euo pipefail
shopt -s nullglob
mkdir -p "${1:?DIRECTORY}"
cd "$1"

versions=$(dpkg-query -W -f '${source:Package}=${source:Version},${Built-Using}\n' "${2:?PACKAGE}" "${@:3}")
wanted=$(tr -d ' ()' <<<"$versions" | tr , '\n' | grep -E '^(glibc|bash|busybox)=' | sort -u) ||
  { echo "${*:2}: not built from glibc, Bash or BusyBox" >&2; exit 1; }

state=$(mktemp -d)
trap 'rm -rf "$state"' EXIT
mkdir -p "$state/parts" "$state/lists/partial"
for file in /etc/apt/*.list /etc/apt/sources.list.d/*.{list,sources}; do
  sed -E '/^deb-src /d; s/^deb /deb-src /; s/^Types:.*/Types: deb-src/' "$file" >"$state/parts/${file##*/}"
done
options=(-qq -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$state/parts" -o "Dir::State::Lists=$state/lists" -o "Dir::Cache=$state")
# Unrelated repositories may have no source index. The download below fails if a required one is missing.
apt-get "${options[@]}" update || true
for source in $wanted; do
  apt-get "${options[@]}" source --download-only --only-source "$source" ||
    { echo "Cannot download the source of $source. If that version is superseded, upgrade ${*:2} and rebuild from scratch." >&2; exit 1; }
done
