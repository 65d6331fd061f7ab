#!/usr/bin/env bash
# Checks and publishes what the release workflow has built. tests/publishing/ runs it against stand-ins for gh and docker.
# It has never uploaded to GitHub. A release needs both Linux jobs. It leaves out a macOS job that has failed, and says so.
#
#   publish.sh variants                      print the image's variants, which are its tags other than `latest`
#   publish.sh collect VERSION JOBS ASSETS   check the packages in JOBS/minikafka-PLATFORM, and write the release's files to ASSETS
#   publish.sh upload VERSION ASSETS         publish them; needs REGISTRY, GH_TOKEN and the GITHUB_* variables of a workflow
set -euo pipefail
shopt -s nullglob inherit_errexit
export LC_ALL=C

repo=$(cd "$(dirname "$0")/.." && pwd)
all_platforms=(linux-amd64 linux-arm64 macos-amd64 macos-arm64)
processors=(amd64 arm64)
OMISSION='This release has no binary for'
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

die() { echo "error: $*" >&2; exit 1; }

# retry COMMAND...: GitHub takes a moment to find a new draft, and its registry rejects a push now and then.
# The command must be safe to repeat. RETRY_PAUSES lists the seconds between the attempts.
retry() {
  local pause
  for pause in ${RETRY_PAUSES:-2 5 15 40}; do
    if "$@"; then return; fi
    echo "Trying again in $pause s: ${*:1:4}" >&2
    sleep "$pause"
  done
  "$@"
}

variants() {
  sed -n 's/^FROM shared AS //p' "$repo/docker/Dockerfile"
  echo bare
}

# choose_platforms TEST: sets `platforms` to those of the release, and `omitted` to the macOS ones that fail the test.
choose_platforms() {
  local platform
  platforms=() omitted=()
  for platform in "${all_platforms[@]}"; do
    if [[ $platform = linux-* ]] || "$1" "$platform"; then platforms+=("$platform"); else omitted+=("$platform"); fi
  done
}

# A job uploads its packages only after all its tests have passed.
has_job() { [ -e "$jobs/minikafka-$1" ]; }

has_any_asset() {
  local pattern
  while IFS= read -r pattern; do
    if has_asset "$pattern"; then return; fi
  done < <(platform_assets "$1")
  return 1
}

has_asset() { (cd "$assets" && compgen -G "$1" >/dev/null); }

# check_sums DIRECTORY: its SHA256SUMS must list exactly its files, with their contents.
check_sums() {
  local unlisted
  [ -s "$1/SHA256SUMS" ] || die "$1/SHA256SUMS is missing"
  (cd "$1" && sha256sum --check --strict --quiet SHA256SUMS >&2) || die "$1 has a missing or corrupt file"

  unlisted=$(comm -23 <(find "$1" -type f ! -name SHA256SUMS -printf '%P\n' | sort) <(cut -c67- "$1/SHA256SUMS" | sed 's|^\./||' | sort))
  [ -z "$unlisted" ] || die "$1 has files without a checksum: $unlisted"
}

# The packages that every job builds. Their timestamps differ, so the release takes them from the first job.
shared_packages() {
  printf '%s\n' "minikafka-$version-source.tar.gz" "minikafka-go-$version.tar.gz" "minikafka-$version.tgz"
}

# platform_assets PLATFORM: the patterns of the files that hold its binary.
platform_assets() {
  local archive wheel npm
  case $1 in
    linux-amd64) archive=x86_64-linux wheel='linux*_x86_64' npm=linux-x64 ;;
    linux-arm64) archive=aarch64-linux wheel='linux*_aarch64' npm=linux-arm64 ;;
    macos-amd64) archive=x86_64-macos wheel='macosx*_x86_64' npm=darwin-x64 ;;
    macos-arm64) archive=aarch64-macos wheel='macosx*_arm64' npm=darwin-arm64 ;;
  esac
  printf '%s\n' "minikafka-$version-$archive.tar.gz"{,.sha256} "minikafka-$version-*$wheel.whl" "minikafka-$npm-$version.tgz"
}

# The patterns of all files that the release must have.
required_assets() {
  local platform
  shared_packages
  for platform in "${platforms[@]}"; do platform_assets "$platform"; done
  printf '%s\n' "minikafka-$version-maven.tar.gz" "minikafka-chart-$version.tgz" \
    "minikafka-$version-"{images,third-party-sources}-{amd64,arm64}.tar.gz
}

check_assets() {
  local pattern file
  while IFS= read -r pattern; do
    has_asset "$pattern" || die "the release lacks $pattern"
  done < <(required_assets)

  for file in "$assets"/*; do
    # GitHub replaces other characters, which could give two files the same name.
    [[ ${file##*/} =~ ^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$ ]] || die "GitHub would rename ${file##*/}"
    [ -s "$file" ] || die "${file##*/} is empty"
    case $file in
      *.gz | *.tgz) tar -tzf "$file" >/dev/null || die "${file##*/} is corrupt" ;;
      *.sha256) (cd "$assets" && sha256sum --check --strict --quiet "${file##*/}" >&2) || die "${file##*/} does not match" ;;
    esac
  done
}

# copy_packages PLATFORM: a release has no directories, so the names of all jobs must differ.
copy_packages() {
  local file name
  for file in "$jobs/minikafka-$1"/*; do
    name=${file##*/}
    case $name in SHA256SUMS | maven | sources) continue ;; esac
    if [ "$1" != "${platforms[0]}" ] && grep -qxF "$name" <<<"$(shared_packages)"; then continue; fi

    [ -f "$file" ] || die "$file is a directory, which a release cannot hold"
    [ ! -e "$assets/$name" ] || die "two jobs have built $name"
    cp "$file" "$assets/"
  done
}

# drop_profile POM PLATFORM: with the profile, Maven would fail on that platform. Without it, the kit uses the binary on the PATH.
drop_profile() {
  sha1sum --check --quiet <<<"$(cat "$1.sha1")  $1" >&2 || die "the Maven repository has a missing or corrupt ${1##*/}"
  sed -i "/<profile><id>$2</,/<.profile>/d" "$1"
  if grep -qF "<classifier>$2<" "$1"; then die "the POM still selects the binary for $2"; fi
  sha1sum <"$1" | cut -d' ' -f1 >"$1.sha1"
}

# Maven needs a directory tree, so the release has one archive with the binaries of all platforms.
pack_maven() {
  local main=maven/minikafka/minikafka/$version/minikafka-$version
  local program=maven/minikafka/minikafka-program/$version/minikafka-program-$version
  local platform jar file
  cp -R "$jobs/minikafka-${platforms[0]}/maven" "$work/" || die "the Maven repository is missing"
  for platform in "${omitted[@]}"; do drop_profile "$work/$main.pom" "$platform"; done
  for platform in "${platforms[@]}"; do
    jar=$jobs/minikafka-$platform/$program-$platform.jar
    cp "$jar" "$jar.sha1" "$work/${program%/*}/" || die "the Maven repository lacks the binary for $platform"
    grep -qF "<classifier>$platform</classifier>" "$work/$main.pom" || die "the POM does not select the binary for $platform"
  done

  for file in "$work/$main"{.pom,.jar,-sources.jar,-javadoc.jar} "$work/$program.pom" "$work/$program"-*.jar; do
    sha1sum --check --quiet <<<"$(cat "$file.sha1")  $file" >&2 || die "the Maven repository has a missing or corrupt ${file##*/}"
  done
  tar -czf "$assets/minikafka-$version-maven.tar.gz" -C "$work" maven
}

# check_sources DIRECTORY PACKAGE...: each Debian source package must be there, with all files that its .dsc lists.
check_sources() {
  local package description
  for package in "${@:2}"; do
    local descriptions=("$1/${package}_"*.dsc)
    [ ${#descriptions[@]} -gt 0 ] || die "$1 lacks the source of $package"
    for description in "${descriptions[@]}"; do
      awk '/^[^ ]/ { listing = ($1 == "Checksums-Sha256:") } listing && NF == 3 { print $1 "  " $3 }' "$description" |
        (cd "$1" && sha256sum --check --strict --quiet >&2) || die "$1 has an incomplete or corrupt source of $package"
    done
  done
}

# pack_sources PROCESSOR: an archive keeps the files' names, which dpkg-source needs and which recur in each directory.
pack_sources() {
  local job=$jobs/minikafka-linux-$1
  check_sources "$job/sources/binary-$1" glibc
  check_sources "$job/sources/image-$1" bash busybox glibc
  tar -czf "$assets/minikafka-$version-third-party-sources-$1.tar.gz" -C "$job" "sources/binary-$1" "sources/image-$1"
}

collect() {
  local version=$1 jobs=$2 assets=$work/assets platforms omitted platform processor
  [ ! -e "$3" ] || die "$3 exists already"
  mkdir "$assets"

  choose_platforms has_job
  # GitHub shows such a line on the run's summary.
  for platform in "${omitted[@]}"; do echo "::warning::The job for $platform has failed, so the release has no files for it."; done
  for platform in "${platforms[@]}"; do
    check_sums "$jobs/minikafka-$platform"
    copy_packages "$platform"
  done
  pack_maven
  for processor in "${processors[@]}"; do pack_sources "$processor"; done
  check_assets

  (cd "$assets" && sha256sum -- *) >"$work/SHA256SUMS"
  mv "$work/SHA256SUMS" "$assets/"
  mv "$assets" "$3"
}

# reference PREFIX VARIANT: such as IMAGE:0.2.0 for `latest`, and IMAGE:0.2.0-bare for `bare`.
reference() {
  if [ "$2" = latest ]; then echo "$image:$1"; else echo "$image:$1-$2"; fi
}

# Both archives use the same tags, so the images of one are renamed before the other is loaded.
load_images() {
  local processor variant platform
  for processor in "${processors[@]}"; do
    docker load --input "$assets/minikafka-$version-images-$processor.tar.gz"
    for variant in latest $(variants); do
      platform=$(docker image inspect --format '{{.Os}}/{{.Architecture}}' "minikafka:$variant") || platform=
      [ "$platform" = "linux/$processor" ] || die "the image $variant for $processor is missing"
      docker tag "minikafka:$variant" "$(reference "$version" "$variant")-$processor"
    done
  done
}

# push_list REFERENCE VARIANT: pushes a multi-platform tag for the images that are in the registry.
push_list() {
  local prefix
  prefix=$(reference "$version" "$2")
  # A failed attempt can leave a part of the list behind.
  retry docker manifest create --amend "$1" "${processors[@]/#/$prefix-}"
  retry docker manifest push --purge "$1"
}

push_images() {
  local variant processor
  for variant in latest $(variants); do
    for processor in "${processors[@]}"; do retry docker push "$(reference "$version" "$variant")-$processor"; done
    push_list "$(reference "$version" "$variant")" "$variant"
  done
}

notes() {
  cat <<NOTES
The [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$tag/CHANGELOG.md) says what is new, and what to check when you upgrade.

- The container image is \`$image:$version\`, for amd64 and arm64. Its variants have tags such as \`$version-confluent\`.
- To install a [test kit]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$tag/docs/kits.md), download its files into a directory, and use that as
  \`PACKAGES\`. For Java, unpack \`minikafka-$version-maven.tar.gz\` there.
- \`minikafka-$version-third-party-sources-ARCH.tar.gz\` has the source code of the glibc, Bash and BusyBox in the Linux binaries and images.
- \`sha256sum --check --ignore-missing SHA256SUMS\` checks your downloads.
NOTES
  omissions
}

omissions() {
  local platform
  for platform in "${omitted[@]}"; do
    echo "- $OMISSION $platform, because that build or its tests failed. Build minikafka from the source there."
  done
}

# files_of TAG
files_of() { retry gh release view "$1" --json assets --jq '.assets[].name'; }

# A draft from an earlier attempt must name the platforms that this build lacks, and no others.
update_omissions() {
  local text
  text=$(retry gh release view "$tag" --json body --jq .body)
  { grep -vF -- "- $OMISSION " <<<"$text" || true; omissions; } >"$work/notes.md"
  [ "$(cat "$work/notes.md")" = "$text" ] || retry gh release edit "$tag" --notes-file "$work/notes.md"
}

# fill_draft STATE: an existing draft keeps its other text. Only people with write access can see a draft.
fill_draft() {
  local file files
  if [ "$1" = draft ]; then
    files=$(files_of "$tag")
    while IFS= read -r file; do
      [ -e "$assets/$file" ] || die "the draft has $file, which this build lacks; delete that file or the draft"
    done <<<"$files"
    update_omissions
  else
    notes >"$work/notes.md"
    # This is not retried: if only the response was lost, GitHub would create a second draft.
    gh release create "$tag" --draft --verify-tag --title "minikafka $version" --notes-file "$work/notes.md"
  fi
  retry gh release upload "$tag" "$assets"/* --clobber

  retry gh release download "$tag" --dir "$work/uploaded" --clobber
  (cd "$work/uploaded" && sha256sum --check --strict --quiet >&2) <"$assets/SHA256SUMS" || die "the draft differs from the files"
}

# Whether the published release has these very files, so that this run repeats the one that published it.
is_same_build() {
  local files
  files=$(files_of "$tag") || exit
  grep -qx SHA256SUMS <<<"$files" || return
  retry gh release download "$tag" --pattern SHA256SUMS --dir "$work/published" --clobber || exit
  cmp -s "$work/published/SHA256SUMS" "$assets/SHA256SUMS"
}

# Sets `state` to absent, draft or published, and `is_newest`. Unlike `gh release view`, the list fails only if GitHub does.
read_releases() {
  local releases other is_draft newest=$tag
  releases=$(retry gh release list --limit 1000 --json tagName,isDraft --jq '.[] | [.tagName, .isDraft] | @tsv')
  state=absent
  while IFS=$'\t' read -r other is_draft; do
    if [ "$other" = "$tag" ]; then
      if [ "$is_draft" = false ]; then state=published; elif [ "$state" = absent ]; then state=draft; fi
    elif [[ $is_draft = false && $other =~ ^v[0-9]+\.[0-9]+\.[0-9]+$ ]]; then
      newest=$(printf '%s\n' "$newest" "$other" | sort -V | tail -n 1)
    fi
  done <<<"$releases"
  if [ "$newest" = "$tag" ]; then is_newest=true; else is_newest=false; fi
}

log_in() { docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"; }

upload() {
  local version=$1 assets=$2 tag=v$1 image state is_newest variant platforms omitted
  : "${REGISTRY:?}" "${GH_TOKEN:?}" "${GITHUB_ACTOR:?}" "${GITHUB_REPOSITORY:?}" "${GITHUB_SERVER_URL:?}"
  [ "${GITHUB_EVENT_NAME:-}" = workflow_dispatch ] || die "only a workflow that was started by hand may publish"
  [ "${GITHUB_REF:-}" = "refs/tags/$tag" ] || die "release $version must be published from the tag $tag, not from ${GITHUB_REF:-}"

  # Docker's names are stricter than GitHub's.
  local component='[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*'
  [[ ${GITHUB_REPOSITORY,,} =~ ^$component/$component$ ]] || die "$GITHUB_REPOSITORY cannot be the name of an image"
  image=$REGISTRY/${GITHUB_REPOSITORY,,}

  check_sums "$assets"
  choose_platforms has_any_asset
  check_assets

  # With its own configuration, docker leaves no token behind, and finds no manifest lists of an earlier attempt.
  export GH_REPO=$GITHUB_REPOSITORY DOCKER_CONFIG=$work/docker
  read_releases
  if [ "$state" = published ] && ! is_same_build; then die "release $version is already published, and is never overwritten"; fi
  retry log_in

  # Publishing cannot be undone, so it follows the steps that are likely to fail.
  if [ "$state" != published ]; then
    load_images
    fill_draft "$state"
    push_images
    retry gh release edit "$tag" --draft=false --latest="$is_newest"
  fi

  # The moving tags point only to a published release, and never go back to an older one.
  if [ "$is_newest" = true ]; then
    for variant in latest $(variants); do push_list "$image:$variant" "$variant"; done
  fi
  echo "Published $GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/tag/$tag and $image:$version"
}

case ${1:-}:$# in
  variants:1 | collect:4 | upload:3) "$@" ;;
  *) echo "usage: $0 variants | collect VERSION JOBS ASSETS | upload VERSION ASSETS" >&2; exit 2 ;;
esac
