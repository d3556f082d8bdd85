server: {address: "${ADDRESS}", port: "${PORT}"}
logging.config: /srv/app/config/logback.xml

spring:
  application.name: gateway
  # configure-gateway writes this file.
  config.import: file:/srv/data/gateway.properties
  reactor.context-propagation: auto
  data.redis: {host: redis, timeout: 2s}
  cloud:
    discovery.client.simple.instances.engine:
      - uri: http://engine-1:8080
      - uri: http://engine-2:8080
    gateway.server.webflux:
      httpclient: {response-timeout: 15s, pool.max-idle-time: 30s}
      routes:
        - id: engine
          uri: lb://engine
          predicates: [Path=/api/**]
          filters:
            - StripPrefix=${route.strip-prefix:1}
            - PrefixPath=/process-api
            - name: RequestRateLimiter
              args:
                redis-rate-limiter.replenishRate: 100
                redis-rate-limiter.burstCapacity: 200
                redis-rate-limiter.requestedTokens: ${route.requested-tokens:1}

# These are the properties of Spring Boot 4.
management:
  endpoints.web.exposure.include: health,refresh
  tracing.sampling.probability: 1
  opentelemetry:
    tracing.export.otlp.endpoint: http://collector:4318/v1/traces
    logging.export.otlp.endpoint: http://collector:4318/v1/logs
  otlp.metrics.export.url: http://collector:4318/v1/metrics
