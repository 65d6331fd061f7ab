<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>minikafka</groupId>
  <artifactId>minikafka</artifactId>
  <version>0.3.0</version>
  <name>minikafka test kit</name>
  <description>A Kafka cluster for each test, with fault injection</description>
  <licenses><license><name>Apache-2.0</name><url>https://www.apache.org/licenses/LICENSE-2.0.txt</url></license></licenses>
  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter-api</artifactId>
      <version>5.12.2</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
  <!-- These select the binary. Packaging removes the platforms that the repository does not have. -->
  <profiles>
    <profile><id>linux-amd64</id>
      <activation><os><name>linux</name><arch>amd64</arch></os></activation>
      <dependencies>
        <dependency>
          <groupId>minikafka</groupId><artifactId>minikafka-program</artifactId><version>${project.version}</version>
          <classifier>linux-amd64</classifier><scope>runtime</scope>
        </dependency>
      </dependencies>
    </profile>
    <profile><id>linux-arm64</id>
      <activation><os><name>linux</name><arch>aarch64</arch></os></activation>
      <dependencies>
        <dependency>
          <groupId>minikafka</groupId><artifactId>minikafka-program</artifactId><version>${project.version}</version>
          <classifier>linux-arm64</classifier><scope>runtime</scope>
        </dependency>
      </dependencies>
    </profile>
    <profile><id>macos-amd64</id>
      <activation><os><name>mac os x</name><arch>x86_64</arch></os></activation>
      <dependencies>
        <dependency>
          <groupId>minikafka</groupId><artifactId>minikafka-program</artifactId><version>${project.version}</version>
          <classifier>macos-amd64</classifier><scope>runtime</scope>
        </dependency>
      </dependencies>
    </profile>
    <profile><id>macos-arm64</id>
      <activation><os><name>mac os x</name><arch>aarch64</arch></os></activation>
      <dependencies>
        <dependency>
          <groupId>minikafka</groupId><artifactId>minikafka-program</artifactId><version>${project.version}</version>
          <classifier>macos-arm64</classifier><scope>runtime</scope>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
