plugins { kotlin("jvm") version "2.5.0" }

repositories {
    maven { url = uri("${property("minikafka.packages")}/maven") }
    mavenCentral()
}

val os = if (System.getProperty("os.name").startsWith("Mac")) "macos" else "linux"
val arch = if (System.getProperty("os.arch") == "aarch64") "arm64" else "amd64"

dependencies {
    testImplementation("minikafka:minikafka:0.3.0")
    testRuntimeOnly("minikafka:minikafka-program:0.3.0:$os-$arch")
    testImplementation("org.apache.kafka:kafka-clients:4.4.0")
    testImplementation("org.junit.jupiter:junit-jupiter:6.1.3")
    testRuntimeOnly("org.junit.platform:junit-platform-launcher")
}

kotlin { compilerOptions { allWarningsAsErrors = true } }

tasks.test {
    useJUnitPlatform()
    systemProperty("junit.jupiter.execution.parallel.enabled", true)
    systemProperty("junit.jupiter.execution.parallel.mode.default", "concurrent")
    testLogging { events("passed", "failed", "standardError") } // The kit's failure report goes to standard error.
}
