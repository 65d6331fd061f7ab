<?xml version="1.0" encoding="UTF-8"?>
<!-- Spring Boot 2.1, whose tests have only JUnit 4 on the class path. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-parent</artifactId><version>2.1.0.RELEASE</version><relativePath/></parent>
  <groupId>example</groupId>
  <artifactId>spring-junit4</artifactId>
  <version>1</version>
  <repositories><repository><id>minikafka</id><url>file://${minikafka.packages}/maven</url></repository></repositories>
  <dependencies>
    <dependency><groupId>minikafka</groupId><artifactId>minikafka</artifactId><version>0.3.0</version><scope>test</scope></dependency>
    <dependency><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-test</artifactId></dependency>
    <dependency><groupId>org.springframework.kafka</groupId><artifactId>spring-kafka</artifactId></dependency>
    <dependency><groupId>org.springframework.kafka</groupId><artifactId>spring-kafka-test</artifactId></dependency>
  </dependencies>
</project>
