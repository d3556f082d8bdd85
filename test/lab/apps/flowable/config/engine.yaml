server: {address: "${ADDRESS}", port: "${PORT}"}
logging.config: /srv/app/config/logback.xml

spring:
  application.name: engine
  reactor.context-propagation: auto
  datasource:
    url: jdbc:postgresql://db:5432/flowable
    username: flowable
    password: flowable
    hikari: {maximum-pool-size: 6, connection-timeout: 10000}

flowable:
  process-definition-location-prefix: file:/srv/app/processes/
  idm.enabled: false
  eventregistry.enabled: false

# The default adds a span for each result set.
jdbc.includes: connection,query

# These are the properties of Spring Boot 3.
management:
  tracing.sampling.probability: 1
  otlp:
    tracing.endpoint: http://collector:4318/v1/traces
    logging.endpoint: http://collector:4318/v1/logs
    metrics.export.url: http://collector:4318/v1/metrics
