#!/usr/bin/env bash
# jobs.sh VERSION DIRECTORY BUILD: writes small files with the names of those that the workflow's four jobs upload.
# Each names its job and BUILD, because no two builds give the same bytes.
set -euo pipefail
version=$1 build=$3
mkdir -p "$2"
jobs=$(cd "$2" && pwd)
pom=$(cd "$(dirname "$0")/../.." && pwd)/kits/java/poms/minikafka.xml
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# source_package DIRECTORY PACKAGE
source_package() {
  local file=$2_1.0~rc1.orig.tar.xz
  mkdir -p "$1"
  echo "$1 $2" >"$1/$file"
  printf 'Source: %s\nChecksums-Sha256:\n %s 1 %s\nFiles:\n 0 1 %s\n' \
    "$2" "$(sha256sum <"$1/$file" | cut -d' ' -f1)" "$file" "$file" >"$1/$2_1.0~rc1-1+deb12u1.dsc"
}

# maven PLATFORM
maven() {
  local main=maven/minikafka/minikafka/$version/minikafka-$version file
  local program=maven/minikafka/minikafka-program/$version/minikafka-program-$version
  mkdir -p "${main%/*}" "${program%/*}"
  for file in "$main"{.pom,.jar,-sources.jar,-javadoc.jar} "$program"{.pom,"-$1.jar"}; do
    echo "$1 $build" >"$file"
    if [ "$file" = "$main.pom" ]; then cat "$pom" >>"$file"; fi
    sha1sum <"$file" | cut -d' ' -f1 >"$file.sha1"
  done
}

# linux_only PROCESSOR
linux_only() {
  local package variant
  source_package "sources/binary-$1" glibc
  for package in bash busybox glibc; do source_package "sources/image-$1" "$package"; done

  mkdir "$work/$1"
  for variant in latest apache confluent bitnami wurstmeister zookeeper schema-registry dashboard bare; do
    echo "linux/$1 $variant $build" >"$work/$1/minikafka:$variant"
  done
  tar -czf "minikafka-$version-images-$1.tar.gz" -C "$work/$1" .
}

while read -r platform archive npm wheel; do
  mkdir "$jobs/minikafka-$platform"
  cd "$jobs/minikafka-$platform"
  echo "$platform $build" | tee "$work/origin" >"minikafka-$version-py3-none-$wheel.whl"
  tar -czf "$work/archive" -C "$work" origin
  for file in "$version-$archive.tar.gz" "$version-source.tar.gz" "go-$version.tar.gz" "$version.tgz" "$npm-$version.tgz"; do
    cp "$work/archive" "minikafka-$file"
  done
  sha256sum "minikafka-$version-$archive.tar.gz" >"minikafka-$version-$archive.tar.gz.sha256"
  maven "$platform"
  if [ "${platform%-*}" = linux ]; then linux_only "${platform#*-}"; fi
  if [ "$platform" = linux-amd64 ]; then cp "$work/archive" "minikafka-chart-$version.tgz"; fi
done <<PLATFORMS
linux-amd64 x86_64-linux linux-x64 manylinux_2_17_x86_64.manylinux2014_x86_64.musllinux_1_1_x86_64
linux-arm64 aarch64-linux linux-arm64 manylinux_2_17_aarch64.manylinux2014_aarch64.musllinux_1_1_aarch64
macos-amd64 x86_64-macos darwin-x64 macosx_10_12_x86_64
macos-arm64 aarch64-macos darwin-arm64 macosx_11_0_arm64
PLATFORMS
