#!/usr/bin/env bash
# The tasks of the Java kit; ../README.md describes them. Maven only downloads, but for `verify`: it takes long to start.
set -euo pipefail
kit=$(cd "$(dirname "$0")" && pwd)
repo=$(cd "$kit/../.." && pwd)
example=$repo/examples/java
version=$(sed -n 's|^  <version>\(.*\)</version>$|\1|p' "$kit/poms/minikafka.xml")
mkdir -p "${KIT_WORK:=$repo/target/kits/java}"
work=$(cd "$KIT_WORK" && pwd)
case ${MINIKAFKA_BIN:-} in /*) ;; */*) MINIKAFKA_BIN=$PWD/$MINIKAFKA_BIN ;; esac
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
path="$work/classes:$kit/src/main/resources:$kit/src/test/resources:$work/lib/*"

maven() { MAVEN_OPTS="${MAVEN_OPTS:-} ${quick[*]}" mvn -B -q -Dmaven.repo.local="$work/m2" "$@"; }

setup() {
  # It is kept off the common class path, where it would run the JUnit 4 classes that fail on purpose.
  local vintage=org.junit.vintage:junit-vintage-engine:5.12.2
  cmp -s "$kit/test-libraries.xml" "$work/lib/pom.xml" && [ -d "$work/lib/vintage" ] && return
  rm -rf "${work:?}/lib" "$work/classes"
  cp "$kit/test-libraries.xml" "$work/pom.xml"
  maven -f "$work/pom.xml" dependency:copy-dependencies -DoutputDirectory="$work/lib"
  maven -f "$work/pom.xml" dependency:copy -Dartifact=org.apache.kafka:kafka-clients:4.4.0 -DoutputDirectory="$work/lib/kafka-4"
  maven -f "$work/pom.xml" dependency:copy -Dartifact="$vintage" -DoutputDirectory="$work/lib/vintage"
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
  # The kit replaces the embedded broker in suites on Spring Boot 2, which cannot read newer class files.
  javac "${quick[@]/#/-J}" --release 11 -encoding UTF-8 -g -parameters -proc:none -Xlint:all -Werror \
    -cp "$work/lib/*" -d "$classes" "${sources[@]}"
  echo "$sum" >"$classes.sum"
}

lint() { compile "$work/classes" "$kit/src" "$example/src"; }

# junit RESOURCES ARGUMENT...
junit() {
  local resources=$1
  shift
  java "${quick[@]}" -Dcases="$kit/../cases.json" -Dvintage="$work/lib/vintage/*" -cp "$resources:$path" org.junit.platform.console.ConsoleLauncher \
    execute --disable-banner --disable-ansi-colors --fail-if-no-tests "$@"
}

run_tests() {
  lint
  # An annotation can only name a file of ../stacks by a relative path.
  cd "$kit"
  junit "$example/src/main/resources" -p minikafka -p billing -n '.*Test'
  # Kafka 4's consumer rejects properties that older ones ignore.
  junit "$work/lib/kafka-4/*" -c minikafka.SpringKindsTest
  rm -rf "$work/bug"
  cp -R "$example" "$work/bug"
  patch -s -d "$work/bug" -p1 <"$example/bug.patch"
  if junit "$work/bug/src/main/resources" -p billing >"$work/bug.log" 2>&1 ||
    ! grep -qF 'but was: <[invoice for 7, invoice for 7]>' "$work/bug.log"; then
    cat "$work/bug.log"
    echo "With bug.patch, the example must fail because of a doubled invoice." >&2
    exit 1
  fi
  "${MINIKAFKA_BIN:-minikafka}" explore --faults lost-response --ignore-client 'consumer-*' -- java "${quick[@]}" \
    -cp "$work/bug/src/main/resources:$path" org.junit.platform.console.ConsoleLauncher execute -c billing.BillingTest >"$work/explore.log" || true
  grep -x 'FAILED billing.BillingTest.anOrderGetsAnInvoice' "$work/explore.log" || { cat "$work/explore.log"; exit 1; }
}

digest() { if command -v "sha$1sum" >/dev/null; then "sha$1sum"; else shasum -a "$1"; fi | cut -d' ' -f1; }

# Prints the POM with a profile for each platform in the folder $1. On other platforms, the kit uses the binary on the PATH.
# KIT_ALL_PLATFORMS=1 keeps all profiles, for builds whose repositories are merged later.
pom() {
  local platform script=
  for platform in {linux,macos}-{amd64,arm64}; do
    [ -n "${KIT_ALL_PLATFORMS:-}" ] || [ -e "$1/minikafka-program-$version-$platform.jar" ] ||
      script+="/<profile><id>$platform</,/<.profile>/d;"
  done
  sed "$script" "$kit/poms/minikafka.xml"
}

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
  javadoc "${quick[@]/#/-J}" -quiet -notimestamp -Xdoclint:none -encoding UTF-8 -cp "$work/lib/*" -d "$stage/javadoc" \
    -sourcepath "$kit/src/main/java" -subpackages minikafka
  jar -cf "$main/minikafka-$version-javadoc.jar" -C "$stage/javadoc" .
  jar -cf "$program/minikafka-program-$version-$platform.jar" -C "$stage/program" .
  pom "$program" >"$main/minikafka-$version.pom"
  cp "$kit/poms/minikafka-program.xml" "$program/minikafka-program-$version.pom"
  for file in "$main"/*.{jar,pom} "$program"/*.{jar,pom}; do digest 1 <"$file" >"$file.sha1"; done
  rm -rf "$stage"
}

maven_test() { maven -f "$project/pom.xml" test -Dminikafka.packages="$packages" -DfailIfNoTests -DargLine="${quick[*]}" "$@"; }

# Debian's Gradle is too old for Kotlin build scripts, so a missing one comes from conda-forge.
gradle_test() {
  local PATH=$PATH:$work/gradle/bin
  command -v gradle >/dev/null || micromamba create -y -q -p "$work/gradle" -c conda-forge --no-deps gradle=9.3.1 ||
    { echo "This needs Gradle 8 or later, or micromamba to install it." >&2 && exit 1; }
  gradle --no-daemon -g "$work/gradle-home" -p "$project" -Dorg.gradle.jvmargs="-Xmx1g ${quick[*]}" \
    -Pkotlin.compiler.execution.strategy=in-process -Pminikafka.packages="$packages" test
}

# boot_test VERSION PROFILE
boot_test() {
  cp -R "$kit/projects/spring" "$project"
  cp -R "$kit/src/test/resources" "$project/src/test"
  cp "$kit"/src/test/java/minikafka/{Support,ResetTest,EmbeddedBrokerTest,SpringKindsTest}.java "$project/src/test/java/minikafka"
  maven_test -Dboot="$1" -P "$2"
}

# KIT_PROJECTS selects some of the projects.
verify() {
  local name packages project
  packages=$(cd "$1" && pwd)
  projects=$(mktemp -d)
  trap 'rm -rf "$projects"' EXIT
  # Maven would keep the packages of an earlier build of the same version.
  rm -rf "$work/m2/minikafka"
  unset MINIKAFKA_BIN MINIKAFKA_URL
  for name in ${KIT_PROJECTS:-example boot-2.7.18 boot-3.5.16 boot-4.2.1 spring-junit4 quarkus gradle}; do
    echo "java: $name"
    project=$projects/$name
    export XDG_CACHE_HOME=$project/cache
    case $name in
      example) cp -R "$example" "$project" && maven_test ;;
      boot-[23].*) boot_test "${name#boot-}" before-4 ;;
      boot-*) boot_test "${name#boot-}" since-4 ;;
      gradle) cp -R "$kit/projects/gradle" "$project" && gradle_test ;;
      *) cp -R "$kit/projects/$name" "$project" && maven_test ;;
    esac
    # The program has come from the package, and not from the PATH.
    ls "$project"/cache/minikafka/minikafka-*
  done
}

case ${1:-} in
  setup | lint) "$1" ;;
  test) run_tests ;;
  package) package "${2:?OUT}" "${3:?OS}" "${4:?ARCH}" "${5:?PROGRAM}" ;;
  verify) verify "${2:?OUT}" ;;
  measure) lint && junit "$work/classes" -c minikafka.Measurement --details=none ;;
  *) echo "usage: $0 setup | lint | test | package OUT OS ARCH PROGRAM | verify OUT | measure" >&2 && exit 2 ;;
esac
