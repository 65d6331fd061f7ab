#!/usr/bin/env bash
# The tasks of the Java kit; ../README.md describes them. Maven only downloads, but for `verify`: it takes long to start.
set -euo pipefail
kit=$(cd "$(dirname "$0")" && pwd)
repo=$(cd "$kit/../.." && pwd)
example=$repo/examples/java
version=0.1.0
mkdir -p "${KIT_WORK:=$repo/target/kits/java}"
work=$(cd "$KIT_WORK" && pwd)
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
path="$work/classes:$kit/src/main/resources:$kit/src/test/resources:$work/lib/*"

maven() { MAVEN_OPTS="${MAVEN_OPTS:-} ${quick[*]}" mvn -B -q -Dmaven.repo.local="$work/m2" "$@"; }

setup() {
  cmp -s "$kit/test-libraries.xml" "$work/lib/pom.xml" && return
  rm -rf "${work:?}/lib" "$work/classes"
  cp "$kit/test-libraries.xml" "$work/pom.xml"
  maven -f "$work/pom.xml" dependency:copy-dependencies -DoutputDirectory="$work/lib"
  mv "$work/pom.xml" "$work/lib/pom.xml"
}

# compile CLASSES FOLDER...: the linter is the compiler, so nothing is done if these sources have passed it.
compile() {
  local classes=$1 sources=() file sum
  shift
  while IFS= read -r file; do sources+=("$file"); done < <(find "$@" -name '*.java' | sort)
  sum=$(cat "$kit/tasks.sh" "${sources[@]}" | cksum)
  [[ -d $classes && $(cat "$classes.sum" 2>/dev/null) == "$sum" ]] && return
  rm -rf "$classes" "$classes.sum"
  javac "${quick[@]/#/-J}" --release 11 -encoding UTF-8 -g -parameters -proc:none -Xlint:all -Werror \
    -cp "$work/lib/*" -d "$classes" "${sources[@]}"
  echo "$sum" >"$classes.sum"
}

lint() { compile "$work/classes" "$kit/src" "$example/src"; }

# junit RESOURCES ARGUMENT...
junit() {
  local resources=$1
  shift
  java "${quick[@]}" -Dcases="$kit/../cases.json" -cp "$resources:$path" org.junit.platform.console.ConsoleLauncher \
    execute --disable-banner --disable-ansi-colors --fail-if-no-tests "$@"
}

run_tests() {
  lint
  junit "$example/src/main/resources" -p minikafka -p billing -n '.*Test'
  rm -rf "$work/bug"
  cp -R "$example" "$work/bug"
  patch -s -d "$work/bug" -p1 <"$example/bug.patch"
  if junit "$work/bug/src/main/resources" -p billing >"$work/bug.log" 2>&1 ||
    ! grep -qF 'but was: <[invoice for 7, invoice for 7]>' "$work/bug.log"; then
    cat "$work/bug.log"
    echo "With bug.patch, the example must fail because of a doubled invoice." >&2
    exit 1
  fi
}

digest() { if command -v "sha$1sum" >/dev/null; then "sha$1sum"; else shasum -a "$1"; fi | cut -d' ' -f1; }

package() {
  local platform=$2-$3 stage=$work/stage file
  local main=$1/maven/minikafka/minikafka/$version program=$1/maven/minikafka/minikafka-program/$version
  setup
  compile "$work/main" "$kit/src/main"
  rm -rf "$stage"
  mkdir -p "$main" "$program" "$stage/program/minikafka-program" "$stage/common/META-INF"
  cp "$repo/LICENSE" "$stage/common/META-INF/"
  cp "$4" "$stage/program/minikafka-program/$platform"
  digest 256 <"$4" >"$stage/program/minikafka-program/$platform.sha256"
  cp -R "$stage/common/." "$stage/program"
  cp -R "$repo/notices" "$stage/program/META-INF/"
  cp -R "$kit/src/main/resources/." "$stage/common"
  echo 'Automatic-Module-Name: minikafka' >"$stage/manifest"
  jar -cfm "$main/minikafka-$version.jar" "$stage/manifest" -C "$work/main" . -C "$stage/common" .
  jar -cf "$main/minikafka-$version-sources.jar" -C "$kit/src/main/java" . -C "$stage/common" .
  jar -cf "$program/minikafka-program-$version-$platform.jar" -C "$stage/program" .
  cp "$kit/poms/minikafka.xml" "$main/minikafka-$version.pom"
  cp "$kit/poms/minikafka-program.xml" "$program/minikafka-program-$version.pom"
  for file in "$main"/*.{jar,pom} "$program"/*.{jar,pom}; do digest 1 <"$file" >"$file.sha1"; done
  rm -rf "$stage"
}

verify() {
  local out
  out=$(cd "$1" && pwd)
  project=$(mktemp -d)
  trap 'rm -rf "$project"' EXIT
  cp -R "$example/." "$project"
  # Maven would keep the packages of an earlier build, since they have the same version.
  rm -rf "$work/m2/minikafka"
  unset MINIKAFKA_BIN MINIKAFKA_URL
  XDG_CACHE_HOME=$project/cache maven -f "$project/pom.xml" test -Dminikafka.packages="$out" -DfailIfNoTests -DargLine="${quick[*]}"
  # The program has come from the package, and not from the PATH.
  ls "$project"/cache/minikafka/minikafka-*
}

case ${1:-} in
  setup | lint) "$1" ;;
  test) run_tests ;;
  package) package "${2:?OUT}" "${3:?OS}" "${4:?ARCH}" "${5:?PROGRAM}" ;;
  verify) verify "${2:?OUT}" ;;
  measure) lint && junit "$work/classes" -c minikafka.Measurement --details=none ;;
  *) echo "usage: $0 setup | lint | test | package OUT OS ARCH PROGRAM | verify OUT | measure" >&2 && exit 2 ;;
esac
