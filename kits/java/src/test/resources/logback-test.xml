<configuration>
  <appender name="console" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%level %logger %message%n</pattern></encoder>
  </appender>
  <logger name="org.apache.kafka" level="error"/>
  <logger name="org.springframework.kafka.retrytopic" level="off"/>
  <root level="warn"><appender-ref ref="console"/></root>
</configuration>
