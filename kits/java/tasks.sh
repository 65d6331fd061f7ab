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

lint() {
  if grep -rnE --exclude=SpringInternals.java 'setAccessible|makeAccessible|getDeclaredField|findField|[gs]etField\(|\.internals?\.' "$kit/src/main/java"; then
    echo "The kit may use only the public API of other libraries." >&2
    exit 1
  fi
  compile "$work/classes" "$kit/src" "$example/src"
}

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
  jar -cf "$main/minikafka-$version-javadoc.jar" -C "$stage/javadoc" . -C "$stage/common" META-INF/LICENSE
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
  for name in ${KIT_PROJECTS:-example quarkus gradle}; do
    echo "java: $name"
    project=$projects/$name
    export XDG_CACHE_HOME=$project/cache
    case $name in
      example) cp -R "$example" "$project" && maven_test ;;
      gradle) cp -R "$kit/projects/gradle" "$project" && gradle_test ;;
      *) cp -R "$kit/projects/$name" "$project" && maven_test ;;
    esac
    # The program has come from the package, and not from the PATH.
    ls "$project"/cache/minikafka/minikafka-*
  done
}

# download ARTIFACT...: into the project.
download() {
  local artifact
  for artifact; do maven -f "$work/lib/pom.xml" dependency:copy -Dartifact="$artifact" -DoutputDirectory="$project"; done
}

# jupiter_test JAVA VERSION: the tests that need no Spring, compiled and run with only this version of JUnit.
jupiter_test() {
  local command=(execute) classes="$project:$kit/src/test/resources:$jar:$project/*"
  case $2 in 5.[5-9].*) command=() ;; esac
  download "org.junit.platform:junit-platform-console-standalone:${2/#5./1.}"
  cp "$work"/lib/{kafka-clients,slf4j-api}-*.jar "$project"
  javac "${quick[@]/#/-J}" --release 11 -encoding UTF-8 -parameters -proc:none -cp "$classes" -d "$project" \
    "$kit"/src/test/java/minikafka/{Support,Steps,CasesTest,ExtensionTest}.java
  cd "$kit"
  "$1" "${quick[@]}" -Dcases="$kit/../cases.json" -cp "$classes" org.junit.platform.console.ConsoleLauncher ${command[@]+"${command[@]}"} \
    --disable-ansi-colors --fail-if-no-tests --details=summary -c minikafka.ExtensionTest -c minikafka.CasesTest
}

junit4_test() {
  download "junit:junit:$1" org.hamcrest:hamcrest-core:1.3
  javac "${quick[@]/#/-J}" -Xlint:all,-classfile -Werror -cp "$jar:$project/*" -d "$project" "$kit/projects/junit4/RuleTest.java"
  java "${quick[@]}" -cp "$project:$jar:$project/*" org.junit.runner.JUnitCore RuleTest
}

# Prints the path of this release of Java. GitHub's runners name theirs in a variable.
java_release() {
  local variable=JAVA_HOME_$1_X64
  local home=${!variable:-$work/java-$1/lib/jvm}
  [ -x "$home/bin/java" ] || micromamba create -y -q -p "$work/java-$1" -c conda-forge --no-deps "openjdk=$1" >&2 ||
    { echo "This needs Java $1 in $variable, or micromamba to install it." >&2 && exit 1; }
  echo "$home/bin/java"
}

# against LIBRARY VERSION: tests the packaged jar. MINIKAFKA_BIN takes precedence over the small program that stands in for the binary.
against() {
  projects=$(mktemp -d)
  trap 'rm -rf "$projects"' EXIT
  local packages=$projects/packages project=$projects/project java
  local jar=$packages/maven/minikafka/minikafka/$version/minikafka-$version.jar
  package "$packages" linux amd64 /usr/bin/env
  rm -rf "$work/m2/minikafka"
  unset MINIKAFKA_URL
  case $1-$2 in
    java-*) java=$(java_release "$2") && jupiter_test "$java" 5.12.2 ;;
    junit-*) jupiter_test java "$2" ;;
    junit4-*) junit4_test "$2" ;;
    boot-junit4-*) cp -R "$kit/projects/spring-junit4" "$project" && sed -i.old "s|>[0-9.]*RELEASE<|>$2<|" "$project/pom.xml" && maven_test ;;
    boot-[23].*) boot_test "$2" before-4 ;;
    boot-*) boot_test "$2" since-4 ;;
    *) echo "The kit has no tests for $1." >&2 && exit 2 ;;
  esac
}

case ${1:-} in
  setup | lint) "$1" ;;
  test) run_tests ;;
  package) package "${2:?OUT}" "${3:?OS}" "${4:?ARCH}" "${5:?PROGRAM}" ;;
  verify) verify "${2:?OUT}" ;;
  against) against "${2:?LIBRARY}" "${3:?VERSION}" ;;
  measure) lint && junit "$work/classes" -c minikafka.Measurement --details=none ;;
  *) echo "usage: $0 setup | lint | test | package OUT OS ARCH PROGRAM | verify OUT | against LIBRARY VERSION | measure" >&2 && exit 2 ;;
esac
