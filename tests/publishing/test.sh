#!/usr/bin/env bash
# Tests xtask/publish.sh against the stand-ins in bin/, without a network: test.sh [TEST...]
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
script=$here/../../xtask/publish.sh
export PATH=$here/bin:$PATH REGISTRY=registry.invalid GH_TOKEN=the-token GITHUB_ACTOR=Owner GITHUB_REPOSITORY=Owner/MiniKafka \
  GITHUB_SERVER_URL=https://forge.invalid GITHUB_EVENT_NAME=workflow_dispatch GITHUB_REF=refs/tags/v0.1.1 RETRY_PAUSES="0 0"
images=state/registry/registry.invalid/owner/minikafka
release=state/releases/v0.1.1
variants=(apache confluent bitnami wurstmeister zookeeper schema-registry dashboard bare)

fail() { echo "$*" >&2; exit 1; }
equal() { [ "$1" = "$2" ] || fail "expected '$2', but got '$1'"; }

# rejects MESSAGE COMMAND...
rejects() {
  if "${@:2}" >output 2>&1; then fail "'${*:2}' succeeded, but should say: $1"; fi
  grep -qF -- "$1" output || fail "'${*:2}' should say '$1', but said: $(cat output)"
}

# Writes the checksums of each job, as the workflow does.
seal() {
  local job
  for job in jobs/*; do
    (cd "$job" && find . -type f ! -name SHA256SUMS -exec sha256sum {} +) >sums
    mv sums "$job/SHA256SUMS"
  done
}

build() { rm -rf jobs assets && "$here/jobs.sh" 0.1.1 jobs "${1:-first}" && seal; }
collect() { "$script" collect 0.1.1 jobs assets; }
upload() { rm -rf state/engine && "$script" upload 0.1.1 assets; }
public_state() { find state/releases state/registry -type f -exec sha256sum {} + | sort; }

# other_release TAG
other_release() {
  mkdir -p "state/releases/$1/assets"
  echo false >"state/releases/$1/draft"
  echo "$1" >"state/releases/$1/title"
}

# has_images TAG VARIANT BUILD
has_images() { equal "$(cat "$images:$1")" "linux/amd64 $2 $3"$'\n'"linux/arm64 $2 $3"; }

# is_published BUILD
is_published() {
  local tag variant
  equal "$(cat "$release/draft" "$release/latest")" $'false\ntrue'
  diff -r assets "$release/assets"
  for tag in 0.1.1 latest; do has_images "$tag" latest "$1"; done
  for variant in "${variants[@]}"; do
    for tag in {0.1.1-,}"$variant"; do has_images "$tag" "$variant" "$1"; done
  done
}

nothing_is_public() {
  equal "$(find state/registry -type f)" ""
  [ ! -e "$release" ] || equal "$(cat "$release/draft")" true
}

# rejects_jobs MESSAGE COMMAND...: the command damages the packages before their jobs write the checksums.
rejects_jobs() {
  [ -d intact ] || { build && cp -R jobs intact; }
  rm -rf jobs && cp -R intact jobs
  "${@:2}"
  seal
  rejects "$1" collect
  [ ! -e assets ] || fail "a failed check left files to upload"
}

# The platforms that the release's notes name as missing.
omitted() { sed -n 's/^- This release has no binary for \([a-z0-9-]*\),.*/\1/p' "$release/notes" | xargs; }

overwrite() { echo damage >"$1"; }

test_an_upper_case_repository_gets_the_release_and_all_images_for_both_processors() {
  build
  collect
  upload
  is_published first
  equal "$(cat "$release/title")" "minikafka 0.1.1"
  grep -qF 'registry.invalid/owner/minikafka:0.1.1' "$release/notes"
  equal "$(omitted)" ""
  equal "$(grep -c "$GH_TOKEN" state/commands)" 0
  equal "$("$script" variants)" "$(printf '%s\n' "${variants[@]}")"
}

test_the_flat_assets_keep_every_package_and_source() {
  local file processor
  build
  collect
  equal "$(find assets -mindepth 1 ! -type f)" ""
  (cd assets && sha256sum --check --quiet SHA256SUMS)
  for file in jobs/*/minikafka-*; do [ -f "assets/${file##*/}" ] || fail "$file is lost"; done
  equal "$(tar -xzOf assets/minikafka-0.1.1.tgz)" "linux-amd64 first"

  for processor in amd64 arm64; do
    mkdir "$processor"
    tar -xzf "assets/minikafka-0.1.1-third-party-sources-$processor.tar.gz" -C "$processor"
    diff -r "$processor/sources" "jobs/minikafka-linux-$processor/sources"
  done
}

test_names_that_would_collide_are_rejected() {
  rejects_jobs "two jobs have built minikafka-chart-0.1.1.tgz" cp jobs/minikafka-linux-amd64/minikafka-chart-0.1.1.tgz jobs/minikafka-macos-arm64/
  rejects_jobs "GitHub would rename a~b.txt" overwrite jobs/minikafka-macos-arm64/a~b.txt
  rejects_jobs "is a directory" mkdir jobs/minikafka-macos-arm64/extra
}

test_the_maven_repository_has_the_binaries_of_all_platforms() {
  local platform program=maven/minikafka/minikafka-program/0.1.1/minikafka-program-0.1.1 main=maven/minikafka/minikafka/0.1.1
  build
  collect
  tar -xzf assets/minikafka-0.1.1-maven.tar.gz
  diff -r "$main" "jobs/minikafka-linux-amd64/$main"
  for platform in {linux,macos}-{amd64,arm64}; do
    cmp {,"jobs/minikafka-$platform/"}"$program-$platform.jar"
    cmp {,"jobs/minikafka-$platform/"}"$program-$platform.jar.sha1"
  done

  rejects_jobs "lacks the binary for macos-arm64" rm "jobs/minikafka-macos-arm64/$program-macos-arm64.jar"
  rejects_jobs "corrupt minikafka-0.1.1.jar" overwrite "jobs/minikafka-linux-amd64/$main/minikafka-0.1.1.jar"
  rejects_jobs "does not select the binary for macos-amd64" sed -i /macos-amd64/d "jobs/minikafka-linux-amd64/$main/minikafka-0.1.1.pom"
}

test_a_missing_or_corrupt_package_stops_the_release() {
  local amd64=jobs/minikafka-linux-amd64 mac=jobs/minikafka-macos-arm64
  rejects_jobs "minikafka-linux-arm64/SHA256SUMS is missing" rm -r jobs/minikafka-linux-arm64
  rejects_jobs "lacks minikafka-0.1.1-*macosx*_arm64.whl" rm "$mac/minikafka-0.1.1-py3-none-macosx_11_0_arm64.whl"
  rejects_jobs "lacks minikafka-chart-0.1.1.tgz" rm "$amd64/minikafka-chart-0.1.1.tgz"
  rejects_jobs "minikafka-go-0.1.1.tar.gz is corrupt" truncate -s 30 "$amd64/minikafka-go-0.1.1.tar.gz"
  rejects_jobs "sha256 does not match" cp "$amd64/minikafka-0.1.1.tgz" "$mac/minikafka-0.1.1-aarch64-macos.tar.gz"

  build
  overwrite "$mac/minikafka-0.1.1-py3-none-macosx_11_0_arm64.whl"
  rejects "has a missing or corrupt file" collect
}

test_a_release_without_the_macos_jobs_says_so_and_claims_none_of_their_files() {
  local pom=maven/minikafka/minikafka/0.1.1/minikafka-0.1.1.pom
  build
  rm -r jobs/minikafka-macos-*
  equal "$(collect | grep -c '^::warning::.* macos-')" 2
  upload
  is_published first
  equal "$(omitted)" "macos-amd64 macos-arm64"

  tar -xzf assets/minikafka-0.1.1-maven.tar.gz
  equal "$(find assets maven -name '*macos*' -o -name '*darwin*')" ""
  equal "$(grep -o '<classifier>[a-z0-9-]*' "$pom" | cut -d'>' -f2 | xargs)" "linux-amd64 linux-arm64"
  equal "$(grep -c '<profile>' "$pom") $(grep -c '</profile>' "$pom")" "2 2"
  sha1sum --check --quiet <<<"$(cat "$pom.sha1")  $pom"
}

test_one_failed_macos_job_leaves_the_other_in_the_release() {
  local file
  build
  rm -r jobs/minikafka-macos-amd64
  collect
  upload
  equal "$(omitted)" macos-amd64
  for file in jobs/minikafka-macos-arm64/minikafka-*; do [ -f "$release/assets/${file##*/}" ] || fail "$file is lost"; done
}

test_a_draft_names_only_the_platforms_that_its_last_build_lacks() {
  build
  rm -r jobs/minikafka-macos-*
  collect
  FAIL='docker push*' rejects 502 upload
  echo "The owner's text" >>"$release/notes"

  build second
  rm -r jobs/minikafka-macos-arm64
  collect
  upload
  is_published second
  equal "$(omitted)" macos-arm64
  grep -qx "The owner's text" "$release/notes"
}

test_a_part_of_a_platform_is_not_published() {
  build
  collect
  rm assets/minikafka-0.1.1-x86_64-macos.tar.gz*
  sed -i /x86_64-macos/d assets/SHA256SUMS
  rejects "lacks minikafka-0.1.1-x86_64-macos.tar.gz" upload
  nothing_is_public
}

test_a_missing_or_corrupt_source_stops_the_release() {
  local sources=jobs/minikafka-linux-arm64/sources
  rejects_jobs "lacks minikafka-0.1.1-source.tar.gz" rm jobs/minikafka-linux-amd64/minikafka-0.1.1-source.tar.gz
  rejects_jobs "lacks the source of glibc" rm -r "$sources/binary-arm64"
  rejects_jobs "lacks the source of busybox" rm "$sources/image-arm64/busybox_1.0~rc1-1+deb12u1.dsc"
  rejects_jobs "corrupt source of bash" rm "$sources/image-arm64/bash_1.0~rc1.orig.tar.xz"
  rejects_jobs "corrupt source of glibc" overwrite "$sources/image-arm64/glibc_1.0~rc1.orig.tar.xz"
  rejects_jobs "corrupt source of glibc" overwrite "$sources/image-arm64/glibc_1.0~rc1-1+deb12u1.dsc"
}

test_damage_after_collecting_makes_nothing_public() {
  build
  collect
  DAMAGE_UPLOAD=minikafka-0.1.1.tgz rejects "the draft differs" upload
  overwrite assets/extra
  rejects "without a checksum: extra" upload
  rm assets/extra assets/minikafka-0.1.1-third-party-sources-arm64.tar.gz
  rejects "has a missing or corrupt file" upload
  nothing_is_public
}

test_a_missing_image_makes_nothing_public() {
  local archive=jobs/minikafka-linux-arm64/minikafka-0.1.1-images-arm64.tar.gz
  build
  mkdir unpacked
  tar -xzf "$archive" -C unpacked
  tar -czf "$archive" -C unpacked --exclude '*:bare' .
  seal
  collect
  rejects "the image bare for arm64 is missing" upload
  nothing_is_public
}

test_only_a_manual_run_on_the_tag_publishes() {
  build
  collect
  GITHUB_EVENT_NAME=push rejects "started by hand" upload
  GITHUB_REF=refs/heads/v0.1.1 rejects "from the tag v0.1.1" upload
  GITHUB_REF=refs/tags/v0.1.2 rejects "from the tag v0.1.1" upload
  GITHUB_REPOSITORY=Owner/kafka- rejects "cannot be the name of an image" upload
  [ ! -e state/commands ] || fail "it ran $(cat state/commands)"
}

test_a_rerun_finishes_after_a_failure_at_any_step() {
  local step
  build
  collect
  for step in 'gh release '{list,create,upload,download}'*' 'docker login*'; do
    FAIL=$step rejects 502 upload
    nothing_is_public
  done
  for step in 'docker push *-bitnami-arm64' 'docker manifest push *:0.1.1-bare' 'gh release edit*'; do
    FAIL=$step rejects 502 upload
    equal "$(cat "$release/draft")" true
    [ ! -e "$images:latest" ] || fail "latest points to a draft"
  done

  FAIL='docker manifest push *:confluent' rejects 502 upload
  upload
  is_published first
}

test_a_draft_that_github_is_slow_to_find_is_published() {
  build
  collect
  DRAFT_LAG=2 upload
  is_published first
}

test_one_run_outlasts_a_passing_failure_of_each_repeatable_step() {
  build
  collect
  other_release v0.1.0
  FAIL_ONCE=1 FAIL='@(gh release @(list|view|upload|download|edit)|docker @(login|push|manifest)) *' upload
  is_published first
}

test_a_draft_with_other_files_is_not_published() {
  build
  collect
  FAIL='docker push*' rejects 502 upload
  echo "The owner's title" >"$release/title"
  touch "$release/assets/other"
  rejects "the draft has other" upload
  nothing_is_public

  rm "$release/assets/other"
  upload
  is_published first
  equal "$(cat "$release/title")" "The owner's title"
}

test_a_new_build_replaces_all_of_an_unfinished_release() {
  build
  collect
  FAIL='gh release edit*' rejects 502 upload
  build second
  collect
  upload
  is_published second
}

test_a_published_release_is_never_overwritten() {
  local before
  build
  collect
  upload
  before=$(public_state)
  rm state/commands
  upload
  equal "$(grep -cE '^(gh release (create|upload|edit)|docker push)' state/commands)" 0

  build second
  collect
  rejects "already published" upload
  FAIL='gh release list*' rejects 502 upload
  FAIL='gh release download*' rejects 502 upload
  equal "$(grep -c "already published" output)" 0
  equal "$(public_state)" "$before"
}

test_an_older_release_leaves_the_moving_tags_alone() {
  build
  collect
  other_release v0.1.11
  upload
  equal "$(cat "$release/draft" "$release/latest")" $'false\nfalse'
  has_images 0.1.1 latest first
  equal "$(find state/registry -name '*:[a-z]*')" ""
}

# Each test gets its own process, because a shell ignores `set -e` in a function whose result it examines.
if [ $# = 1 ]; then
  directory=$(mktemp -d)
  trap 'rm -rf "$directory"' EXIT
  cd "$directory"
  export STATE=$directory/state
  mkdir -p state/{releases,registry}
  "test_$1"
  exit
fi

[ $# -gt 0 ] || mapfile -t names < <(compgen -A function test_ | cut -c6-)
status=0
for name in "$@" "${names[@]}"; do
  if output=$("$here/test.sh" "$name" 2>&1); then
    echo "ok $name"
  else
    printf 'FAILED %s\n%s\n' "$name" "$output"
    status=1
  fi
done
[ "$status" = 0 ]
