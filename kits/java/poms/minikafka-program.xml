<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>minikafka</groupId>
  <artifactId>minikafka-program</artifactId>
  <version>0.3.0</version>
  <packaging>pom</packaging>
  <name>minikafka program</name>
  <description>The program minikafka, in one jar for each platform. The classifier names it, such as linux-amd64</description>
  <licenses><license><name>Apache-2.0</name><url>https://www.apache.org/licenses/LICENSE-2.0.txt</url></license></licenses>
</project>
